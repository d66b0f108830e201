package store

import (
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/mem"
)

// A big value is written out in pieces. The first writer or walk that meets it begins its
// reading, in a time that does not depend on its size, and queues it; the walk then takes
// piece after piece, holding the slot's lock for one at a time. Meanwhile a writer hands
// out each part before it changes it (Reader), and
// flagReading in the record says that a reading may be under way.
//
// A reading follows its value into another record, key or database. Whoever deletes the
// value leaves its memory to the reading, which frees it at its end.

// PartSink is a Sink that takes big values in pieces.
type PartSink interface {
	Sink
	// Begin begins a value, under the lock of its slot. It returns what Layout.BeginRead returns.
	Begin(db int, o *Obj) (Part, Reader)
}

// Part takes one value.
type Part interface {
	// Full reports whether there is enough for one piece. Under the lock.
	Full() bool
	// Cut ends a piece: the next Put writes what has arrived so far. Under the lock.
	Cut()
	// Put runs without locks, in the goroutine of the walk.
	Put(last bool) error
}

// reading is one value that is being written out. Its place changes under the lock of its
// slot, or of both slots when it moves between two.
type reading struct {
	Reader // nil: the part has everything already
	part   Part
	db     *DB
	slot   atomic.Uint32
	ref    mem.Ref
	own    []byte // the header of a value that was deleted, else nil
	layout Layout // of own
	held   int64  // bytes of the heap that own refers to
}

// readings holds the readings under way. Its lock is a leaf.
type readings struct {
	mu    sync.Mutex
	open  bool                 // a walk is under way or about to begin
	byRef map[mem.Ref]*reading // those whose value is in a record
	queue []*reading           // not finished; the walk works on the first

	// The deleted values in the queue take so many bytes of the heap, and of Go's.
	held, copied atomic.Int64
}

// read begins to write out the value of o in pieces.
func (s *Snapshot) read(db int, o *Obj) {
	rd := &reading{db: o.db, ref: o.ref}
	rd.part, rd.Reader = s.parts.Begin(db, o)
	rd.slot.Store(uint32(o.slot))
	r := &s.st.snap.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.open {
		return // the walk has just ended, with an error
	}
	r.queue = append(r.queue, rd)
	if rd.Reader != nil {
		r.byRef[o.ref] = rd
		o.rec[offFlags] |= flagReading
	}
}

// Reader returns the Reader that is writing out o's value for a snapshot, or nil.
func (o *Obj) Reader() Reader {
	if o.rec[offFlags]&flagReading == 0 {
		return nil
	}
	r := &o.db.st.snap.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	if rd := r.byRef[o.ref]; rd != nil {
		return rd.Reader
	}
	o.rec[offFlags] &^= flagReading // left over from a snapshot that has ended
	return nil
}

// moved notes that the value of record old is now in the record that o is on.
func (ss *snapshotState) moved(old mem.Ref, o *Obj) {
	r := &ss.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	if rd := r.byRef[old]; rd != nil {
		delete(r.byRef, old)
		r.byRef[o.ref] = rd
		rd.db, rd.ref = o.db, o.ref
		rd.slot.Store(uint32(o.slot))
	}
}

// queued returns the number of readings that are not finished.
func (r *readings) queued() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue)
}

// any reports whether values are being read that are in db, or were in it when it was
// cleared. The caller holds the global lock.
func (r *readings) any(db *DB) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rd := range r.byRef {
		if rd.db == db {
			return true
		}
	}
	return false
}

// detach leaves the memory that the value of o owns to its reading. It returns false if
// there is none.
func (o *Obj) detach() bool {
	r := &o.db.st.snap.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	o.rec[offFlags] &^= flagReading
	rd := r.byRef[o.ref]
	if rd == nil {
		return false
	}
	delete(r.byRef, o.ref)
	rd.own, rd.layout = append([]byte(nil), o.Bytes()...), o.Impl()
	if o.has(ownsMemory) {
		rd.held = int64(o.owned(heldSamples))
	}
	r.held.Add(rd.held)
	r.copied.Add(int64(len(rd.own)))
	return true
}

// heldSamples is how many nodes of a deleted value are measured to estimate its size.
const heldSamples = 16

// HeldBySnapshot returns about how many bytes of the heap belong to deleted values that a snapshot
// has yet to write.
func (st *Store) HeldBySnapshot() int64 { return st.snap.reads.held.Load() }

// freeDetached frees the value of a reading, if it was deleted.
func (st *Store) freeDetached(rd *reading, slot uint16) {
	if rd.own != nil {
		st.lazy.free(st.arena(slot), rd.layout, rd.own, true)
		st.snap.reads.held.Add(-rd.held)
		st.snap.reads.copied.Add(-int64(len(rd.own)))
	}
}

// finishReadings completes all readings that were begun.
func (s *Snapshot) finishReadings() error {
	for {
		rd := s.nextReading()
		if rd == nil {
			return nil
		}
		for more := true; more; {
			var err error
			if more, err = s.step(rd); err == nil {
				err = rd.part.Put(!more)
			}
			if err != nil {
				return err
			}
		}
	}
}

// readingChoice is among how many readings nextReading looks for a free lock.
const readingChoice = 256

// nextReading moves a reading to the front of the queue and returns it, or nil if there is none. Like walkDB, it
// prefers one whose lock is free.
func (s *Snapshot) nextReading() *reading {
	r := &s.st.snap.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		return nil
	}

	for i, rd := range r.queue[:min(len(r.queue), readingChoice)] {
		if s.st.lockOf(StripeOf(uint16(rd.slot.Load()))).seemsFree() {
			copy(r.queue[1:], r.queue[:i])
			r.queue[0] = rd
			break
		}
	}
	return r.queue[0]
}

// step takes one piece.
func (s *Snapshot) step(rd *reading) (more bool, err error) {
	slot := s.lock(rd)
	defer s.st.Unlock(slot)
	if err := s.abortion(); err != nil {
		return false, err
	}
	switch {
	case rd.Reader == nil:
	case rd.own != nil:
		more = rd.Step(s.st.arena(slot), rd.own, rd.part.Full)
	default:
		var o Obj
		o.open(rd.db, slot, 0, rd.ref)
		more = rd.Step(s.st.arena(slot), o.Bytes(), rd.part.Full)
		if !more {
			o.rec[offFlags] &^= flagReading
		}
	}
	rd.part.Cut()
	if !more {
		s.st.endReading(rd, slot)
	}
	return more, nil
}

// lock locks the slot that the value is in.
func (s *Snapshot) lock(rd *reading) uint16 {
	for {
		slot := rd.slot.Load()
		s.st.Lock(uint16(slot))
		if rd.slot.Load() == slot {
			return uint16(slot)
		}
		s.st.Unlock(uint16(slot))
	}
}

// endReading removes the first reading from the queue.
func (st *Store) endReading(rd *reading, slot uint16) {
	r := &st.snap.reads
	r.mu.Lock()
	r.queue[0] = nil // or the array keeps its copy of the value
	r.queue = r.queue[1:]
	if r.byRef[rd.ref] == rd {
		delete(r.byRef, rd.ref)
	}
	r.mu.Unlock()
	st.freeDetached(rd, slot)
}

// dropReadings removes all readings, since the walk has ended.
func (st *Store) dropReadings() {
	r := &st.snap.reads
	r.mu.Lock()
	left := r.queue
	r.queue, r.byRef, r.open = nil, nil, false
	r.mu.Unlock()
	for _, rd := range left {
		st.freeDetached(rd, uint16(rd.slot.Load()))
	}
}
