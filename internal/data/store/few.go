package store

// A database with few keys can be read as a whole under the locks of those keys, which is much cheaper than
// the global lock.

// OccupiedStripes returns the locks of the slots that hold keys, or false if there are more than most such slots.
// It needs no lock, so its answer may be stale.
func (db *DB) OccupiedStripes(most int) (set StripeSet, ok bool) {
	if int(db.inUse.Load()) > most {
		return set, false
	}
	for w := range db.occupied {
		set[w%len(set)] |= db.occupied[w].Load()
	}
	return set, true
}

// AllUnder reports whether, at one instant between two commands, all visible keys were under the locks in held.
// The caller holds these, at least one, and has changed nothing. It is not enough to look at the other slots,
// because a running transaction may have emptied them for a moment.
func (db *DB) AllUnder(held *StripeSet) bool {
	keys := 0
	db.eachSlotUnder(held, func(slot uint16) { keys += db.SlotLen(slot) })

	var published [1]Count
	db.st.Counts(published[:], db.index, false)
	return keys == published[0].Keys
}

// EachUnder visits the keys that are under the locks in held and not hidden, in the order of a scan.
func (db *DB) EachUnder(held *StripeSet, visit func(o *Obj)) {
	sc := new(scanner)
	db.eachSlotUnder(held, func(slot uint16) { db.scanWhole(slot, sc, visit) })
}

func (db *DB) eachSlotUnder(held *StripeSet, visit func(slot uint16)) {
	for w := range db.occupied {
		for word := db.occupied[w].Load() & held[w%len(held)]; word != 0; word &= word - 1 {
			if slot := uint16(w<<6 + trailingZeros(word)); !db.st.SlotHidden(slot) {
				visit(slot)
			}
		}
	}
}
