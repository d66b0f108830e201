package store

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Defrag is the place of a walk that offers all memory of the keyspace for compaction (mem.Compact).
// Values do not change, so no snapshot needs to know. One goroutine uses it.
type Defrag struct {
	ds.Mover
	// KeysMoved and KeysKept count the keys of which something has moved, and the others.
	KeysMoved, KeysKept int64

	pos     uint64 // in the slot's index
	begun   bool   // the slot has had a step
	scanned bool   // only unfinished is left of the slot
	// unfinished are the keys whose values need more steps. The Mover is on the first.
	unfinished []unfinishedKey
	current    LayoutID // of that key's value; 0 before its first step
	movedWas   int64    // Mover.Moved at its first step
}

type unfinishedKey struct {
	name  []byte
	moved bool // its record has moved
}

// Restart makes the next step begin a slot.
func (d *Defrag) Restart() {
	d.pos, d.begun, d.scanned, d.unfinished, d.current = 0, false, false, nil, 0
}

// DefragStep goes on with a slot until d's budget is spent, and reports whether the slot is finished.
// The caller holds the slot's lock, and may release it between steps.
func (db *DB) DefragStep(slot uint16, d *Defrag) (done bool) {
	if !d.begun {
		d.begun = true
		db.slot(slot).dict.Relocate(db.st.arena(slot), &d.Mover)
	}
	var o Obj
	var room [64]mem.Ref
	for ; d.Budget > 0; d.Budget-- {
		switch {
		case len(d.unfinished) > 0:
			db.defragValue(slot, d, &o)
		case d.scanned:
			d.Restart()
			return true
		default:
			var refs []mem.Ref
			refs, d.pos = db.refs(slot, d.pos, room[:0])
			d.scanned = d.pos == 0
			for _, ref := range refs {
				o.open(db, slot, 0, ref)
				moved := o.relocateRecord(&d.Mover)
				if o.ownsMovableMemory() {
					d.unfinished = append(d.unfinished, unfinishedKey{append([]byte(nil), o.Key()...), moved})
				} else {
					d.count(moved)
				}
			}
		}
	}
	return false
}

func (d *Defrag) count(moved bool) {
	if moved {
		d.KeysMoved++
	} else {
		d.KeysKept++
	}
}

// defragValue takes a step on the first unfinished key. It gives the key up if its value has gone or
// has changed its layout, or if a snapshot is reading it in pieces.
func (db *DB) defragValue(slot uint16, d *Defrag, o *Obj) {
	key := d.unfinished[0]
	found := db.Find(slot, Hash(key.name), key.name, o)
	if d.current == 0 {
		d.Begin()
		if d.movedWas = d.Moved; found {
			d.current = o.Layout()
		}
	}
	d.Resume()
	if found && o.Layout() == d.current && o.ownsMovableMemory() && o.Reader() == nil && !o.Impl().Relocate(o.Arena(), o.Bytes(), &d.Mover) {
		return
	}
	d.count(key.moved || d.Moved > d.movedWas)
	d.unfinished, d.current = d.unfinished[1:], 0
}

// ownsMovableMemory reports whether Layout.Relocate has work. Dictionaries do not move, nor does what a compressed
// record refers to, because the new place would have to be written into it.
func (o *Obj) ownsMovableMemory() bool {
	return o.has(ownsMemory) && o.Type() != String && !o.IsCompressed()
}

// relocateRecord offers the record and its long string, and reports whether either has moved.
func (o *Obj) relocateRecord(m *ds.Mover) bool {
	a, before := o.db.st.arena(o.slot), m.Moved
	if ref := o.apart(); ref != 0 {
		o.setApart(m.Move(a, ref, mem.Records), o.valLen())
	}
	if o.Reader() != nil { // snapshots find it by its address
		return m.Moved > before
	}
	old := o.ref
	if ref := m.Move(a, old, mem.Records); ref != old {
		o.db.openRef(o.slot, ref, o)
		o.db.slot(o.slot).dict.Replace(a, o.hash, old, ref)
	}
	return m.Moved > before
}
