// Package evict keeps memory under maxmemory by deleting keys.
package evict

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Settings choose the keys that make room when memory is over its limit.
type Settings struct {
	Limit    int64 // bytes, 0: none
	Volatile bool  // only keys that have an expiry
	Order    Order
	Samples  int
	Lazy     bool          // freed in the background, and reported as UNLINK instead of DEL
	Budget   time.Duration // time for one Run; Tick frees what is then still over the limit. 0: no limit
}

// Order says which of the sampled keys to evict first.
type Order uint8

// The orders.
const (
	Nothing Order = iota
	LRU           // unused for the longest time, or unmodified (store.AccessWrite)
	LFU           // least often used
	Random
	TTL // the first to expire
)

// Evictor keeps memory under a limit by deleting sampled keys. It reads the settings at
// each run. The best candidates that were not deleted are kept for the next run, so that a
// few samples for each key come close to the true order.
type Evictor struct {
	Engine   *engine.Engine
	Used     func() int64
	Settings func() Settings

	mu    sync.Mutex // one run at a time; the others then find the work done
	pool  [poolSize]victim
	n     int    // entries of pool in use, the best at the end
	by    Order  // the order that their scores belong to
	spare victim // its buffer is reused
	obj   store.Obj
	buf   []byte
}

// poolSize is how many candidates are kept (16 in Redis).
const poolSize = 16

// tickBudget is the most time that eviction may take of a tick.
const tickBudget = 25 * time.Millisecond

// Run deletes keys until memory is under the limit or the budget is spent, and
// closes engine.GateOOM if there is nothing to delete. It deletes nothing while data is being
// loaded. No locks are held.
func (v *Evictor) Run() {
	set := v.Settings()
	v.run(&set)
}

// Tick continues where the budget of Run was too small, and makes room after the limit was
// lowered. It is called several times a second.
func (v *Evictor) Tick() {
	set := v.Settings()
	set.Budget = max(set.Budget, tickBudget)
	v.run(&set)
}

