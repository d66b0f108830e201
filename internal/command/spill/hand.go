package spill

import (
	"context"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/data/valuefile"
)

const (
	// The work under one lock ends after so many keys, or bytes of values.
	stepKeys, stepBytes = 64, 64 << 10
	// Unless it is in a hurry, the hand rests until the next tick when it has passed so many keys in vain.
	dryKeys = 2048
	// recentSec is the coldness up to which a value has just been used.
	recentSec = 1
)

// pressure says how badly memory is needed.
type pressure uint8

const (
	relaxed pressure = iota
	gentle           // from startAt
	pressed          // from pressAt
)

func (p pressure) next(m Memory) pressure {
	switch {
	case m.above(pressAt) || (p == pressed && m.above(pressAt-band)):
		return pressed
	case m.above(startAt) || (p != relaxed && m.above(startAt-band)):
		return gentle
	}
	return relaxed
}

// hand is the state of Run.
type hand struct {
	*Spiller
	file  *valuefile.File
	ahead store.Lookahead

	db, slot int
	pos      uint64

	pressure pressure
	medians  [2]median // without and with store.AccessUses

	// These describe the rounds that empty parts of the file.
	emptyingSince, restsUntil time.Time
	rewrote                   bool

	// Distances are in slots, empty ones included.
	toEmpty  int   // until the marked parts of the file are empty; 0 or less if there are none
	searched int   // since the hand last found enough to move
	found    int64 // movable bytes on that way
	dry      int   // keys since the last move, where an end of a round counts as dryKeys
}

// Run moves values until ctx ends.
func (s *Spiller) Run(ctx context.Context) {
	h := &hand{Spiller: s}
	for {
		select {
		case <-ctx.Done():
			now := time.Now().Add(-patience)
			s.waiting.Store(&now) // so that nobody waits for it
			s.release()
			return
		case <-s.wake:
		}
		h.file = s.file()
		if h.file != nil {
			h.work(ctx)
		}
	}
}

// work takes steps for as long as they are of use.
func (h *hand) work(ctx context.Context) {
	var turns *yield.Yielder // mostly there is nothing to do
	defer h.release()

	for h.dry = 0; ctx.Err() == nil; {
		m := h.look()
		h.pressure = h.pressure.next(m)
		moves := h.pressure != relaxed && h.file.Room() > 0 && !h.file.Failing()
		h.judge(m, moves)
		empties := h.planEmptying()

		hurries := empties || (moves && h.pressure == pressed && h.stuckAt.Load() == notStuck)
		if !hurries && (!moves || h.dry >= dryKeys) {
			h.finding.Store(false)
			h.waiting.Store(nil)
			return
		}

		if turns == nil {
			turns = yield.NewWalk()
			defer turns.End()
		}
		h.step(ctx, moves, empties)
		h.finding.Store(h.dry < dryKeys)
		if h.steps.Load() != nil && !h.behind(h.file, Memory{m.Used + m.Limit/200, m.Limit}) {
			h.release()
		}
		turns.Pass()
	}
}

// planEmptying begins a round that empties sparse parts of the file if one is due, and reports whether one is under way.
// It rests after a round in vain. The hand cannot reach the values of a flushed database that a snapshot still needs.
func (h *hand) planEmptying() bool {
	if h.toEmpty > 0 {
		return !h.file.Failing()
	}
	if !h.emptyingSince.IsZero() {
		if !h.rewrote {
			h.restsUntil = time.Now().Add(min(max(time.Second, 20*time.Since(h.emptyingSince)), time.Minute))
		}
		h.emptyingSince = time.Time{}
	}
	if time.Now().Before(h.restsUntil) || !h.file.Mark() {
		return false
	}
	h.toEmpty, h.emptyingSince, h.rewrote = h.round(), time.Now(), false
	return true
}

// round returns the distance after which the hand has passed every key.
func (h *hand) round() int { return h.engine.Store.DBs()*store.Slots + 1 }

// judge decides whether the hand is stuck, as when keys alone fill the memory. Only a whole round can tell.
func (h *hand) judge(m Memory, moves bool) {
	switch {
	case h.found > worthRound(m):
		h.stuckAt.Store(notStuck)
	case h.pressure != pressed || !moves:
	case h.searched >= h.round():
		h.stuckAt.Store(m.Used)
	default:
		return
	}
	h.searched, h.found = 0, 0
}

