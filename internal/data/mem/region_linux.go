//go:build linux && !race

package mem

import (
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

const defaultReserve = maxRegion

// discardZeroes is true: discarded memory reads as zero.
const discardZeroes = true

func reserveBytes(n int64) (b []byte, free func() error, err error) { return mapBytes(n) }

// discard gives the pages of b back; they read as zero afterwards.
func discard(b []byte) {
	splitEnds(b)
	if err := unix.Madvise(b, unix.MADV_DONTNEED); err != nil {
		// The system refuses this for locked memory (mlockall). The pages stay, but must
		// be zero as promised.
		clear(b)
	}
}

// splitEnds splits the huge pages of which b covers only a part, and may drop content of b.
//
// MADV_DONTNEED only unmaps such a part. It is then no longer resident, but stays charged to the
// control group, and Linux 6.1 kills the process before it has reclaimed such parts. MADV_FREE
// splits the page at once.
func splitEnds(b []byte) {
	page, huge := os.Getpagesize(), uintptr(hugePageBytes())
	if len(b) < page {
		return
	}
	start := uintptr(unsafe.Pointer(&b[0]))
	end := start + uintptr(len(b))
	if start%huge != 0 {
		_ = unix.Madvise(b[:page], unix.MADV_FREE)
	}
	if end%huge != 0 && end-end%huge >= start {
		_ = unix.Madvise(b[len(b)-page:], unix.MADV_FREE)
	}
}

// hugePageBytes returns the size of a transparent huge page: what one page of 8-byte page
// table entries maps.
func hugePageBytes() int { return os.Getpagesize() / 8 * os.Getpagesize() }

// adviseHuge asks for huge pages. A kernel without them refuses, which does no harm.
func adviseHuge(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }

// adviseSmall forbids huge pages.
func adviseSmall(b []byte) { _ = unix.Madvise(b, unix.MADV_NOHUGEPAGE) }

// hugeSetting is where the machine's operator allows or forbids huge pages. madvise(2)
// obeys it, except for MADV_COLLAPSE.
const hugeSetting = "/sys/kernel/mm/transparent_hugepage/enabled"

func hugeAllowed() bool {
	text, err := os.ReadFile(hugeSetting)
	return err != nil || !neverHuge(string(text))
}

// neverHuge reports whether the setting is "never". text lists all values, with the
// present one in brackets.
func neverHuge(text string) bool { return strings.Contains(text, "[never]") }

// makeHuge turns an aligned block in small pages into a huge page with the same content.
// It returns false if no huge page is free. If there is nothing to do, or the kernel
// cannot do it (before 6.1), it returns true.
func makeHuge(b []byte) bool {
	err := unix.Madvise(b, unix.MADV_COLLAPSE)
	return err == nil || err == unix.EINVAL
}
