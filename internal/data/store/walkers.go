package store

import (
	"slices"
	"sync"
	"sync/atomic"
)

// A second walker goes through the slots of a database backwards, and the first skips those that it has finished. The snapshot
// never depends on it: it waits for no lock, and whatever it leaves undone, also of a slot, the first walker finds by its epoch.

// SharedSink is a Sink that two walkers can fill without waiting for each other.
type SharedSink interface {
	Sink
	// NewWalkerSink returns the Sink of one walker.
	NewWalkerSink() WalkerSink
	// Help calls step for as long as that returns true, whenever there is a core to spare and the output keeps up. It
	// returns soon after stop is closed. It runs in a goroutine of its own, without locks.
	Help(stop <-chan struct{}, step func() (more bool))
}

// WalkerSink collects the records of one walker, which are all of one database until Flush.
type WalkerSink interface {
	Sink
	// Flush passes them on. It is called before their slot's lock is released.
	Flush()
}

// walker is what a goroutine needs to walk.
type walker struct {
	scanner
	ahead Lookahead
	sink  WalkerSink
}

type unbuffered struct{ Sink }

func (unbuffered) Flush() {}

func (s *Snapshot) newWalker() *walker {
	if shared, ok := s.sink.(SharedSink); ok {
		return &walker{sink: shared.NewWalkerSink()}
	}
	return &walker{sink: unbuffered{s.sink}}
}

const (
	leastSharedKeys = 1000 // fewer are not worth a goroutine
	mostReadings    = 256  // with so many waiting, the second walker ends: only the first can finish them
)

// secondWalker helps with one database.
type secondWalker struct {
	walked  [Slots / 64]atomic.Uint64
	ending  chan struct{} // nil if it has not started
	running sync.WaitGroup
}

func (h *secondWalker) start(s *Snapshot, db int, slots []uint16) {
	shared, ok := s.sink.(SharedSink)
	if !ok || len(slots) < 2 || s.total < leastSharedKeys {
		return
	}

	w, left, pos := s.newWalker(), slices.Clone(slots), uint64(0)
	step := func() (more bool) {
		if s.st.snap.reads.queued() >= mostReadings || s.st.HasValuesOnDisk() { // it does not read ahead
			return false
		}

		slot := left[len(left)-1]
		next, walked := s.tryWalk(db, slot, pos, w)
		if walked && next == 0 {
			h.walked[slot>>6].Or(1 << (slot & 63))
		}
		pos = next
		if pos == 0 {
			left = left[:len(left)-1]
		}
		return len(left) > 0
	}
	h.ending = make(chan struct{})
	h.running.Go(func() { shared.Help(h.ending, step) })
}

// tryWalk is walkSome, unless the slot's lock is taken or the snapshot was aborted. It then returns 0 and false.
func (s *Snapshot) tryWalk(db int, slot uint16, pos uint64, w *walker) (next uint64, walked bool) {
	locked := s.st.TryLock(slot)
	if !locked {
		return 0, false
	}
	defer s.st.Unlock(slot)

	if s.abortion() != nil {
		return 0, false
	}
	return s.walkSome(db, slot, pos, w), true
}

func (h *secondWalker) hasWalked(slot uint16) bool {
	return h.walked[slot>>6].Load()&(1<<(slot&63)) != 0
}

// stop returns when the second walker has ended. Its records are then in the sink, or among the readings.
func (h *secondWalker) stop() {
	if h.ending != nil {
		close(h.ending)
		h.running.Wait()
	}
}
