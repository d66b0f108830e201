//go:build race || !(linux || darwin)

package mem

import "unsafe"

// The race detector watches only the Go heap. So with it the region lies there, and the
// detector finds a record that is touched without its slot's lock. No memory goes back to
// the system.
const (
	defaultReserve = 512 << 20
	discardZeroes  = false
)

func reserveBytes(n int64) (b []byte, free func() error, err error) {
	words := make([]uint64, (n+7)/8) // aligned for every cast
	return unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), n), func() error { return nil }, nil
}

func discard([]byte) {}

func hugePageBytes() int { return 0 }

func adviseHuge([]byte) {}

func adviseSmall([]byte) {}

func hugeAllowed() bool { return true }

func makeHuge([]byte) bool { return true }
