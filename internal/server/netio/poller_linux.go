package netio

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// poller is an epoll instance that reports each change of a socket once, oldest first.
type poller struct {
	fd int
	f  *os.File // owns fd
}

const edges = 1 << 31 // EPOLLET

func newPoller() (*poller, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err == nil {
		if err = syscall.SetNonblock(fd, true); err != nil { // without that the runtime does not wait for it
			syscall.Close(fd)
		}
	}
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return &poller{fd, os.NewFile(uintptr(fd), "epoll")}, nil
}

// watch calls poll whenever there may be reports, until unwatch is called. poll takes all of them.
func (p *poller) watch(poll func()) {
	if rc, err := p.f.SyscallConn(); err == nil {
		rc.Read(func(uintptr) bool {
			poll()
			return false
		})
	}
}

func (p *poller) unwatch() { p.f.SetReadDeadline(longAgo) }

// add asks for reports of a descriptor until that is closed, and change for others.
func (p *poller) add(fd int, of events) error { return p.control(syscall.EPOLL_CTL_ADD, fd, of) }
func (p *poller) change(fd int, of events)    { p.control(syscall.EPOLL_CTL_MOD, fd, of) }
func (p *poller) remove(fd int)               { p.control(syscall.EPOLL_CTL_DEL, fd, 0) }

func (p *poller) control(op, fd int, of events) error {
	ev := syscall.EpollEvent{Events: edges, Fd: int32(fd)}
	for i, bit := range [...]uint32{syscall.EPOLLIN, syscall.EPOLLOUT, syscall.EPOLLRDHUP, syscall.EPOLLPRI} { // in the order of events
		if of&(1<<i) != 0 {
			ev.Events |= bit
		}
	}
	if _, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_CTL, uintptr(p.fd), uintptr(op), uintptr(fd), uintptr(unsafe.Pointer(&ev)), 0, 0); e != 0 {
		return os.NewSyscallError("epoll_ctl", e)
	}
	return nil
}

// take fills room with reports, without waiting.
func (p *poller) take(room []report) []report {
	n, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(p.fd), uintptr(unsafe.Pointer(&room[0])), uintptr(len(room)), 0, 0, 0)
	if e != 0 {
		return nil
	}
	return room[:n]
}

func (p *poller) close() { p.f.Close() }

// report tells what a socket is ready for. Its descriptor may belong to another socket by now.
type report syscall.EpollEvent

func (r *report) fd() int { return int(r.Fd) }

func (r *report) events() (ev events) {
	const broken = syscall.EPOLLHUP | syscall.EPOLLERR
	if r.Events&syscall.EPOLLIN != 0 {
		ev |= readable
	}
	if r.Events&(syscall.EPOLLOUT|broken) != 0 {
		ev |= writable
	}
	if r.Events&(syscall.EPOLLRDHUP|broken) != 0 {
		ev |= readable | ended
	}
	if r.Events&syscall.EPOLLPRI != 0 {
		ev |= readable | urgent
	}
	return ev
}

// peerClosed reports whether the peer has closed its side, even if input is still unread.
func peerClosed(fd int) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0
}
