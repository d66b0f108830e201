package store

import "github.com/skeindb/skein/internal/base/hashslot"

// An unsharded database is pinned to one slot, which holds all its keys whatever their names. The pin is a
// part of the data: snapshots and the change log carry it. Database 0 is never pinned.

// NoPin is the pin of a database whose keys are placed by their names.
const NoPin = -1

// Pin returns the slot of all keys, or NoPin. It changes only under the global lock.
func (db *DB) Pin() int { return int(db.pin.Load()) + NoPin }

// SlotOf returns the slot of a key.
func (db *DB) SlotOf(key []byte) uint16 {
	if pin := db.Pin(); pin != NoPin {
		return uint16(pin)
	}
	return hashslot.Slot(key)
}

// SetPin changes the pin of database i, and reports whether it now has that pin. If a database with keys
// gets its first pin, they move to that slot. Any other change needs an empty database. The caller holds the global lock.
func (st *Store) SetPin(i, pin int) bool {
	if i < 1 || pin < NoPin || pin >= Slots || !st.Reach(i) {
		return false
	}
	db := st.DB(i)
	if db.Pin() != pin && (db.Empty() || db.Pin() == NoPin) {
		db.gathered.Store(!db.Empty())
		db.pin.Store(int32(pin - NoPin))
		st.pinChanges.Add(1)
		if !db.Empty() {
			db.gather(uint16(pin))
		}
	}
	return db.Pin() == pin
}

// Pins returns the pins of all databases.
func (st *Store) Pins() hashslot.Pins {
	pins := hashslot.Pins{}
	for i := 1; i < st.DBs() && st.PinChanges() != 0; i++ {
		if pin := st.DB(i).Pin(); pin != NoPin {
			pins[i] = uint16(pin)
		}
	}
	return pins
}

// PinChanges counts the changes of pins and demands. While it is 0, there are none.
func (st *Store) PinChanges() uint32 { return st.pinChanges.Load() }

// Demand keeps clients out of a database unless it has a certain pin.
type Demand struct {
	Pin     int // may be one that no database can have
	Refusal string
}

// Demands has the Demand of each database at one moment, by DB.place. It never changes, and may be nil.
type Demands []*Demand

// Demands returns the present demands.
func (st *Store) Demands() *Demands { return st.demands.Load() }

func (all *Demands) of(db *DB) *Demand {
	if all == nil || db.place >= len(*all) {
		return nil
	}
	return (*all)[db.place]
}

// SetDemand sets the database's Demand, or removes it. It needs no lock, but only one goroutine may
// call it at a time.
func (db *DB) SetDemand(d *Demand) {
	all := db.st.Demands()
	if old := all.of(db); old == d || old != nil && d != nil && *d == *old {
		return
	}
	next := make(Demands, max(db.st.DBs(), db.place+1))
	if all != nil {
		copy(next, *all)
	}
	next[db.place] = d
	db.st.demands.Store(&next)
	db.st.pinChanges.Add(1)
}

// Refusal returns the error reply for commands on the keys of a database, or "".
func (all *Demands) Refusal(db *DB) string {
	if d := all.of(db); d != nil && d.Pin != db.Pin() {
		return d.Refusal
	}
	return ""
}

// Pin returns the pin that a database has, or must get before it is used.
func (all *Demands) Pin(db *DB) int {
	if d := all.of(db); d != nil && d.Pin >= NoPin {
		return d.Pin
	}
	return db.Pin()
}
