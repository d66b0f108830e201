package rdb

import (
	"sort"

	"github.com/skeindb/skein/internal/data/store"
)

// Files of Skein and of cluster nodes have their keys in the order of the slots, and those of a standalone
// Redis at random. Each order needs its own way to size the indexes ahead (store.DB.Reserve).

// leastRun is how many records of one slot must follow each other to count as ordered.
const leastRun = 8

// reserveRun makes room for the records at the start of a list that belong to a slot.
func (w *worker) reserveRun(b *block, records []extent, slot uint16) {
	s, db := &w.src, w.st.DB(int(records[0].db))
	s.w = len(b.buf)
	run := records[:sort.Search(len(records), func(i int) bool {
		s.r = int(records[i].at) + 1
		return records[i].db != records[0].db || db.SlotOf(s.str()) != slot
	})]
	s.err = nil // a damaged name is reported in its turn
	kept := 0
	for i := range run {
		if !w.o.drops(run[i].expireAtMs) {
			kept++
		}
	}
	db.Reserve(slot, kept)
}

// announced is the number of keys that a file has announced for a database.
type announced struct {
	db      *store.DB // nil: there is nothing to do
	keys    uint64
	before  int // records of the file before the announcement
	expired int // records since then that the load leaves out
}

// sampleShare says that one in so many of the announced keys must have come before the number is believed.
const sampleShare = 16

// reserve sizes the indexes once the keys so far show that they come at random.
func (a *announced) reserve(records int) {
	if a.db != nil && uint64(records-a.before) >= a.keys/sampleShare && a.db.AllSlotsOccupied() {
		if sample := records - a.before; uint64(sample) < a.keys/2 {
			a.db.ReserveAll(int(float64(a.keys) * float64(sample-a.expired) / float64(max(sample, 1))))
		}
		a.db = nil
	}
}
