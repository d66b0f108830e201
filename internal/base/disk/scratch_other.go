//go:build !linux

package disk

import (
	"errors"
	"os"
	"syscall"
)

// These systems get no hints, so each read takes a thread.

func (*scratch) expectRandomReads()            {}
func (*scratch) ReadCached([]byte, int64) bool { return false }
func (*scratch) Prefetch(_, _ int64) bool      { return false }
func (*scratch) Forget(_, _ int64)             {}
func (*scratch) Discard(_, _ int64) error      { return errors.ErrUnsupported }

// flush avoids File.Sync, which on macOS also waits for the disk's own cache.
func (s *scratch) flush(_, _ int64) error { return os.NewSyscallError("fsync", syscall.Fsync(s.fd)) }
