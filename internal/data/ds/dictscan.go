package ds

import (
	"math/bits"
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

// Scan calls fn for the entries of one home bucket from cursor on, and returns the cursor
// to continue from. 0 starts a scan, and is returned at its end.
//
// An entry that is there from the first call to the last is visited, however often the
// table is resized between calls. It is visited twice only if the caller goes back, or if
// the table got another seed meanwhile: then the scan finishes the old order first, if
// the move to the new one is still going on, and starts again in the new order. So does a scan with
// a cursor of another table. Entries of equal place24 come in one call. fn must not change
// the Dict.
func (d *Dict) Scan(h *mem.Heap, cursor uint64, fn func(ref mem.Ref, flag bool)) (next uint64) {
	return d.scan(h, cursor, 1<<hashBits, fn)
}

// ScanToRound is Scan, but goes no further than the next cursor whose low roundBits are 0.
func (d *Dict) ScanToRound(h *mem.Heap, cursor uint64, roundBits int, fn func(ref mem.Ref, flag bool)) (next uint64) {
	return d.scan(h, cursor, 1<<roundBits, fn)
}

// Only returns the entry of a table that has one bucket with one entry, and otherwise 0.
func (d *Dict) Only(h *mem.Heap) mem.Ref {
	if d.used != 1 || d.n != 1 || d.table&dictMoving != 0 {
		return 0
	}
	return refOf(d.main(h).bucket(0)[0])
}

// scan goes no further than the next place that is a multiple of round, a power of two.
func (d *Dict) scan(h *mem.Heap, cursor, round uint64, fn func(ref mem.Ref, flag bool)) (next uint64) {
	if d.n == 0 || cursor >= CursorEnd {
		return 0
	}
	t, tag, end := d.main(h), tagOf(d.table), uint64(1<<hashBits)
	if t.n == 1 && cursor == 0 && d.table&dictMoving == 0 { // as in most slots of a small database
		for _, e := range t.bucket(0) {
			if e != 0 {
				fn(refOf(e), e&flagBit != 0)
			}
		}
		return 0
	}
	old, m := table{}, &move{}
	if d.table&dictMoving != 0 {
		m = d.move(h.Region())
		old = tableOf(h, m.old, m.n)
	}
	// The old order comes first, unless the scan has finished it.
	reseeded := old.n > 0 && old.mul != t.mul && !hasTag(cursor, tag)
	if reseeded {
		t, tag = old, tagOf(m.old)
	}
	place := uint64(0)
	if hasTag(cursor, tag) {
		place = cursor & (1<<hashBits - 1)
	}
	switch {
	case reseeded:
		place = max(place, firstPlace(m.boundary, m.n))
	case old.n == 0 || old.mul != t.mul:
	case homeOf(place<<hashShift, m.n) >= m.boundary:
		t = old
	default:
		end = firstPlace(m.boundary, m.n) // after it, entries are in the old table
	}
	home := homeOf(place<<hashShift, t.n)
	next = min(end, (place|(round-1))+1, firstPlace(t.pastEmpty(home), t.n))
	i := home
	for range t.n {
		b := t.bucket(i)
		for _, e := range b {
			if x := e >> hashShift; e != 0 && place <= x && x < next {
				fn(refOf(e), e&flagBit != 0)
			}
		}
		if b[7] == 0 {
			break
		}
		i = t.next(i)
	}
	switch {
	case next < 1<<hashBits:
		return tag<<hashBits | next
	case reseeded:
		return tagOf(d.table) << hashBits
	}
	return 0
}

// pastEmpty returns the bucket after i or, if i is empty, after a limited run of empty ones. A client
// that always scans from 0 and deletes what it gets empties the front of the table.
func (t table) pastEmpty(i uint32) uint32 {
	const most = 256
	end, j := min(t.n, i+most), i
	for j < end && t.bucket(j)[0] == 0 {
		j++
	}
	return max(j, i+1)
}

// passed reports whether a scan that is at cursor has already visited the entry that is
// now there with hash. At CursorEnd it has visited all.
func (d *Dict) passed(h *mem.Heap, cursor, hash uint64) bool {
	t, old := d.of(h, hash)
	tag, place := cursor>>hashBits, cursor&(1<<hashBits-1)
	switch {
	case cursor == CursorEnd:
		return true
	case old && t.mul != mulOf(d.table):
		if tag == tagOf(d.table) {
			return true
		}
		return tag == tagOf(d.move(h.Region()).old) && hash*t.mul>>hashShift < place
	}
	return tag == tagOf(d.table) && hash*t.mul>>hashShift < place
}

// WalkFrom calls fn once for each entry, from a place that rnd, a random number, picks,
// until fn returns false. fn must not change the Dict.
func (d *Dict) WalkFrom(h *mem.Heap, rnd uint64, fn func(ref mem.Ref, flag bool) bool) {
	if d.used == 0 {
		return
	}
	tables := [2]table{d.main(h)}
	if d.table&dictMoving != 0 {
		m := d.move(h.Region())
		tables[1] = tableOf(h, m.old, m.n)
	}
	all := tables[0].n + tables[1].n
	at, _ := bits.Mul64(rnd, uint64(all))
	for i, left := uint32(at), all; left > 0; left-- {
		b := tables[0].base
		if i < tables[0].n {
			b += uint64(i) * bucketSize
		} else {
			b = tables[1].base + uint64(i-tables[0].n)*bucketSize
		}
		for _, e := range (*bucket)(unsafe.Pointer(&h.Region()[b:][:bucketSize][0])) {
			if e != 0 && !fn(refOf(e), e&flagBit != 0) {
				return
			}
		}
		if i++; i == all {
			i = 0
		}
	}
}

// Sample calls fn for entries at random positions, each with the same probability if rnd is
// uniform, until fn returns false or a hundred positions were tried. fn must not change the Dict.
func (d *Dict) Sample(h *mem.Heap, rnd uint64, fn func(ref mem.Ref, flag bool) bool) {
	if d.used == 0 {
		return
	}
	t, old := d.main(h), table{}
	if d.table&dictMoving != 0 {
		m := d.move(h.Region())
		old = tableOf(h, m.old, m.n)
	}
	// No table stays less than 30 % full for long, but one of a single bucket may have one entry.
	const tries = 100
	for range tries {
		rnd = mix(rnd)
		i, k := bits.Mul64(rnd, uint64(t.n)+uint64(old.n))
		var e uint64
		if i < uint64(t.n) {
			e = t.bucket(uint32(i))[k>>61]
		} else {
			e = old.bucket(uint32(i - uint64(t.n)))[k>>61]
		}
		if e != 0 && !fn(refOf(e), e&flagBit != 0) {
			return
		}
	}
}

// SamplePlaces returns the offsets in region of the first two entries that Sample would look at, for
// prefetching. Like Bucket it may be called without the slot's lock, and the offsets are then nonsense,
// but within the region. They are 0 if it cannot tell.
func (d *Dict) SamplePlaces(region []byte, rnd uint64) (places [2]uint64) {
	t, n := d.table, uint64(d.n)
	if t&dictMoving != 0 || t&baseMask+(n+1)*bucketSize > uint64(len(region)) {
		return places
	}
	for try := range places {
		rnd = mix(rnd)
		i, k := bits.Mul64(rnd, n)
		places[try] = t&baseMask + i*bucketSize + k>>61*8
	}
	return places
}

// GroupSize is the most entries that SampleGroup visits.
const GroupSize = 4

// SampleGroup calls fn for a random entry and for some that follow it in its bucket, which cost no further
// cache miss in the table. It visits none if the first two places that Sample would look at are empty.
func (d *Dict) SampleGroup(h *mem.Heap, rnd uint64, fn func(ref mem.Ref, flag bool)) {
	if d.used == 0 {
		return
	}
	var group [GroupSize]uint64
	for _, e := range group[:groupAt(h.Region(), d.SamplePlaces(h.Region(), rnd), &group)] {
		fn(refOf(e), e&flagBit != 0)
	}
}

// groupAt copies the entry at the first place that has one, and those that follow it round its bucket.
func groupAt(region []byte, places [2]uint64, group *[GroupSize]uint64) (n int) {
	for _, off := range places {
		if off == 0 {
			break
		}
		b, first := (*bucket)(unsafe.Pointer(&region[off&^(bucketSize-1):][:bucketSize][0])), off/8
		if b[first%perBucket] == 0 {
			continue
		}
		for i := first; i < first+perBucket && n < GroupSize; i++ {
			if group[n] = b[i%perBucket]; group[n] != 0 {
				n++
			}
		}
		break
	}
	return n
}

// PeekGroup returns what the entries that SampleGroup would visit point to, for prefetching. places are from
// SamplePlaces. Without the slot's lock the result may be nonsense.
func PeekGroup(region []byte, places [2]uint64) (refs [GroupSize]uint64) {
	for i := range groupAt(region, places, &refs) {
		refs[i] = uint64(refOf(refs[i]))
	}
	return refs
}

// Random returns a random entry, each with the same probability if rnd is uniform. It
// returns false if there is none.
func (d *Dict) Random(h *mem.Heap, rnd uint64) (found mem.Ref, ok bool) {
	take := func(ref mem.Ref, _ bool) bool {
		found, ok = ref, true
		return false
	}
	if d.Sample(h, rnd, take); !ok {
		d.WalkFrom(h, rnd, take)
	}
	return found, ok
}
