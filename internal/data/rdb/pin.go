package rdb

import (
	"fmt"
	"math"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/store"
)

// opPin is Skein's own opcode: len(database) len(slot). It says that all keys of the database are in that
// slot, and comes before the first key. It is not an AUX field, because a reader that skipped it would put
// the keys into the slots of their names, and a cluster node would then delete most of them.
const opPin = 0xd5

// Pins writes the unsharded databases.
func (w *Writer) Pins(pins hashslot.Pins) error {
	for _, db := range pins.DBs() {
		w.buf = AppendLen(AppendLen(append(w.buf, opPin), uint64(db)), uint64(pins[db]))
	}
	return w.spill()
}

// Pins returns the unsharded databases that the file has declared so far.
func (r *Reader) Pins() hashslot.Pins { return r.pins }

func (r *Reader) pin() {
	s := &r.s
	s.what = "unsharded database"
	db, slot := s.length(), s.length()
	if s.err == nil && (db == 0 || db > math.MaxInt32 || slot >= hashslot.Count || r.selected) {
		s.corrupt("database %d in slot %d", db, slot)
	}
	if r.pins == nil {
		r.pins = hashslot.Pins{}
	}
	r.pins[int(db)], r.pinned = uint16(slot), int(db)
}

// loadPin applies an EventPin.
func loadPin(r *Reader, st *store.Store) error {
	st.LockGlobal()
	defer st.UnlockGlobal()
	pin := int(r.pins[r.pinned])
	if !st.Reach(r.pinned) || !st.DB(r.pinned).Empty() && st.DB(r.pinned).Pin() != pin || !st.SetPin(r.pinned, pin) {
		return fmt.Errorf("rdb: database %d is unsharded in the file, but this server lacks it or has keys in it", r.pinned)
	}
	return nil
}
