package byslot

import (
	"io"
	"sync"
)

// inbox holds what has arrived on the main channel and is not applied yet. Above its limit it stops
// reading, which leaves the rest with the source. One goroutine fills it and one takes from it.
type inbox struct {
	limit   int64 // bytes; 0: none
	stats   *Stats
	arrived chan struct{} // capacity 1: there may be more to take, or the connection has ended

	mu     sync.Mutex
	room   sync.Cond
	blocks [][]byte
	size   int64
	ended  bool
}

const inboxBlock = 64 << 10

func newInbox(limit int64, stats *Stats) *inbox {
	b := &inbox{limit: limit, stats: stats, arrived: make(chan struct{}, 1)}
	b.room.L = &b.mu
	return b
}

// fill reads from r until that fails or discard is called.
func (b *inbox) fill(r io.Reader) {
	buf := make([]byte, inboxBlock)
	for more := true; more; {
		n, err := r.Read(buf)
		more = b.put(buf[:n], err != nil)
		select {
		case b.arrived <- struct{}{}:
		default:
		}
	}
}

// put copies p, and then waits for room. It reports whether more is wanted.
func (b *inbox) put(p []byte, last bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return false
	}
	if n := len(b.blocks); n > 0 && len(b.blocks[n-1])+len(p) <= inboxBlock {
		b.blocks[n-1] = append(b.blocks[n-1], p...)
	} else if len(p) > 0 {
		b.blocks = append(b.blocks, append([]byte(nil), p...))
	}
	b.grow(len(p))
	for b.ended = last; b.limit > 0 && b.size > b.limit && !b.ended; {
		b.room.Wait()
	}
	return !b.ended
}

func (b *inbox) grow(n int) {
	b.size += int64(n)
	raise(&b.stats.InboxPeak, b.stats.Inbox.Add(int64(n)))
}

// take returns the next bytes, nil if there are none. ended says that none will follow.
func (b *inbox) take() (p []byte, ended bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.blocks) == 0 {
		return nil, b.ended
	}
	p, b.blocks[0] = b.blocks[0], nil
	b.blocks = b.blocks[1:]
	b.grow(-len(p))
	b.room.Signal()
	return p, false
}

func (b *inbox) len() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.size
}

// discard drops what is left, and makes fill return after its present read.
func (b *inbox) discard() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.blocks, b.ended = nil, true
	b.grow(-int(b.size))
	b.room.Signal()
}
