package netio

import (
	"syscall"
	"unsafe"
)

// readiness is an epoll instance that nobody waits for. It lists sockets in the order in which they
// became readable. Its owner lets one goroutine in at a time.
type readiness struct {
	fd     int
	conns  map[int32]*Conn
	events [64]syscall.EpollEvent
}

func newReadiness() *readiness {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil
	}
	return &readiness{fd: fd, conns: map[int32]*Conn{}}
}

func (r *readiness) add(c *Conn) {
	if r == nil {
		return
	}
	c.rc.Control(func(fd uintptr) {
		c.fd = int32(fd)
		if syscall.EpollCtl(r.fd, syscall.EPOLL_CTL_ADD, int(fd), &syscall.EpollEvent{Events: syscall.EPOLLIN | edges, Fd: c.fd}) == nil {
			r.conns[c.fd] = c
		}
	})
}

func (r *readiness) forget(c *Conn) {
	if r != nil && r.conns[c.fd] == c { // a later connection may have the same number
		delete(r.conns, c.fd)
	}
}

// each yields the connections that have received something since the last call and not read it.
func (r *readiness) each(yield func(*Conn) bool) {
	n, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(r.fd), uintptr(unsafe.Pointer(&r.events)), uintptr(len(r.events)), 0, 0, 0)
	for i := 0; e == 0 && i < int(n); i++ {
		if c := r.conns[r.events[i].Fd]; c != nil && !yield(c) {
			return
		}
	}
}

func (r *readiness) close() {
	if r != nil {
		syscall.Close(r.fd)
	}
}
