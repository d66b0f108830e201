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

	// The pool is refilled after so many more evictions, or in the next second.
	left   int
	second uint32
	policy Policy // of all victims

	protected int // keys that the last refill has met and that must not be evicted
	barren    int // refills in a row that have met only such keys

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
func (p *pool) evictOne(set *Settings, nowMs int64) bool {
	second := uint32(nowMs / 1000)
	if p.n == 0 || p.left <= 0 || p.second != second {
		p.left, p.second = batch, second
		if !p.choosePolicy(set) {
			return false
		}
		if !p.refill(set) && p.n == 0 {
			if p.protected > 0 {
				p.barren++
			}
			// Another policy may still have keys, if others have taken the last ones of this policy, or those are protected.
			return len(set.Own) > 0 && p.barren < maxBarren && !p.e.ScriptBusy()
		}
		p.barren = 0
	}
	for p.n > 0 {
		p.n, p.left = p.n-1, p.left-1
		if p.take(&p.victims[p.n], set) {
			break
		}
	}
	return true // if all were deleted or used meanwhile, the next call samples again
}

// choosePolicy decides which databases the next batch comes from, and returns false if none may lose a key.
// The scores of different policies cannot be compared, so each gets turns in proportion to the keys
// that it may evict.
func (p *pool) choosePolicy(set *Settings) bool {
	var one [1]store.Draw
	evictable := func(db int) (ok, volatile bool) {
		policy := set.policyOf(db)
		return policy.Order != Nothing, policy.Volatile
	}
	if len(set.Own) > 0 && !p.e.Store.Draw(one[:], evictable) {
		return false
	}
	if policy := set.policyOf(one[0].DB); policy != p.policy {
		p.n, p.policy = 0, policy
	}
	return true
}

// refill samples keys, and reports whether it has found any. To find a key costs more than to judge it, so
// each draw gives a group of neighbours. Random eviction has nothing to judge, and gives each key the same chance.
func (p *pool) refill(set *Settings) (found bool) {
	e, want, perDraw := p.e, batch*min(max(set.Samples, 1), maxSamples), store.GroupSize
	if p.policy.Order == Random {
		want, perDraw = batch, 1
	}
	from := func(db int) (ok, volatile bool) { return set.policyOf(db) == p.policy, p.policy.Volatile }
	var room [store.MaxDraws]store.Draw
	p.protected = 0
	for skipped := 0; (want > 0 || !found) && p.protected < maxProtected; {
		draws := room[:min(max(want/perDraw, min(want, minDraws), 1), len(room))]
		if !e.Store.Draw(draws, from) {
			return found
		}
		for _, d := range draws {
			if !e.Store.TryLockFor(&p.log, d.Slot) && !p.awaitLock(d.Slot, set) {
				if skipped++; found || skipped < maxSkipped {
					want--
					continue
				}
				locked := false // the script holds nearly all keys
				set.writer.Wait(engine.ForLocks, func() { locked = e.Store.LockUnless(d.Slot, e.ScriptBusy) })
				if !locked {
					return false
				}
			}
			met := p.protected
			n := p.sample(d)
			n -= p.protected - met
			want, found = want-max(n, 1), found || n > 0
			e.Store.Unlock(d.Slot)
		}
	}
	return found
}

// maxSamples bounds the time of a refill. More samples would hardly improve the choice.
const maxSamples = 64

// A refill gives up after maxProtected keys that must not be evicted, and a run after maxBarren such refills in a row.
const (
	maxProtected = 1024
	maxBarren    = 8
)

// minDraws is the fewest draws whose cache misses overlap well.
const minDraws = 4

// maxSkipped is how many slots refill skips, because a script holds them, before it waits.
const maxSkipped = 100

// sample offers the keys of a draw, and returns their number. The caller holds the slot's lock.
func (p *pool) sample(d store.Draw) int {
	db := p.e.Store.DB(d.DB)
	switch {
	case p.e.Store.SlotHidden(d.Slot):
	case p.policy.Order != Random:
		return db.RandomGroup(d.Slot, d.Rnd, p.policy.Volatile, &p.obj, func() { p.offer(d) })
	case p.policy.Volatile && db.RandomVolatile(d.Slot, d.Rnd, &p.obj), !p.policy.Volatile && db.Random(d.Slot, d.Rnd, &p.obj):
		p.offer(d)
		return 1
	}
	return 0
}

// score returns how well the key at p.obj can be spared. It does not rise as time passes, except when
// the counters of LFU decay.
func (p *pool) score() int64 {
	switch o := &p.obj; p.policy.Order {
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

// offer puts the key at p.obj into the pool, unless it is protected, is there already, or all others are as good.
func (p *pool) offer(d store.Draw) {
	if p.obj.NoEvict() {
		p.protected++
		return
	}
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

// awaitLock waits for a slot's lock, unless a script holds it.
func (p *pool) awaitLock(slot uint16, set *Settings) (locked bool) {
	set.writer.Wait(engine.ForLocks, func() { locked = p.e.Locks.LockOrSkip(slot) })
	return locked
}

// take deletes a candidate, unless it has gone or has been used since it was sampled.
func (p *pool) take(c *victim, set *Settings) bool {
	e, o := p.e, &p.obj
	if !e.Store.TryLockFor(&p.log, c.slot) && !p.awaitLock(c.slot, set) {
		return false
	}
	defer e.Store.Unlock(c.slot)
	db := e.Store.DB(int(c.db))
	if !e.Gates.Load().MayDelete() || e.View().Replica != set.replica || e.Store.SlotHidden(c.slot) || !db.Find(c.slot, c.hash, c.key, o) {
		return false
	}
	exempt := o.NoEvict() || (p.policy.Volatile && o.ExpireAt() == 0)
	if exempt || set.policyOf(db.Index()) != p.policy || p.score() < c.score {
		return false
	}
	e.Stats.CountEvicted(p.lane, db.Index()) // first, so that INFO never shows freed memory without its evictions
	e.Env.Removing(o)
	p.delete(db, set)
	name := "DEL"
	if set.Lazy {
		name = "UNLINK"
	}
	p.buf = resp.AppendCommand(p.buf[:0], []byte(name), c.key)
	e.Effects.PropagateLater(&p.log, c.slot, db.Index(), p.buf)
	e.Store.Publish(c.slot)
	e.Effects.Carry(command.Change{DB: db.Index(), Slot: c.slot, Key: c.key, Event: "evicted"})
	return true
}

// delete deletes the key at p.obj.
func (p *pool) delete(db *store.DB, set *Settings) {
	if !set.Timed {
		db.DeleteIn(&p.obj, set.Lazy)
		return
	}

	began := p.e.Clock.Now()
	db.DeleteIn(&p.obj, set.Lazy)
	p.e.Waits.Event("eviction-del", p.e.Clock.Since(began))
}

// report passes the deletions so far to the change log.
func (p *pool) report() { p.log.Flush() }
