// Package defrag returns the holes in the heap to the system. It walks the keyspace and the search indexes in the background
// and moves data out of sparse spans (mem.Compact), one slot and a bounded amount of work at a time.
package defrag

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// Defragmenter decides when to walk the keyspace, and walks it.
type Defragmenter struct {
	engine *engine.Engine
	config *config.Config
	wake   chan struct{}

	// Urgency must be set before Run and Tick, and Indexes before Run.
	Urgency Urgency
	Indexes func() []Index

	percent                          atomic.Int64 // of one processor that the walk may use; 0 between walks
	hits, misses, keyHits, keyMisses atomic.Int64
	total                            atomic.Int64              // nanoseconds of finished walks
	since                            atomic.Pointer[time.Time] // when the present walk began, or nil
}

// Urgency knows when holes endanger a memory limit. Such a walk runs at full speed, whatever
// activedefrag says, and also while data is loaded.
type Urgency interface {
	Urgent() bool
	// Progress is called during an urgent walk, with the share of its work that is done.
	Progress(done float64)
	// Ended is called after an urgent walk. whole says that it was urgent from its start.
	Ended(whole bool)
}

// Index is data outside the keyspace. It takes its own locks, and may have been freed.
type Index interface {
	// Relocate works until m's budget is spent, and reports whether it has offered all allocations.
	Relocate(m *ds.Mover) (done bool)
}

// New returns a Defragmenter. Its owner calls Run once and Tick regularly.
func New(e *engine.Engine, c *config.Config) *Defragmenter {
	return &Defragmenter{engine: e, config: c, wake: make(chan struct{}, 1)}
}

// Tick starts a walk if the holes exceed the thresholds.
func (d *Defragmenter) Tick() {
	if d.effort() > 0 || d.Urgency.Urgent() {
		d.Wake()
	}
}

// Wake makes the defragmenter check whether it has work. It does not block.
func (d *Defragmenter) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

func (d *Defragmenter) allowed() bool {
	return d.config.ActiveDefrag.Get() && !d.engine.Gates.Closed(gate.Loading)
}

// effort returns the percentage of a processor that the present holes are worth, or 0.
func (d *Defragmenter) effort() int64 {
	c, heap := d.config, d.engine.Store.Heap
	used := max(heap.Used(), 1)
	holes := heap.Taken() - used
	share, lower, upper := 100*holes/used, c.ActiveDefragThresholdLower.Get(), c.ActiveDefragThresholdUpper.Get()
	if !d.allowed() || holes < c.ActiveDefragIgnoreBytes.Get() || share < lower {
		return 0
	}
	least, most := c.ActiveDefragCycleMin.Get(), c.ActiveDefragCycleMax.Get()
	if share >= upper {
		return most
	}
	return min(least+(most-least)*(share-lower)/(upper-lower), most)
}

// Some holes cannot be filled, such as those in the last span of each size. After a walk that has
// moved next to nothing, the next one waits, for twice as long each time.
const (
	firstRest   = time.Second
	longestRest = 30 * time.Second
	urgentRest  = 10 * time.Millisecond
)

