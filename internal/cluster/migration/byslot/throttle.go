package byslot

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
)

// brake stops or slows down writers of an export's slots. It stops them for the hand-over,
// and before that for short pulses while the target is too far behind. A pulse ends when
// the target has caught up by half, or after pulseTime; then writers may run for at least
// minGap. So a write waits for one pulse at most.
//
// With large values or a slow link, writers add more in a gap than the target runs in pulseTime.
// The pulse then goes on until the target has run twice what they added, so that the backlog shrinks.
// It does not go on for a target that makes no progress.
//
// The exporter checks the lag whenever a write to the target has returned. That may take
// long, so the brake also checks it at the end of a gap.
type brake struct {
	e       *engine.Engine
	slots   *engine.SlotSet
	stats   *Stats
	backlog func() int64  // exporter.backlog
	longest time.Duration // the limit of a pulse

	advancedAt atomic.Pointer[time.Time] // when the target last made progress
	stalled    atomic.Bool               // a pulse has ended for lack of progress, and there has been none since

	mu     sync.Mutex // held while calling PauseSlotWritesAndWait, which takes slot locks; so do not take it while holding slot locks
	frozen bool
	pulse  bool // frozen by a pulse
	over   bool // the job has ended: nothing is frozen any more
	since  time.Time
	openAt time.Time // end of the last pulse
	timer  *time.Timer
	limit  int64 // as last passed to slowDown
	left   int64 // the backlog at the end of the last pulse; 0 if the target had caught up
	goal   int64 // the backlog at which this pulse may end
}

const (
	stallTime = time.Second // a target without progress for so long is not waited for
	pulseTime = 25 * time.Millisecond
	minGap    = 2 * time.Millisecond
	farLag    = 4 << 20 // writers are slowed down when more bytes than this are still to be run
)

// slowDown is called after each write to the target with the number of bytes that are still
// to be run.
func (b *brake) slowDown(lag, limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	switch {
	case b.pulse && lag <= limit/2:
		b.endPulse()
	case !b.frozen && !b.over && lag > limit && time.Since(b.openAt) >= minGap:
		b.beginPulse()
	}
}

func (b *brake) beginPulse() {
	b.e.PauseSlotWrites(b.slots)
	b.frozen, b.pulse, b.since = true, true, time.Now()

	b.goal = math.MaxInt64
	if backlog := b.backlog(); b.left > 0 && backlog > b.limit {
		b.goal = max(backlog-2*(backlog-b.left), b.limit/2)
	}

	began := b.since
	b.timer = time.AfterFunc(pulseTime, func() { b.checkPulse(began) })
}

// checkPulse ends or extends the pulse that has begun at the given time.
func (b *brake) checkPulse(began time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.pulse || !b.since.Equal(began) {
		return
	}

	backlog := b.backlog()
	if backlog > b.goal && time.Since(began) < b.longest {
		if b.targetAdvances() {
			b.timer.Reset(pulseTime)
			return
		}
		b.stalled.Store(true)
	}

	b.endPulse()
	b.left = backlog
	b.timer = time.AfterFunc(minGap, b.again)
}

// targetAdvanced records that the target has taken or run more data. It never waits.
func (b *brake) targetAdvanced() {
	b.advancedAt.Store(new(time.Now()))
	b.stalled.Store(false)
}

func (b *brake) targetAdvances() bool {
	at := b.advancedAt.Load()
	return at != nil && time.Since(*at) < stallTime
}

// again is called at the end of a gap in which the exporter may not have checked the lag.
func (b *brake) again() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.frozen || b.over || time.Since(b.openAt) < minGap:
	case b.targetAdvances() && b.backlog() > b.limit:
		b.beginPulse()
	default:
		b.left = 0
	}
}

func (b *brake) endPulse() {
	b.timer.Stop()
	b.e.ResumeSlots(b.slots)
	b.frozen, b.pulse, b.openAt = false, false, time.Now()
	b.left = 0
	b.stats.throttle(b.openAt.Sub(b.since))
}

// stop stops writers for the hand-over, and calls cut when none is running.
func (b *brake) stop(cut func()) {
	release := b.e.HoldWatches(b.slots, engine.WatchTime)
	defer release()

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.over {
		return
	}
	if b.pulse { // writers run for microseconds, so that cut is called under the slots' locks
		b.endPulse()
	}
	b.since = time.Now()
	b.e.PauseSlotWritesAndWait(b.slots, cut)
	b.frozen = true
}

// shut stops readers as well, after stop.
func (b *brake) shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.frozen && !b.over {
		b.e.PauseSlotReads(b.slots)
	}
}

// resume ends stop, which may be called again.
func (b *brake) resume() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.letGo()
}

// release lets writers run, for good.
func (b *brake) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.over = true
	b.letGo()
}

func (b *brake) letGo() {
	switch {
	case b.pulse:
		b.endPulse()
	case b.frozen:
		b.e.ResumeSlots(b.slots)
		b.frozen = false
		b.stats.paused(time.Since(b.since))
	}
}
