package repl

import (
	"io"
	"sync"
	"sync/atomic"
)

// aheadBytes counts the memory that holds a stream which is not applied yet.
type aheadBytes struct{ now, peak atomic.Int64 }

// readAhead keeps what a primary sends while its snapshot is loaded. One goroutine calls fill,
// another Read. Once Read has caught up, fill returns, and Read takes from the source itself.
type readAhead struct {
	src   io.Reader
	limit int64 // bytes at which fill waits, and leaves the rest to the primary; 0: none
	held  *aheadBytes
	full  func() // called when the limit is first reached

	mu      sync.Mutex
	changed sync.Cond
	blocks  [][]byte // all but the last are full
	read    int      // bytes of the first that are taken
	caught  bool     // Read has found nothing
	direct  bool     // fill has returned
	err     error    // comes after the blocks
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
		room := int64(len(buf))
		if a.limit > 0 {
			room = min(room, a.limit-int64(len(a.blocks))*aheadBlock)
		}
		if room <= 0 {
			a.full()
			a.changed.Wait()
			continue
		}
		a.mu.Unlock()
		n, err := a.src.Read(buf[:room])
		a.mu.Lock()
		if a.err == nil {
			a.keep(buf[:n])
			a.err = err
		}
	}
	a.direct = true
	a.changed.Broadcast()
	return a.err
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
	for len(a.blocks) == 0 && a.err == nil && !a.direct {
		a.caught = true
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
	a.blocks = nil
	if a.err == nil {
		a.err = errClosed
	}
	a.changed.Broadcast()
	return n > 0
}