// Run walks whenever Tick asks for it, until ctx ends.
func (d *Defragmenter) Run(ctx context.Context) {
	rest, restUntil := firstRest, time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		}
		percent, urgent := d.effort(), d.Urgency.Urgent()
		if !urgent && (percent == 0 || time.Now().Before(restUntil)) {
			continue
		}
		if moved := d.walk(ctx, percent, urgent); moved > d.engine.Store.Heap.Used()/200 {
			rest = firstRest
		} else if urgent {
			sleep(ctx, urgentRest)
		} else {
			restUntil, rest = time.Now().Add(rest), min(2*rest, longestRest)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// walk visits every slot of every database and every index once, and returns how many bytes it has moved.
func (d *Defragmenter) walk(ctx context.Context, percent int64, urgent bool) (moved int64) {
	e, began := d.engine, time.Now()
	d.percent.Store(percent)
	d.since.Store(&began)
	p := pacer{d: d, turns: yield.New(), cycle: began}
	defer func() {
		if p.turns.End(); p.keysLeft > 0 {
			d.Urgency.Ended(urgent)
		}
		d.since.Store(nil)
		d.total.Add(int64(time.Since(began)))
		d.percent.Store(0)
	}()
	var at store.Defrag
	if urgent {
		p.hurry(&at)
	}
	for i := 0; i < e.Store.DBs(); i++ {
		for pos, done := 0, e.Store.DB(i).Empty(); !done && e.Locks.LockOrSkip(0); p.pause(ctx, &at) {
			at.Budget = maxStep
			pos, done = e.Store.DB(i).DefragTags(pos, &at)
			e.Store.Unlock(0)
		}
		for slot := e.Store.DB(i).NextOccupied(0); slot < store.Slots; {
			if p.stopped(ctx) {
				return at.Bytes
			}
			if d.step(i, uint16(slot), &at) {
				slot = e.Store.DB(i).NextOccupied(slot + 1)
			}
			p.pause(ctx, &at)
		}
	}

	for _, x := range d.Indexes() {
		at.Begin()
		for done := false; !done && !p.stopped(ctx); p.pause(ctx, &at) {
			done = d.stepIndex(x, &at.Mover)
		}
	}
	return at.Bytes
}

// maxStep bounds the work under one lock, so that it takes about a tenth of a millisecond.
const maxStep = 500

// step works on a slot and reports whether it is finished. It skips a slot that a script holds.
func (d *Defragmenter) step(db int, slot uint16, at *store.Defrag) (done bool) {
	e := d.engine
	if !e.Locks.LockOrSkip(slot) {
		at.Restart()
		return true
	}
	before := *at
	at.Budget = d.budget()
	done = e.Store.DB(db).DefragStep(slot, at)
	e.Store.Unlock(slot)
	d.hits.Add(at.Moved - before.Moved)
	d.misses.Add(at.Kept - before.Kept)
	d.keyHits.Add(at.KeysMoved - before.KeysMoved)
	d.keyMisses.Add(at.KeysKept - before.KeysKept)
	return done
}

// stepIndex works on an index and reports whether it is finished.
func (d *Defragmenter) stepIndex(x Index, m *ds.Mover) (done bool) {
	before := *m
	m.Budget = d.budget()
	m.Resume()
	done = x.Relocate(m)
	d.hits.Add(m.Moved - before.Moved)
	d.misses.Add(m.Kept - before.Kept)
	return done
}

func (d *Defragmenter) budget() int {
	return int(min(d.config.ActiveDefragMaxScanFields.Get(), maxStep))
}

// pacer keeps a walk within its share of a processor.
type pacer struct {
	d     *Defragmenter
	turns *yield.Yielder
	cycle time.Time     // when the present cycle of work began
	early time.Duration // by how much the last sleep was longer than it had to be

	// keysLeft is how many keys were still to be visited when the walk became urgent, 0 if it has not.
	keysLeft, keysBefore int64
}

// stopped reports whether the walk must end early.
func (p *pacer) stopped(ctx context.Context) bool {
	return ctx.Err() != nil || (!p.d.allowed() && p.keysLeft == 0)
}

// hurry makes the rest of the walk urgent.
func (p *pacer) hurry(at *store.Defrag) {
	st, keys := p.d.engine.Store, 0
	for i := range st.DBs() {
		keys += st.DB(i).Keys()
	}
	p.keysBefore = at.KeysMoved + at.KeysKept
	p.keysLeft = max(int64(keys)-p.keysBefore, 1)
	p.d.percent.Store(100)
}

// pause lets clients go first, and sleeps at the end of a cycle. The share can only rise during a walk.
func (p *pacer) pause(ctx context.Context, at *store.Defrag) {
	if p.keysLeft > 0 {
		p.d.Urgency.Progress(min(float64(at.KeysMoved+at.KeysKept-p.keysBefore)/float64(p.keysLeft), 1))
		p.turns.Pass()
		return
	}
	worked := time.Since(p.cycle)
	if worked < time.Duration(p.d.config.ActiveDefragCycleUs.Get())*time.Microsecond {
		p.turns.Pass()
		return
	}
	if p.d.Urgency.Urgent() {
		p.hurry(at)
		return
	}
	percent := max(p.d.percent.Load(), p.d.effort())
	p.d.percent.Store(percent)
	due, asleep := worked*time.Duration(100-percent)/time.Duration(percent)-p.early, time.Now()
	sleep(ctx, min(due, longestPause))
	p.cycle = time.Now()
	p.early = min(max(p.cycle.Sub(asleep)-due, 0), longestPause)
}

// longestPause bounds a sleep, because a cycle seems long if it had to wait for a lock or a processor.
const longestPause = 100 * time.Millisecond

// Collect implements stats.Source.
func (d *Defragmenter) Collect(s *stats.Set) {
	if s.Begin(stats.Memory) {
		s.Gauge("active_defrag_running", stats.Int(d.percent.Load()), "Percentage of a processor that the defragmenter may use; 0 while it is idle.")
	}
	if s.Begin(stats.Stats) {
		var current time.Duration
		if since := d.since.Load(); since != nil {
			current = time.Since(*since)
		}
		s.Gauge("active_defrag_hits", stats.Int(d.hits.Load()), "Allocations that the defragmenter has moved.")
		s.Gauge("active_defrag_misses", stats.Int(d.misses.Load()), "Allocations that the defragmenter has left in place.")
		s.Gauge("active_defrag_key_hits", stats.Int(d.keyHits.Load()), "Keys whose memory the defragmenter has moved, wholly or in part.")
		s.Gauge("active_defrag_key_misses", stats.Int(d.keyMisses.Load()), "Keys that the defragmenter has left in place.")
		s.Counter("total_active_defrag_time", stats.Millis((time.Duration(d.total.Load()) + current).Milliseconds()), "Total time for which the defragmenter has been running.")
		s.Gauge("current_active_defrag_time", stats.Millis(current.Milliseconds()), "For how long the defragmenter has been running.")
	}
}

// ResetStat sets the counters to zero, for CONFIG RESETSTAT.
func (d *Defragmenter) ResetStat() {
	for _, n := range []*atomic.Int64{&d.hits, &d.misses, &d.keyHits, &d.keyMisses, &d.total} {
		n.Store(0)
	}
}
