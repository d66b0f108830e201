//go:build !linux

package rawio

import "errors"

// CloseSet exists only on Linux.
type CloseSet struct{}

// NewCloseSet fails.
func NewCloseSet() (*CloseSet, error) { return nil, errors.ErrUnsupported }

func (*CloseSet) Add(int) error       { return errors.ErrUnsupported }
func (*CloseSet) Remove(int)          {}
func (*CloseSet) Closed() (int, bool) { return 0, false }
func (*CloseSet) Close()              {}
