//go:build !linux

package netio

import (
	"errors"
	"syscall"
)

// poller is there on Linux only. Elsewhere every connection has a goroutine.
type poller struct{ fd int }

type report struct{}

func newPoller() (*poller, error)      { return nil, errors.ErrUnsupported }
func (*poller) watch(func())           {}
func (*poller) unwatch()               {}
func (*poller) add(int, events) error  { return errors.ErrUnsupported }
func (*poller) change(int, events)     {}
func (*poller) remove(int)             {}
func (*poller) take([]report) []report { return nil }
func (*poller) close()                 {}
func (*report) fd() int                { return 0 }
func (*report) events() events         { return 0 }

// peerClosed reports whether the peer has closed its side and no input is unread.
func peerClosed(fd int) bool {
	var b [1]byte
	n, _, err := syscall.Recvfrom(fd, b[:], syscall.MSG_PEEK)
	return n == 0 && err == nil || err == syscall.ECONNRESET
}
