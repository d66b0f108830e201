//go:build !linux

package netio

import "errors"

// poller is there on Linux only. Elsewhere every connection has a goroutine.
type poller struct{ fd int }

type report struct{}

func newPoller(bool) (*poller, error)  { return nil, errors.ErrUnsupported }
func (*poller) watch(func())           {}
func (*poller) unwatch()               {}
func (*poller) add(int, events) error  { return errors.ErrUnsupported }
func (*poller) change(int, events)     {}
func (*poller) take([]report) []report { return nil }
func (*poller) close()                 {}
func (*report) fd() int                { return 0 }
func (*report) events() events         { return 0 }
