package follow

import (
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command/gate"
)

// Redis serves nobody while it loads the first 2 MB of a snapshot, so its clients never get LOADING from a small
// full sync. Here they wait through such a sync too, unless it turns out to be a slow one.

const (
	smallSnapshot = 2 << 20
	// shortLoad is the limit for dropping the old data and loading the new.
	shortLoad = 250 * time.Millisecond
	// shortCommit is the limit for the rest. Keeping the snapshot as the RDB file takes several fsyncs.
	shortCommit = 5 * time.Second
)

// loadPause makes commands wait instead of getting LOADING. It belongs to the follower's goroutine, and begins at most once.
type loadPause struct {
	r     *Replica
	timer *clock.Timer // ends the pause; nil before it has begun
}

// begin starts the pause for a snapshot of so many bytes, or of an unknown size if that is negative. Call it before
// a gate is closed that gives LOADING.
func (p *loadPause) begin(size int64) {
	if p.timer == nil && size <= smallSnapshot {
		p.r.e.BeginPause(gate.ShortLoad, gate.Forever, false)
		p.timer = p.r.clock.AfterFunc(shortLoad, p.resume)
	}
}

// loaded says that the data is in memory. A pause that has lasted so far gets more time.
func (p *loadPause) loaded() {
	if p.timer != nil && p.timer.Stop() {
		p.timer.Reset(shortCommit)
	}
}

// end lets the commands go on. The caller holds no slot locks.
func (p *loadPause) end() {
	if p.timer != nil {
		p.timer.Stop()
		p.resume()
	}
}

func (p *loadPause) resume() { p.r.e.Gates.Resume(gate.ShortLoad) }
