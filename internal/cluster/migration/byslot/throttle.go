package byslot

import (
	"sync"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
)

// brake stops or slows down writers of an export's slots. It stops them for the hand-over,
// and before that for short pulses while the target is too far behind. A pulse ends when
// the target has caught up by half, or after maxPulse; then writers may run for at least
// minGap. So a write waits for one pulse at most. However many writers there are, they add
// little in a gap compared with what the target runs in a pulse.
//
// The exporter checks the lag whenever a write to the target has returned. That may take
// long, and writers would run freely all that time. With a Valkey the duration of writes is
// also the only sign of its lag. Then behind decides whether the next pulse begins.
type brake struct {
	e     *engine.Engine
	slots *engine.SlotSet
	stats *Stats

	mu     sync.Mutex // held while calling FreezeSlots, which takes slot locks; so do not take it while holding slot locks
	frozen bool
	pulse  bool // frozen by a pulse
	over   bool // the job has ended: nothing is frozen any more
	since  time.Time
	openAt time.Time // end of the last pulse
	timer  *time.Timer
	behind func() bool // called after a gap, on any goroutine; nil: the exporter checks often enough
}

const (
	maxPulse = 25 * time.Millisecond
	minGap   = 2 * time.Millisecond
	farLag   = 4 << 20 // writers are slowed down when more bytes than this are still to be run
)

// slowDown is called after each write to the target with the number of bytes that are still
// to be run.
func (b *brake) slowDown(lag, limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.pulse && lag <= limit/2:
		b.endPulse()
	case !b.frozen && !b.over && lag > limit && time.Since(b.openAt) >= minGap:
		b.beginPulse()
	}
}

func (b *brake) beginPulse() {
	b.e.HoldSlots(b.slots)
	b.frozen, b.pulse, b.since = true, true, time.Now()
	began := b.since
	b.timer = time.AfterFunc(maxPulse, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.pulse && b.since.Equal(began) {
			b.endPulse()
			if b.behind != nil {
				b.timer = time.AfterFunc(minGap, b.again)
			}
		}
	})
}

// again is called at the end of a gap in which the exporter may not have checked the lag.
func (b *brake) again() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.frozen && !b.over && time.Since(b.openAt) >= minGap && b.behind() {
		b.beginPulse()
	}
}

func (b *brake) endPulse() {
	b.timer.Stop()
	b.e.ThawSlots(b.slots)
	b.frozen, b.pulse, b.openAt = false, false, time.Now()
	b.stats.throttle(b.openAt.Sub(b.since))
}

// stop stops writers for the hand-over, and calls cut when none is running.
func (b *brake) stop(cut func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.over {
		return
	}
	if b.pulse { // writers run for microseconds, so that cut is called under the slots' locks
		b.endPulse()
	}
	b.since = time.Now()
	b.e.FreezeSlots(b.slots, cut)
	b.frozen = true
}

// shut stops readers as well, after stop.
func (b *brake) shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.frozen && !b.over {
		b.e.ShutSlots(b.slots)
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
		b.e.ThawSlots(b.slots)
		b.frozen = false
		b.stats.paused(time.Since(b.since))
	}
}
