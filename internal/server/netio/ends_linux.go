package netio

import (
	"os"
	"sync"
	"syscall"
)

// ends tells connections that their client has closed its side. The runtime's poller
// receives that event but does not pass it on. If the end comes together with data, a
// waiting goroutine is woken only once, and has then read only the data. So the sockets are
// also in a second epoll instance that reports nothing but ends, and is itself in the
// runtime's poller. That costs a few system calls for each connection, but none for a
// request.
type ends struct {
	f     *os.File // the epoll instance
	mu    sync.Mutex
	conns map[int32]*Conn // by descriptor
}

// endEvents selects the event that the client has shut down its side (epoll_ctl(2)),
// reported once.
const endEvents = syscall.EPOLLRDHUP | edges

const edges = 1 << 31 // EPOLLET

func newEnds() (*ends, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if err = syscall.SetNonblock(fd, true); err != nil { // else the runtime would not wait for it
		syscall.Close(fd)
		return nil, os.NewSyscallError("fcntl", err)
	}
	return &ends{f: os.NewFile(uintptr(fd), "epoll"), conns: map[int32]*Conn{}}, nil
}

// add starts to watch a connection, and reports whether that is possible. The system
// forgets the socket when it is closed.
func (e *ends) add(c *Conn) (ok bool) {
	if e == nil {
		return false
	}
	c.rc.Control(func(fd uintptr) {
		c.fd = int32(fd)
		e.mu.Lock()
		e.conns[c.fd] = c
		e.mu.Unlock()
		ep, err := e.f.SyscallConn()
		if err == nil {
			ep.Control(func(p uintptr) {
				ok = syscall.EpollCtl(int(p), syscall.EPOLL_CTL_ADD, int(fd), &syscall.EpollEvent{Events: endEvents, Fd: int32(fd)}) == nil
			})
		}
	})
	return ok
}

// forget is called when a connection that was added has ended.
func (e *ends) forget(c *Conn) {
	e.mu.Lock()
	if e.conns[c.fd] == c { // a later connection may have the same number
		delete(e.conns, c.fd)
	}
	e.mu.Unlock()
}

// watch reports ends to the connections until f is closed.
func (e *ends) watch() {
	ep, err := e.f.SyscallConn()
	if err != nil {
		return
	}
	var events [64]syscall.EpollEvent
	ep.Read(func(fd uintptr) bool {
		for {
			n, err := syscall.EpollWait(int(fd), events[:], 0)
			if err == syscall.EINTR {
				continue
			}
			if n <= 0 {
				return false
			}
			for _, ev := range events[:n] {
				e.mu.Lock()
				c := e.conns[ev.Fd]
				e.mu.Unlock()
				if c != nil && !c.closed.Load() {
					c.ended.Store(true) // before the kick: the connection may still be reading earlier data
					c.Kick()
				}
			}
		}
	})
}

func (e *ends) close() {
	if e != nil {
		e.f.Close()
	}
}
