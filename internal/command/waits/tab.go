package waits

import (
	"math/bits"
	"time"
)

// Tab collects the waits of one batch of commands, so that a wait which is made of several counts once. Only a
// batch that waits has one.
type Tab struct {
	ledger  *Ledger
	lane    *lane
	entries [Causes]entry
	used    uint8 // the entries that are not zero

	// These describe the wait that has begun.
	open    bool
	cause   Cause
	began   int64
	token   uint64 // its part of counters.present
	suspect Suspect

	// Idle is for the owner: the part of the batch's run time in which it has waited for other nodes.
	Idle time.Duration
}

// entry is the waits of a batch for one cause.
type entry struct {
	nanos, longest int64
	end            int64 // of the longest
	lastEnd        int64
	slot           int // of the longest
	culprit        Culprit
}

// Open returns an empty Tab. It must be closed.
func (l *Ledger) Open() *Tab {
	if t, ok := l.tabs.Get().(*Tab); ok {
		return t
	}
	return &Tab{ledger: l, lane: &l.lanes[l.lastLane.Add(1)%uint32(len(l.lanes))]}
}

// Begin begins a wait outside of any batch, and returns the function that ends it.
func (l *Ledger) Begin(c Cause, s Suspect) (end func()) {
	t := l.Open()
	t.Begin(c, l.now())
	t.Suspect(c, s)
	l.Blame(c, s.Culprit(), time.Millisecond)
	return func() {
		t.End(l.now(), AnySlot)
		t.Close(1)
	}
}

// Waiting reports whether a wait has begun, and not ended. Further waits within it must not be counted.
func (t *Tab) Waiting() bool { return t.open }

// Begin begins a wait.
func (t *Tab) Begin(c Cause, now int64) {
	t.open, t.cause, t.began = true, c, now
	t.token = tokenOf(now - t.entries[c].nanos)
	t.lane[c].present.Add(t.token)
}

// Suspect names the suspect for the wait that has begun. It does nothing if that has another cause.
func (t *Tab) Suspect(c Cause, s Suspect) {
	if t.open && t.cause == c {
		t.suspect = s
	}
}

// End ends that wait. slot is the one whose lock was awaited, or AnySlot.
func (t *Tab) End(now int64, slot int) {
	t.lane[t.cause].present.Add(-t.token)
	t.Add(t.cause, now-t.began, now, slot, t.suspect)
	t.open, t.suspect = false, nil
}

// Add adds a wait that has just ended. s may be nil.
func (t *Tab) Add(c Cause, nanos, now int64, slot int, s Suspect) {
	e := &t.entries[c]
	nanos = max(nanos, 0)
	e.nanos, e.lastEnd = e.nanos+nanos, now
	t.used |= 1 << c

	if nanos >= e.longest {
		e.longest, e.end, e.slot = nanos, now, slot
	}
	if s != nil && e.nanos >= int64(long) && (nanos == e.longest || e.culprit == Culprit{}) {
		e.culprit = s.Culprit()
	}
}

// Close counts the waits of a batch with so many commands, and gives the Tab back.
func (t *Tab) Close(commands int) {
	l, total := t.ledger, int64(0)
	for ; t.used != 0; t.used &= t.used - 1 {
		c := Cause(bits.TrailingZeros8(t.used))
		e := &t.entries[c]
		total += e.nanos
		t.lane[c].count(e.nanos, commands)
		if e.nanos >= int64(time.Millisecond) {
			l.Event(events[c], time.Duration(e.nanos))
		}
		if e.nanos >= int64(long) {
			l.recent.add(c, e, commands, l.now())
		}
		*e = entry{}
	}
	if total > 0 {
		t.lane[all].count(total, commands)
	}

	t.Idle = 0
	l.tabs.Put(t)
}

// events has the name in LATENCY of each cause.
var events = func() (list [Causes]string) {
	for c := range Causes {
		list[c] = "wait-" + c.String()
	}
	return list
}()
