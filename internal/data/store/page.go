package store

import "github.com/skeindb/skein/internal/data/ds"

// A client's scan has a page cursor (ds.Page) in place of the cursor of the slot's index.
const (
	// A slot of up to wholeKeys is visited in one call, so no cursor points into it, and the scan can go on at any node.
	wholeKeys = 128
	// In a slot of up to fewKeys, the number of a step has at most FewStepBits, so that the cursor has room for the slot.
	fewKeys     = 8192
	FewStepBits = 4

	keysPerLock = 1024
)

// Page is ScanLocking for a client's scan.
func (db *DB) Page(cursor uint64, count int, lock func(slot uint16) bool, unlock func(slot uint16), visit func(o *Obj)) (next uint64, ok bool) {
	sc := new(scanner)
	return db.scanSlots(cursor, count, lock, unlock, sc, func(slot uint16, pos uint64) uint64 {
		pos = db.pageSlot(slot, pos, min(count-sc.n, keysPerLock), sc, visit)
		sc.stuck = ds.Stuck(pos)
		return pos
	})
}

// PageSlot is ScanSlot for a client's scan.
func (db *DB) PageSlot(slot uint16, pos uint64, count int, visit func(o *Obj)) uint64 {
	return db.pageSlot(slot, pos, count, new(scanner), visit)
}

func (db *DB) pageSlot(slot uint16, pos uint64, count int, sc *scanner, visit func(o *Obj)) uint64 {
	page := ds.Page{Cursor: pos, Count: count, Size: db.slot(slot).dict.Len()}
	switch {
	case page.Size <= wholeKeys && pos == 0:
		db.scanWhole(slot, sc, visit)
		return 0
	case page.Size > fewKeys:
		page.MostStepBits = ds.MostStepBits
	case page.Size > wholeKeys:
		page.MostStepBits = FewStepBits
	}
	return page.Walk(func(at uint64, roundBits int) (next uint64, visited int) {
		before := sc.n
		next = db.scanToRound(slot, at, roundBits, sc, visit)
		return next, sc.n - before
	})
}
