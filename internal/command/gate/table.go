package gate

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Table holds the gates and the pauses of one server. The zero value has none.
type Table struct {
	word atomic.Uint32
	_    [64]byte // every command reads word, so mu must be on another cache line

	// OnResume is called, without mu, when blocked commands that a pause has postponed may be able to run.
	// Set it before the first pause.
	OnResume func()

	misconf [misconfSources]atomic.Pointer[string]

	mu      sync.Mutex // a leaf
	pauses  []Pause
	changed signal // of pauses
	slots   slotPauses
}

// Pause is a pause of the server or of a database. For slots, see Table.PauseSlots.
type Pause struct {
	Reason     Reason
	ID         int64 // tells pauses of one reason apart: the database, or the client
	All        bool  // reads wait too; only for a reason that pauses all writes
	UntilNanos int64
}

// Forever is the time limit of a pause that only Resume ends.
const Forever = math.MaxInt64

// gates returns the gates that p closes.
func (p Pause) gates() Set {
	g := rules[p.Reason].closes
	if p.All {
		return g&^writesPaused | allPaused
	}
	return g
}

// Load returns the gates that are closed.
func (t *Table) Load() Set { return Set(t.word.Load()) }

// Closed reports whether any of the given gates is closed.
func (t *Table) Closed(gates Set) bool { return t.Load()&gates != 0 }

// Set closes or opens gates. If running commands must not miss the change, the caller holds the global lock.
func (t *Table) Set(gates Set, closed bool) {
	if closed {
		t.word.Or(uint32(gates))
	} else {
		t.word.And(^uint32(gates))
	}
}

// Pause begins a pause. It never shortens or weakens one with the same reason and ID. Commands that
// have been admitted run on.
func (t *Table) Pause(p Pause, nowNanos int64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	i := slices.IndexFunc(t.pauses, func(old Pause) bool { return old.Reason == p.Reason && old.ID == p.ID })
	switch {
	case i < 0:
		t.pauses = append(t.pauses, p)
	case t.pauses[i].UntilNanos <= nowNanos:
		t.pauses[i] = p
	default:
		old := &t.pauses[i]
		old.UntilNanos = max(old.UntilNanos, p.UntilNanos)
		old.All = old.All || p.All
	}

	t.publish()
	t.changed.fire()
}

// Resume ends all pauses that Pause has begun for the given reasons.
func (t *Table) Resume(reasons ...Reason) {
	t.end(func(p Pause) bool { return slices.Contains(reasons, p.Reason) })
}

// ResumeOne ends the pause with the given reason and ID.
func (t *Table) ResumeOne(r Reason, id int64) {
	t.end(func(p Pause) bool { return p.Reason == r && p.ID == id })
}

// Expire ends the pauses whose time is over.
func (t *Table) Expire(nowNanos int64) {
	t.end(func(p Pause) bool { return p.UntilNanos <= nowNanos })
}

// end removes pauses. If none matches it wakes nobody, because woken commands call Expire.
func (t *Table) end(matches func(Pause) bool) {
	t.mu.Lock()
	found := slices.ContainsFunc(t.pauses, matches)
	postponed := slices.ContainsFunc(t.pauses, func(p Pause) bool { return matches(p) && p.gates() != watchesPaused })
	if found {
		t.pauses = slices.DeleteFunc(t.pauses, matches)
		t.publish()
		t.changed.fire()
	}
	t.mu.Unlock()

	if postponed {
		t.OnResume()
	}
}

// publish derives the gates from the pauses. It changes them in one step, so a gate that stays closed
// never opens for a moment. The caller holds mu.
func (t *Table) publish() {
	closed := t.slots.gates()
	for _, p := range t.pauses {
		closed |= p.gates()
	}

	for swapped := false; !swapped; {
		old := t.Load()
		swapped = t.word.CompareAndSwap(uint32(old), uint32(old&^pauseGates|closed))
	}
}

// Paused reports whether Pause is in force for a reason. To learn what may be done, ask a Set instead.
func (t *Table) Paused(r Reason) bool {
	if !t.Load().AnyPause() {
		return false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.pauses, func(p Pause) bool { return p.Reason == r })
}

// WakeAll makes all waiting commands ask again, after a change of role or to end those of killed clients.
func (t *Table) WakeAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed.fire()
	t.slots.resumed.fire()
}

// signal wakes all who wait for the next event. Table.mu guards it.
type signal struct{ c chan struct{} }

func (s *signal) next() <-chan struct{} {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) fire() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}
