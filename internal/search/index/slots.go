package index

import (
	"math"

	"github.com/skeindb/skein/internal/search/offheap"
)

// A slotTotal sums up the live documents of a slot, so that a scope's documents can be counted without a scan.
type slotTotal struct {
	slot, docs int32
	length     int64
}

func slotsBefore(slot int32) func(slotTotal) bool {
	return func(t slotTotal) bool { return t.slot < slot }
}

// count adds a document to the totals if sign is 1, and takes it out if sign is -1.
func (x *Index) count(d *document, sign int) {
	slot, length := int32(d.slot), int64(sign)*int64(d.length)
	if x.live, x.length = x.live+sign, x.length+length; d.expireAtMs != math.MaxInt64 {
		x.expiring += sign
	}
	if rest := offheap.From(&x.arena, &x.slots, slotsBefore(slot)); len(rest) == 0 || rest[0].slot != slot {
		offheap.Insert(&x.arena, &x.slots, slotTotal{slot, 1, length}, slotsBefore(slot))
	} else if t := &rest[0]; int(t.docs)+sign == 0 {
		offheap.Remove(&x.arena, &x.slots, slotsBefore(slot))
	} else {
		t.docs, t.length = t.docs+int32(sign), t.length+length
	}
}

// countsLike reports whether two documents add the same to the totals.
func (d *document) countsLike(other *document) bool {
	return d.slot == other.slot && d.length == other.length && (d.expireAtMs == math.MaxInt64) == (other.expireAtMs == math.MaxInt64)
}

// totals returns the number and the length of the documents in the scope's slots, and notes whether there
// are others. It must be called before the first pause.
func (r *reader) totals() Stats {
	s := Stats{Docs: int64(r.live), Length: r.length}
	for from := int32(0); r.Slot != nil; {
		run := offheap.From(&r.arena, &r.slots, slotsBefore(from))
		if len(run) == 0 {
			break
		}
		for _, t := range run {
			if from = t.slot + 1; !r.Slot(int(t.slot)) {
				s.Docs, s.Length, r.hidesDocs = s.Docs-int64(t.docs), s.Length-t.length, true
			}
		}
	}
	return s
}

// docsWith returns the number of live documents that have a term.
func (x *Index) docsWith(term uint32) int { return x.terms.Docs(term) - x.removedWith[term] }

// docsInSlotsWith is docsWith for the documents that totals has counted. It may pause.
func (r *reader) docsInSlotsWith(term uint32) (n int64) {
	if !r.hidesDocs {
		return int64(r.docsWith(term))
	}
	m := termMatcher{r: r, id: term, from: noDoc}
	for id := m.next(1); id != noDoc; id = m.next(id + 1) {
		if d := r.docs.At(id); r.inSnapshot(d) && r.Slot(int(d.slot)) {
			n++
		}
		r.spend(2)
	}
	return n
}