func (v *Evictor) run(set *Settings) {
	e := v.Engine
	if set.Limit == 0 || v.Used() <= set.Limit {
		v.done()
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.by != set.Order {
		v.n, v.by = 0, set.Order
	}
	began := time.Now()
	late := func() bool { return set.Budget > 0 && time.Since(began) > set.Budget }
	over := func() bool { return v.Used() > set.Limit }
	for n := 1; over(); n++ {
		for e.Store.LazyfreePending() > 0 && over() && !late() {
			runtime.Gosched() // memory is being freed in the background
		}
		if !over() {
			break
		}
		if e.Gate(engine.GateLoading) { // later commands of an append-only file would rebuild only a part of an evicted key
			return
		}
		if e.Store.ReclaimKept() {
			continue
		}
		if set.Order == Nothing || e.Gate(engine.GatePauseWrite|engine.GatePauseAll|engine.GateImport) || !v.evictOne(set) {
			e.Stats.NoteOverLimit(began, true)
			e.SetGate(engine.GateOOM, true)
			return
		}
		if n%16 == 0 && late() {
			// Memory will fall, so nobody is refused.
			e.Stats.NoteOverLimit(began, true)
			e.SetGate(engine.GateOOM, false)
			return
		}
	}
	v.done()
}

// done opens the gate: memory is under the limit.
func (v *Evictor) done() {
	if v.Engine.Gate(engine.GateOOM) {
		v.Engine.SetGate(engine.GateOOM, false)
	}
	if v.Engine.Stats.IsOverLimit() {
		v.Engine.Stats.NoteOverLimit(time.Now(), false)
	}
}

// victim is a sampled key.
type victim struct {
	db    int
	slot  uint16
	key   []byte // a copy, whose buffer is reused
	score int64  // the higher, the sooner it is evicted
}

// evictOne deletes the best of some sampled keys, and returns false when there is none.
func (v *Evictor) evictOne(set *Settings) bool {
	samples := max(set.Samples, 1)
	if set.Order == Random {
		samples, v.n = 1, 0
	}
	found := false
	for range samples {
		if !v.sample(set) {
			break
		}
		found = true
	}
	for v.n > 0 {
		v.n--
		if v.take(&v.pool[v.n], set) {
			return true
		}
	}
	return found // the candidates were deleted or used meanwhile
}

// take deletes a candidate if it still is the best one. If it was used meanwhile and
// another now scores higher, it goes back into the pool.
func (v *Evictor) take(c *victim, set *Settings) bool {
	e := v.Engine
	k := command.MakeKey(0, c.key)
	if !e.LockOrSkip(k.Slot) {
		return false
	}
	defer e.Store.Unlock(k.Slot)
	db := e.Store.DB(c.db)
	if !e.MayDelete() {
		return false
	}
	var o store.Obj
	if !db.Find(k.Slot, k.Hash, c.key, &o) || set.Volatile && o.ExpireAt() == 0 || e.Store.SlotHidden(k.Slot) {
		return false
	}
	if now := score(&o, set.Order, uint32(e.Now()/1000)); now < c.score {
		if v.n > 0 && v.pool[v.n-1].score > now {
			v.spare.db, v.spare.slot, v.spare.score = c.db, c.slot, now
			v.spare.key = append(v.spare.key[:0], c.key...)
			v.put(&v.spare)
			return false
		}
	}
	db.DeleteIn(&o, set.Lazy)
	name := "DEL"
	if set.Lazy {
		name = "UNLINK"
	}
	v.buf = resp.AppendCommand(v.buf[:0], []byte(name), c.key)
	e.Propagate(db.Index(), v.buf)
	e.Store.Publish(k.Slot)
	e.Carry(command.Change{DB: db.Index(), Slot: k.Slot, Key: c.key, Event: "evicted"})
	e.Stats.Evicted.Add(1)
	e.AddDirty(1)
	return true
}

// sample draws one of all keys that the settings allow, each with the same chance, and puts it
// into the pool. It reports whether there was one.
func (v *Evictor) sample(set *Settings) bool {
	e, st := v.Engine, v.Engine.Store
	second := uint32(e.Now() / 1000)
	for skipped := 0; ; {
		i, slot, ok := st.RandomSlot(set.Volatile)
		if !ok {
			return false
		}
		if !e.LockOrSkip(slot) {
			if skipped++; skipped < maxSkipped {
				continue
			}
			if !st.LockUnless(slot, e.ScriptBusy) { // the script holds nearly all keys
				return false
			}
		}
		found := !st.SlotHidden(slot) && v.draw(st.DB(i), slot, set)
		if found {
			v.spare.score = score(&v.obj, set.Order, second)
			v.spare.db, v.spare.slot = i, slot
			v.spare.key = append(v.spare.key[:0], v.obj.Key()...)
		}
		st.Unlock(slot)
		if found {
			v.put(&v.spare)
			return true
		}
	}
}

// maxSkipped is how many slots sample skips, because a script holds them, before it waits.
const maxSkipped = 100

// draw points v.obj at a key of the slot, whose lock is held.
func (v *Evictor) draw(db *store.DB, slot uint16, set *Settings) (ok bool) {
	if set.Volatile {
		return db.RandomVolatile(slot, rand.Uint64(), &v.obj)
	}
	return db.Random(slot, rand.Uint64(), &v.obj)
}

// score returns how well a key can be spared. The caller holds its slot's lock.
func score(o *store.Obj, by Order, second uint32) int64 {
	switch by {
	case LRU:
		return int64(o.IdleSeconds(second))
	case LFU:
		return 255 - int64(o.Uses(second))
	case TTL:
		return 1<<62 - o.ExpireAt()
	}
	return 0
}

// put inserts a copy of c into the pool, unless it is already there or all entries are
// better.
func (v *Evictor) put(c *victim) {
	for i := range v.n {
		if p := &v.pool[i]; p.db == c.db && p.slot == c.slot && string(p.key) == string(c.key) {
			return
		}
	}
	i := v.n
	for i > 0 && v.pool[i-1].score > c.score {
		i--
	}
	var hole victim // the entry that drops out, whose buffer is reused
	if v.n < poolSize {
		hole = v.pool[v.n]
		copy(v.pool[i+1:v.n+1], v.pool[i:v.n])
		v.n++
	} else {
		if i == 0 {
			return
		}
		hole = v.pool[0]
		i--
		copy(v.pool[:i], v.pool[1:i+1])
	}
	v.pool[i] = victim{c.db, c.slot, append(hole.key[:0], c.key...), c.score}
}
