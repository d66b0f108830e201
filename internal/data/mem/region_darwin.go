//go:build darwin && !race

package mem

import "golang.org/x/sys/unix"

const defaultReserve = maxRegion

// discardZeroes is false: after MADV_FREE the content stays until the system wants the
// pages.
const discardZeroes = false

func reserveBytes(n int64) (b []byte, free func() error, err error) { return mapBytes(n) }

// discard lets the system take back the pages of b. If it refuses, that only costs
// memory.
func discard(b []byte) { _ = unix.Madvise(b, unix.MADV_FREE) }

func hugePageBytes() int { return 0 }

func adviseHuge([]byte) {}

func adviseSmall([]byte) {}

func hugeAllowed() bool { return true }

func makeHuge([]byte) bool { return true }
