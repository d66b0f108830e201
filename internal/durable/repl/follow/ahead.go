package follow

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// aheadBytes counts the memory and the disk space that hold a stream which is not applied yet.
type aheadBytes struct {
	now, peak, onDisk atomic.Int64
	catchingUp        atomic.Bool // see Replica.CatchingUp
}

// readAhead keeps what a primary sends while its snapshot is loaded. One goroutine calls fill,
// another Read. Once Read has caught up, fill returns, and Read takes from the source itself.
type readAhead struct {
	src   io.Reader
	limit int64 // bytes in memory; 0: any number. What fits neither there nor on disk is left to the primary
	held  *aheadBytes
	full  func() // called when the limit is first reached

	mu       sync.Mutex
	changed  sync.Cond
	blocks   [][]byte // all but the last are full
	read     int      // bytes of the first that are taken
	disk     overflow // comes after the blocks; the zero value has no room
	rationed bool     // Read has begun, and there is a disk
	ration   int      // what fill may read since then
	caught   bool     // Read has found nothing
	direct   bool     // fill has returned
	err      error    // comes after the blocks
}

const aheadBlock = 16 << 10

func newReadAhead(src io.Reader, limit int64, held *aheadBytes, full func()) *readAhead {
	a := &readAhead{src: src, limit: limit, held: held, full: sync.OnceFunc(full)}
	a.changed.L = &a.mu
	return a
}

// fill reads the source until Read has caught up, or until an error, which it returns.
func (a *readAhead) fill() error {
	buf := make([]byte, streamBuffer)
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.err == nil && !a.caught {
		if a.rationed && a.ration <= 0 {
			a.changed.Wait()
			continue
		}
		a.mu.Unlock()
		n, err := a.src.Read(buf)
		a.mu.Lock()
		if a.rationed {
			a.ration -= n
		}
		if a.store(buf[:n]); a.err == nil {
			a.err = err
		}
	}
	a.direct = true
	a.changed.Broadcast()
	return a.err
}

// store puts b at the end of the queue, and waits for room if it must.
func (a *readAhead) store(b []byte) {
	for len(b) > 0 && a.err == nil {
		room := int64(len(b))
		if a.limit > 0 {
			room = min(room, a.limit-int64(len(a.blocks))*aheadBlock)
		}
		switch {
		case room > 0 && a.disk.size == 0:
			a.keep(b[:room])
			b = b[room:]
		case a.disk.add(b):
			a.held.onDisk.Store(a.disk.size)
			return
		default:
			a.full()
			a.changed.Broadcast()
			a.changed.Wait()
		}
	}
}

// readDisk serves Read from the disk.
func (a *readAhead) readDisk(b []byte) int {
	n, err := a.disk.take(b)
	if err != nil {
		a.disk.clear()
		a.err = fmt.Errorf("repl: reading the changes that were kept on disk: %w", err)
	}
	a.held.onDisk.Store(a.disk.size)
	return n
}

func (a *readAhead) keep(b []byte) {
	for len(b) > 0 {
		if n := len(a.blocks); n == 0 || len(a.blocks[n-1]) == aheadBlock {
			a.blocks = append(a.blocks, make([]byte, 0, aheadBlock))
			a.held.peak.Store(max(a.held.peak.Load(), a.held.now.Add(aheadBlock)))
		}
		last := &a.blocks[len(a.blocks)-1]
		n := min(len(b), aheadBlock-len(*last))
		*last, b = append(*last, b[:n]...), b[n:]
	}
}

// Read implements io.Reader.
func (a *readAhead) Read(b []byte) (n int, err error) {
	a.mu.Lock()
	for len(a.blocks) == 0 && a.disk.size == 0 && a.err == nil && !a.direct {
		a.caught = true
		a.held.catchingUp.Store(false)
		a.changed.Broadcast()
		a.changed.Wait()
	}
	for n < len(b) && len(a.blocks) > 0 {
		k := copy(b[n:], a.blocks[0][a.read:])
		n += k
		if a.read += k; a.read == len(a.blocks[0]) {
			a.blocks[0] = nil
			a.blocks, a.read = a.blocks[1:], 0
			a.held.now.Add(-aheadBlock)
			a.changed.Broadcast()
		}
	}
	if n == 0 && a.disk.size > 0 {
		n = a.readDisk(b)
	}
	if a.disk.create != nil {
		// From now on fill takes less than Read does, so that the queue empties however fast clients
		// write. If they are too fast, the primary sees a slow replica and slows them.
		a.rationed, a.ration = true, a.ration+n*7/8
		a.changed.Broadcast()
	}
	err = a.err
	a.mu.Unlock()
	switch {
	case n > 0:
		return n, nil
	case err != nil:
		return 0, err
	}
	return a.src.Read(b)
}

// drop forgets what is kept, and makes fill and Read fail. It reports whether there was something.
func (a *readAhead) drop() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := int64(len(a.blocks))
	a.held.now.Add(-n * aheadBlock)
	kept := n > 0 || a.disk.size > 0
	a.blocks = nil
	a.disk.clear()
	a.held.onDisk.Store(0)
	if a.err == nil {
		a.err = errClosed
	}
	a.changed.Broadcast()
	return kept
}
