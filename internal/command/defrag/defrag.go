// Package defrag returns the holes in the heap to the system. It walks the keyspace in the background
// and moves data out of sparse spans (mem.Compact), one slot and a bounded amount of work at a time.
package defrag

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/base/turns"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Defragmenter decides when to walk the keyspace, and walks it.
type Defragmenter struct {
	engine *engine.Engine
	config *config.Config
	wake   chan struct{}

	percent                          atomic.Int64 // of one processor that the walk may use; 0 between walks
	hits, misses, keyHits, keyMisses atomic.Int64
	total                            atomic.Int64              // nanoseconds of finished walks
	since                            atomic.Pointer[time.Time] // when the present walk began, or nil
}

// New returns a Defragmenter. Its owner calls Run once and Tick regularly.
func New(e *engine.Engine, c *config.Config) *Defragmenter {
	return &Defragmenter{engine: e, config: c, wake: make(chan struct{}, 1)}
}

// Tick starts a walk if the holes exceed the thresholds.
func (d *Defragmenter) Tick() {
	if d.effort() > 0 {
		select {
		case d.wake <- struct{}{}:
		default:
		}
	}
}

func (d *Defragmenter) allowed() bool {
	return d.config.ActiveDefrag.Get() && !d.engine.Gate(engine.GateLoading)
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
)

// Run walks whenever Tick asks for it, until ctx ends.
func (d *Defragmenter) Run(ctx context.Context) {
	rest := firstRest
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		}
		percent := d.effort()
		if percent == 0 {
			continue
		}
		if moved := d.walk(ctx, percent); moved > d.engine.Store.Heap.Used()/200 {
			rest = firstRest
		} else {
			sleep(ctx, rest)
			rest = min(2*rest, longestRest)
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

// walk visits every slot of every database once, and returns how many bytes it has moved.
func (d *Defragmenter) walk(ctx context.Context, percent int64) (moved int64) {
	e, began := d.engine, time.Now()
	d.percent.Store(percent)
	d.since.Store(&began)
	p := pacer{d: d, turns: turns.New(), cycle: began}
	defer func() {
		p.turns.End()
		d.since.Store(nil)
		d.total.Add(int64(time.Since(began)))
		d.percent.Store(0)
	}()
	var at store.Defrag
	for i := 0; i < e.Store.DBs(); i++ {
		for slot := e.Store.DB(i).NextOccupied(0); slot < store.Slots; {
			if ctx.Err() != nil || !d.allowed() {
				return at.Bytes
			}
			if d.step(i, uint16(slot), &at) {
				slot = e.Store.DB(i).NextOccupied(slot + 1)
			}
			p.pause(ctx)
		}
	}
	return at.Bytes
}

// maxStep bounds the work under one lock, so that it takes about a tenth of a millisecond.
const maxStep = 500

// step works on a slot and reports whether it is finished. It skips a slot that a script holds.
func (d *Defragmenter) step(db int, slot uint16, at *store.Defrag) (done bool) {
	e := d.engine
	if !e.LockOrSkip(slot) {
		at.Restart()
		return true
	}
	before := *at
	at.Budget = int(min(d.config.ActiveDefragMaxScanFields.Get(), maxStep))
	done = e.Store.DB(db).DefragStep(slot, at)
	e.Store.Unlock(slot)
	d.hits.Add(at.Moved - before.Moved)
	d.misses.Add(at.Kept - before.Kept)
	d.keyHits.Add(at.KeysMoved - before.KeysMoved)
	d.keyMisses.Add(at.KeysKept - before.KeysKept)
	return done
}

// pacer keeps a walk within its share of a processor.
type pacer struct {
	d     *Defragmenter
	turns *turns.Turns
	cycle time.Time     // when the present cycle of work began
	early time.Duration // by how much the last sleep was longer than it had to be
}

// pause lets clients go first, and sleeps at the end of a cycle. The share can only rise during a walk.
func (p *pacer) pause(ctx context.Context) {
	worked := time.Since(p.cycle)
	if worked < time.Duration(p.d.config.ActiveDefragCycleUs.Get())*time.Microsecond {
		p.turns.Pass()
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
		s.Gauge("active_defrag_key_hits", stats.Int(d.keyHits.Load()), "Keys of which the defragmenter has moved something.")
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
