package rdb

import (
	"time"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/data/store"
)

var _ store.SharedSink = (*Collector)(nil)

// walkerSink takes the Collector's lock once for all records that a walker has found under one slot lock.
type walkerSink struct {
	encoder
	c  *Collector
	db int
}

// NewWalkerSink implements store.SharedSink.
func (c *Collector) NewWalkerSink() store.WalkerSink { return &walkerSink{c: c} }

func (w *walkerSink) Record(db int, o *store.Obj) {
	w.db = db
	w.c.encode(&w.encoder, o)
}

func (w *walkerSink) Flush() {
	if w.keys == 0 {
		return
	}
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.c.collect(w.db, &w.encoder)
}

const (
	// mostAhead is how many bytes may wait for the output before the second walker rests.
	mostAhead = keepWindow / 2
	// It looks again after shortRest if the output is behind, and after longRest if no core is idle.
	shortRest = 200 * time.Microsecond
	longRest  = 4 * time.Millisecond
)

// Help implements store.SharedSink.
func (c *Collector) Help(stop <-chan struct{}, step func() (more bool)) {
	cores := procs.Count()
	if cores < 2 {
		return
	}

	idle, turns := yield.NewIdleCore(cores), yield.NewWalk()
	defer turns.End()
	var lull yield.Lull
	delay := Delay{PerKey: c.KeyDelay}
	for more, rest := true, time.Duration(0); more && rested(stop, rest); {
		switch {
		case delay.On() || !idle.Found():
			rest = longRest
		case c.waiting() > mostAhead:
			rest = min(max(2*rest, shortRest), longRest)
		default:
			more, rest = step(), 0
			if !lull.Lasts() {
				turns.Pass()
			}
		}
	}
}

// rested waits for a time, and reports whether stop is still open.
func rested(stop <-chan struct{}, d time.Duration) bool {
	if d > 0 {
		select {
		case <-stop:
		case <-time.After(d):
		}
	}

	select {
	case <-stop:
		return false
	default:
		return true
	}
}

// waiting returns how many collected bytes the output has yet to begin with.
func (c *Collector) waiting() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.buf)
}
