//go:build !go1.28 && !skein_unchecked_go

package store

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// idle reports whether nobody holds m or waits for it, without writing to it. It reads the inside of a sync.Mutex, which
// Go does not promise anything about. Before you raise the version in the build lines of this file and mutex_unchecked.go,
// check in that release's source that a Mutex is all zeros only if it is unlocked, and that Lock and Unlock change it atomically.
func (m *mutex) idle() bool { return (*atomic.Uint64)(unsafe.Pointer(&m.mu)).Load() == 0 }

// The build fails if idle would not read exactly a Mutex.
var _ [unsafe.Sizeof(sync.Mutex{})]byte = [8]byte{}
