package evict

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// pool holds the best of the keys that were sampled. It samples for several evictions at once, because
// the cache misses of many samples overlap, and the best 16 of 80 keys are a better choice than 16 times
// the best of 5. One goroutine uses it at a time.
type pool struct {
	e       *engine.Engine
	victims [poolSize]victim
	n       int // victims in use, the best at the end

	// The pool is refilled after so many more evictions, or when one of the other fields is outdated.
	left     int
	second   uint32
	by       Order
	volatile bool

	log store.Deferred // the deletions of a run
	obj store.Obj
	buf []byte

	lane uint8 // where it counts them
}

const (
	batch    = 16 // evictions for which a pool samples at once
	poolSize = 2 * batch
)

// victim is a sampled key.
type victim struct {
	score int64 // the higher, the sooner it is evicted
	hash  uint64
	key   []byte // a copy, whose buffer is reused
	db    int32
	slot  uint16
}

// evictOne deletes the best of some sampled keys, and returns false when there is none.
func (p *pool) evictOne(set *Settings) bool {
	second := uint32(p.e.Now() / 1000)
	if p.by != set.Order || p.volatile != set.Volatile {
		p.n, p.by, p.volatile = 0, set.Order, set.Volatile
	}
	if p.n == 0 || p.left <= 0 || p.second != second {
		p.left, p.second = batch, second
		if !p.refill(set) && p.n == 0 {
			return false
		}
	}
	for p.n > 0 {
		p.n, p.left = p.n-1, p.left-1
		if p.take(&p.victims[p.n], set) {
			break
		}
	}
	return true // if all were deleted or used meanwhile, the next call samples again
}

// refill samples keys, and reports whether it has found any. To find a key costs more than to judge it, so
// each draw gives a group of neighbours. Random eviction has nothing to judge, and gives each key the same chance.
func (p *pool) refill(set *Settings) (found bool) {
	e, want, perDraw := p.e, batch*min(max(set.Samples, 1), maxSamples), store.GroupSize
	if set.Order == Random {
		want, perDraw = batch, 1
	}
	var room [store.MaxDraws]store.Draw
	for skipped := 0; want > 0 || !found; {
		draws := room[:min(max(want/perDraw, min(want, minDraws), 1), len(room))]
		if !e.Store.Draw(draws, set.Volatile) {
			return found
		}
		for _, d := range draws {
			if !e.Store.TryLockFor(&p.log, d.Slot) && !e.LockOrSkip(d.Slot) {
				if skipped++; found || skipped < maxSkipped {
					want--
					continue
				}
				if !e.Store.LockUnless(d.Slot, e.ScriptBusy) { // the script holds nearly all keys
					return false
				}
			}
			n := p.sample(d)
			want, found = want-max(n, 1), found || n > 0
			e.Store.Unlock(d.Slot)
		}
	}
	return true
}

// maxSamples bounds the time of a refill. More samples would hardly improve the choice.
const maxSamples = 64

// minDraws is the fewest draws whose cache misses overlap well.
const minDraws = 4

// maxSkipped is how many slots refill skips, because a script holds them, before it waits.
const maxSkipped = 100

// sample offers the keys of a draw, and returns their number. The caller holds the slot's lock.
func (p *pool) sample(d store.Draw) int {
	db := p.e.Store.DB(d.DB)
	switch {
	case p.e.Store.SlotHidden(d.Slot):
	case p.by != Random:
		return db.RandomGroup(d.Slot, d.Rnd, p.volatile, &p.obj, func() { p.offer(d) })
	case p.volatile && db.RandomVolatile(d.Slot, d.Rnd, &p.obj), !p.volatile && db.Random(d.Slot, d.Rnd, &p.obj):
		p.offer(d)
		return 1
	}
	return 0
}

// score returns how well the key at p.obj can be spared. It does not rise as time passes, except when
// the counters of LFU decay.
func (p *pool) score() int64 {
	switch o := &p.obj; p.by {
	case LRU:
		// A key that another goroutine has used since p.second was read seems to be idle for ages.
		const ahead = 60
		return int64(o.IdleSeconds(p.second+ahead)) - int64(p.second)
	case LFU:
		return 255 - int64(o.Uses(p.second))
	case TTL:
		return 1<<62 - o.ExpireAt()
	}
	return 0
}

// offer puts the key at p.obj into the pool, unless it is there already or all others are as good.
func (p *pool) offer(d store.Draw) {
	c := victim{score: p.score(), db: int32(d.DB), slot: d.Slot}
	if p.n == poolSize && c.score <= p.victims[0].score {
		return
	}
	c.hash = p.obj.Hash()
	i := p.n
	for ; i > 0 && p.victims[i-1].score > c.score; i-- {
	}
	for k := i - 1; k >= 0 && p.victims[k].score == c.score; k-- {
		if p.victims[k].hash == c.hash && p.victims[k].db == c.db {
			return
		}
	}
	if p.n < poolSize {
		c.key = p.victims[p.n].key
		copy(p.victims[i+1:p.n+1], p.victims[i:p.n])
		p.n++
	} else {
		c.key = p.victims[0].key
		i--
		copy(p.victims[:i], p.victims[1:i+1])
	}
	c.key = append(c.key[:0], p.obj.Key()...)
	p.victims[i] = c
}

// take deletes a candidate, unless it has gone or has been used since it was sampled.
func (p *pool) take(c *victim, set *Settings) bool {
	e, o := p.e, &p.obj
	if !e.Store.TryLockFor(&p.log, c.slot) && !e.LockOrSkip(c.slot) {
		return false
	}
	defer e.Store.Unlock(c.slot)
	db := e.Store.DB(int(c.db))
	if !e.MayDelete() || e.View().Replica != set.replica || e.Store.SlotHidden(c.slot) || !db.Find(c.slot, c.hash, c.key, o) {
		return false
	}
	if set.Volatile && o.ExpireAt() == 0 || p.score() < c.score {
		return false
	}
	e.Stats.CountEvicted(p.lane, 1) // first, so that INFO never shows freed memory without its evictions
	db.DeleteIn(o, set.Lazy)
	name := "DEL"
	if set.Lazy {
		name = "UNLINK"
	}
	p.buf = resp.AppendCommand(p.buf[:0], []byte(name), c.key)
	e.PropagateLater(&p.log, c.slot, db.Index(), p.buf)
	e.Store.Publish(c.slot)
	e.Carry(command.Change{DB: db.Index(), Slot: c.slot, Key: c.key, Event: "evicted"})
	return true
}

// report passes the deletions so far to the change log.
func (p *pool) report() { p.log.Flush() }
