package dataset

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/tools/archive"
)

// overflowHeap is a heap whose memory beyond residentBytes is a temporary file. A replay needs that
// for keys that cannot be replayed apart: SORT BY may read any key, and commands with several keys
// can link all of them.
type overflowHeap struct {
	*mem.Heap
	unbounded error // why there is no file

	file     *os.File
	mapped   []byte
	diskFull atomic.Bool
	stop     chan struct{}
	tending  sync.WaitGroup
}

const (
	residentBytes = 48 << 20
	tendEvery     = 10 * time.Millisecond
	// A write to a mapped file on a full disk ends the process, so the replay stops before.
	leastFreeBytes = 64 << 20
)

var errDiskFull = errors.New("the disk with the temporary files is full; " + tempAdvice)

func newOverflowHeap() (h *overflowHeap, err error) {
	h = &overflowHeap{stop: make(chan struct{})}
	var mapErr error
	h.Heap, err = mem.New(mem.Options{Shards: 1, SmallPages: true, Unwatched: true, Remap: func(region []byte) { mapErr = h.mapFile(region) }})
	if err != nil {
		return nil, err
	} else if mapErr != nil {
		h.close()
		return nil, mapErr
	}
	if len(h.mapped) > 0 {
		h.tending.Go(h.tend)
	}
	return h, nil
}

func (h *overflowHeap) mapFile(region []byte) error {
	if len(region) <= residentBytes {
		return nil
	}
	rest := region[residentBytes:]
	if h.file, h.unbounded = archive.TempFile(); h.unbounded == nil {
		h.unbounded = h.file.Truncate(int64(len(rest))) // sparse
	}
	if h.unbounded != nil {
		return nil
	}
	_, err := unix.MmapPtr(int(h.file.Fd()), 0, unsafe.Pointer(&rest[0]), uintptr(len(rest)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_FIXED)
	if err != nil {
		return errors.New("map a temporary file: " + err.Error() + "; " + tempAdvice)
	}
	h.mapped = rest
	unix.Madvise(rest, unix.MADV_RANDOM) // only a hint
	return nil
}

// tend keeps handing the file's pages over to the kernel's cache, which can write them out, and
// watches the free space. The content of a shared mapping stays as it is.
func (h *overflowHeap) tend() {
	ticker := time.NewTicker(tendEvery)
	defer ticker.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-ticker.C:
		}
		unix.Madvise(h.mapped, unix.MADV_DONTNEED)
		var fs syscall.Statfs_t
		if h.Taken() > residentBytes && syscall.Fstatfs(int(h.file.Fd()), &fs) == nil && disk.FreeBytes(&fs) < leastFreeBytes {
			h.diskFull.Store(true)
		}
	}
}

func (h *overflowHeap) close() {
	close(h.stop)
	h.tending.Wait()
	h.Heap.Close()
	if h.file != nil {
		h.file.Close()
	}
}
