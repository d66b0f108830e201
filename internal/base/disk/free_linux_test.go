package disk

import (
	"syscall"
	"testing"
)

func TestFreeBytesIgnoresTheSizeOfTransfers(t *testing.T) {
	if got := FreeBytes(&syscall.Statfs_t{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}); got != 40960 {
		t.Errorf("FreeBytes = %d, want 40960", got)
	}
}
