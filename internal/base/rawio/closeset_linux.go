package rawio

import (
	"os"
	"syscall"
)

// CloseSet finds, among any number of sockets, one whose peer has closed its side. Any goroutine may use it until Close.
type CloseSet struct{ epoll int }

// NewCloseSet returns an empty set. It fails on systems other than Linux.
func NewCloseSet() (*CloseSet, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return &CloseSet{fd}, nil
}

// Add adds a socket that is not in the set. A socket that this process closes leaves the set by itself.
func (s *CloseSet) Add(socket int) error {
	return os.NewSyscallError("epoll_ctl", syscall.EpollCtl(s.epoll, syscall.EPOLL_CTL_ADD, socket, &syscall.EpollEvent{Events: syscall.EPOLLRDHUP, Fd: int32(socket)}))
}

// Remove removes a socket, if it is in the set.
func (s *CloseSet) Remove(socket int) { syscall.EpollCtl(s.epoll, syscall.EPOLL_CTL_DEL, socket, nil) }

// Closed returns a socket whose peer has closed its side, if there is one. That socket stays in the set. It does not wait.
func (s *CloseSet) Closed() (socket int, ok bool) {
	var event [1]syscall.EpollEvent
	n, _ := syscall.EpollWait(s.epoll, event[:], 0) // which no signal interrupts, since it does not sleep
	return int(event[0].Fd), n == 1
}

// Close releases the set.
func (s *CloseSet) Close() { syscall.Close(s.epoll) }
