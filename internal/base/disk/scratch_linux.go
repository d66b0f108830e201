package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

func (s *scratch) expectRandomReads() { _ = unix.Fadvise(s.fd, 0, 0, unix.FADV_RANDOM) }

func (s *scratch) ReadCached(b []byte, at int64) bool {
	n, err := unix.Preadv2(s.fd, [][]byte{b}, at, unix.RWF_NOWAIT)
	return err == nil && n == len(b)
}

func (s *scratch) Prefetch(at, n int64) bool {
	const most = 128 << 10 // the kernel ignores what exceeds the device's window, which is rarely smaller
	for ; n > 0; at, n = at+most, n-most {
		if unix.Fadvise(s.fd, at, min(n, most), unix.FADV_WILLNEED) != nil {
			return false
		}
	}
	return true
}

func (s *scratch) Forget(at, n int64) { _ = unix.Fadvise(s.fd, at, n, unix.FADV_DONTNEED) }

func (s *scratch) Discard(at, n int64) error {
	expectLong()
	return wait(func() error {
		return os.NewSyscallError("fallocate", unix.Fallocate(s.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, n))
	})
}

// flush waits until the disk has a range. Unlike fsync it commits no journal, which would delay the append-only file.
func (s *scratch) flush(at, n int64) error {
	err := unix.SyncFileRange(s.fd, at, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	if err == unix.ENOSYS || err == unix.EPERM { // in some sandboxes
		return s.file.Sync()
	}
	return os.NewSyscallError("sync_file_range", err)
}