// step goes to the next occupied slot, or visits some keys of the present one.
func (h *hand) step(ctx context.Context, moves, empties bool) {
	st := h.engine.Store
	db := st.AllDBs()[h.db]
	if next := db.NextOccupied(h.slot); next != h.slot {
		h.advance(next)
		return
	}

	slot := uint16(h.slot)
	if !st.LockUnless(slot, func() bool { return true }) { // one slow command must not stop all writers
		h.searched-- // it has not seen this slot
		if h.matters(db, slot) {
			h.searched = -1
		}
		h.advance(h.slot + 1)
		time.Sleep(time.Millisecond) // all locks may be taken
		return
	}
	if empties && h.ahead.Gather(db, slot, h.pos, (*store.Obj).MarkedOnDisk) {
		st.Unlock(slot)
		h.beginWait()
		h.ahead.Read()
		return
	}
	busy, done := h.visit(db, slot, moves, empties)
	st.Unlock(slot)

	if busy {
		h.awaitWrite(ctx)
		return
	}
	if h.waiting.Load() != nil {
		h.waiting.Store(nil)
	}
	if done {
		h.advance(h.slot + 1)
	}
}

// matters reports whether a slot has so many of the keys that a round without it cannot tell whether the hand is stuck.
func (h *hand) matters(db *store.DB, slot uint16) bool {
	all := 0
	for _, db := range h.engine.Store.AllDBs() {
		all += int(db.Keys())
	}
	return db.SlotLen(slot) > all/32
}

func (h *hand) advance(slot int) {
	h.toEmpty = max(h.toEmpty-(slot-h.slot), 0)
	h.searched += slot - h.slot
	h.slot, h.pos = slot, 0
	h.ahead.Reset()
	if slot < store.Slots {
		return
	}

	h.db, h.slot = (h.db+1)%h.engine.Store.DBs(), 0
	if h.db == 0 {
		h.rounds.Add(1)
		h.dry += dryKeys / 2
		h.medians[0].endRound()
		h.medians[1].endRound()
	}
}

func (h *hand) beginWait() {
	if h.waiting.Load() == nil {
		now := time.Now()
		h.waiting.Store(&now)
	}
}

func (h *hand) awaitWrite(ctx context.Context) {
	h.beginWait()
	h.release()
	check := time.NewTimer(patience / 50) // a write that fails gives no signal
	defer check.Stop()
	select {
	case <-h.file.Wrote():
	case <-check.C:
	case <-ctx.Done():
	}
}

// visit visits some keys of a slot whose lock it holds. If the file is busy, the last of them have to be visited again.
func (h *hand) visit(db *store.DB, slot uint16, moves, empties bool) (busy, done bool) {
	heap := db.Store().Heap
	holey := heap.Taken()-heap.Booked() > heap.Booked()/32
	second := uint32(h.engine.Now() / 1000)
	ages := &h.medians[0]
	if db.AccessKind() == store.AccessUses {
		ages = &h.medians[1]
	}

	keys, work := 0, 0
	each := func(o *store.Obj) {
		keys++
		h.dry++
		switch {
		case busy:
		case empties && o.MarkedOnDisk():
			outcome := o.RewriteOnDisk()
			busy, work = outcome == valuefile.Busy, work+int(o.ExpandedBytes())
			if outcome == valuefile.Taken {
				h.searched, h.dry, h.rewrote = 0, 0, true
			}
		case moves && !o.OnDisk():
			var bytes int
			bytes, busy = h.offer(o, ages, second, holey)
			work += bytes
		}
	}

	for keys < stepKeys && work < stepBytes && !(empties && h.ahead.Misses(db, slot, h.pos)) {
		next := db.ScanSlot(slot, h.pos, 1, each)
		if busy || next == 0 {
			return busy, !busy
		}
		h.pos = next
	}
	return false, false
}

// offer moves a value in memory if it is cold enough, and returns how many bytes it has worked on. Moved values leave holes
// among the others, which new keys cannot use. So it compacts those that stay.
func (h *hand) offer(o *store.Obj, ages *median, second uint32, holey bool) (work int, busy bool) {
	bytes := o.MovableBytes()
	if bytes == 0 {
		return 0, false
	}

	coldness := o.Coldness(second)
	ages.add(coldness)
	if coldness < ages.value || (h.pressure == gentle && coldness <= recentSec) {
		h.found += int64(bytes)
		if !holey {
			return 0, false
		}
		o.Compact()
		return bytes / 4, false
	}

	outcome := o.MoveToDisk()
	if outcome == valuefile.Taken {
		h.found += int64(bytes)
		h.dry = 0
		h.moved.Add(1)
	}
	return bytes, outcome == valuefile.Busy
}

// median follows the median of the last numbers that it was given.
type median struct {
	value  int64
	sample [255]int64
	n      int
}

func (m *median) add(x int64) {
	m.sample[m.n] = x
	m.n++
	if m.n == len(m.sample) {
		m.endRound()
	}
}

// endRound makes do with the numbers so far, because there may be no more.
func (m *median) endRound() {
	if m.n > 0 {
		slices.Sort(m.sample[:m.n])
		m.value, m.n = m.sample[m.n/2], 0
	}
}
