package ds

import (
	"fmt"
	"math/bits"
	"math/rand/v2"

	"github.com/skeindb/skein/internal/data/mem"
)

const (
	// Tables up to this many buckets may be rehashed at once, which takes 0.2 ms. With
	// another seed each entry also costs a look at what it points to.
	smallTable    = 4096
	smallReseeded = smallTable / 8

	// Each Insert or Remove moves at least so many home buckets. A move from n buckets
	// then lasts n/2 calls, or as many as the new table has buckets if that is less. That
	// is too short for the old table to fill up, even if all inserts go there, since it
	// has 0.6 n places free when the move starts. It is also too short for the new one to
	// need the next resize: it has 1.8 n places to spare after growth by a quarter, and
	// two for each of its buckets after shrinking.
	moveStep = 2
	// A call that has moved so many entries moves no more buckets.
	moveEntries = 32
	// A table that is moved step by step shrinks to no less than 1/mostShrink of its size
	// at once.
	mostShrink = 256
	// This many full buckets in a row are acceptable.
	fewBuckets = 16
	// This many are worth another seed, in a table that is too empty to grow.
	cloggedBuckets = 512
)

// A seed is 23 bits, of which the highest is 1. It is also the tag that cursors carry.
const (
	seedShift = 41
	seedBits  = 23
	seedStep  = 0x2b5a5d
)

// tagOf returns the tag in a table's word.
func tagOf(t uint64) uint64 { return t >> seedShift }

// firstSeed returns a random seed, in its place in the word, for a table that was empty.
func firstSeed() uint64 { return nextSeed(rand.Uint64()) }

// nextSeed returns a seed to follow that of t. Its shortest tag returns only after 63 seeds.
// The bits above that are random. With equal steps, an entry's
// places under two seeds would determine the third, and what a deleting scan has left would pile up there.
func nextSeed(t uint64) uint64 {
	t += rand.Uint64() << (seedShift + LeastTagBits)
	for {
		t += seedStep << seedShift
		if tagOf(t)%(1<<LeastTagBits) != 0 {
			return t&^(refSpan-1) | 1<<63
		}
	}
}

// mayShrink now and then gives back room that is not needed. It must not be called during
// a move.
func (d *Dict) mayShrink(a Arena, of HashOf) {
	used := uint64(d.used)
	if d.n == 1 || used*10 >= uint64(d.n)*perBucket*3 || !looksAt(used) || a.Exhausted() {
		return
	}
	n := uint32(used*10/(perBucket*6)) + 1 // to 60 %
	if d.n > smallTable {
		n = max(n, d.n/mostShrink)
	}
	// If only the entries of the last places are left, and are not few, they would pile
	// up in a table sized by their number, so they get new places. While the value is
	// read in pieces they must keep their order, and the size follows the densest part.
	if n <= fewBuckets {
		of = nil
	} else {
		need, even := d.main(a.Heap).density(used)
		switch {
		case even && need <= n+n/2:
			of = nil
		case a.Reading != nil && !even:
			return
		case a.Reading != nil:
			of = nil
		}
		if of == nil {
			n = max(n, need)
		}
	}
	if n <= d.n-d.n/4 {
		d.resize(a, n, of)
	}
}

// maySpread is told that an insert has passed that many full buckets. If the table's load
// does not explain that, its entries are uneven: a client deletes in the order of a scan, and
// adds others. It must not be called during a move.
//
// Growth comes first, since another seed makes every scan under way start again. A single scan
// that replaces each entry it meets raises the density ahead of it by a factor of e (2.72) at
// most, which a load of 32 % absorbs. So such a scan ends.
func (d *Dict) maySpread(a Arena, passed uint32, of HashOf) {
	// With even entries, a run of 40/free² places has a probability of about e^-20. In huge
	// tables, entries that share their place24 add to it.
	free := 1 - float64(d.used)/(float64(d.n)*perBucket)
	if float64(passed) <= float64(40/(free*free)/perBucket)+float64(d.n>>20) || of == nil || a.Exhausted() {
		return
	}
	if n := min(grown(d.n), uint32(uint64(d.used)*100/(32*perBucket))); n > d.n+d.n/16 {
		d.resize(a, n, nil)
	} else if passed > min(cloggedBuckets, d.n/8) && a.Reading == nil { // a value that is read in pieces must keep its order
		d.resize(a, d.n, of)
	}
}

// looksAt spaces out the attempts to shrink, whose cost does not depend on the
// table's size: one in used/8 to used/4 removals.
func looksAt(used uint64) bool {
	step := uint64(1) << (max(bits.Len64(used), 3) - 3)
	return used&(step-1) == 0
}

// densitySample is how many buckets density looks at in each of 16 parts of a table.
const densitySample = 8

// density looks at densitySample buckets in each of 16 parts of a table. It returns how
// many buckets the table needs for its densest part to have seven entries a bucket. even
// is false if most of the entries, used in all, may lie where it has not looked.
func (t table) density(used uint64) (need uint32, even bool) {
	const parts = 16
	seen, most := uint64(0), uint64(0)
	for p := range uint32(parts) {
		count := uint64(0)
		for i := range uint32(densitySample) {
			at := (uint64(p)*densitySample + uint64(i)) * uint64(t.n) / (parts * densitySample)
			for _, e := range t.bucket(uint32(at)) {
				if e != 0 {
					count++
				}
			}
		}
		seen += count
		most = max(most, count)
	}
	const enough = 16 // the fewest to judge by
	expected := used * parts * densitySample / uint64(t.n)
	return uint32(uint64(t.n)*most/(7*densitySample)) + 1, expected >= enough && 2*seen >= expected
}

// resize changes the table to n buckets, or to the few more that the memory's size class
// has room for. If of is not nil, entries get new places by another seed.
func (d *Dict) resize(a Arena, n uint32, of HashOf) {
	if d.table&dictMoving != 0 {
		panic(fmt.Sprintf("ds: dict %+v is to be resized during a resize", *d))
	}
	n = max(n, 1)
	atOnce, seed := uint32(smallTable), d.table&^(refSpan-1)
	if d.n == 0 {
		seed = firstSeed()
	} else if of != nil {
		atOnce, seed = smallReseeded, nextSeed(d.table)
	}
	slow := d.used > 0 && max(n, d.n) > atOnce
	lines := int(n)
	if slow {
		lines++
	}
	lines = a.SizeFor(lines*bucketSize) / bucketSize
	n = uint32(lines)
	if slow {
		n--
	}
	ref := a.AllocZero(a.Shard, lines*bucketSize, d.purpose())
	was := *d
	d.table, d.n = seed|uint64(ref)|d.table&dictNodes, n
	if slow {
		d.table |= dictMoving
		*d.move(a.Region()) = move{old: was.table &^ (dictNodes | dictMoving), n: was.n, used: uint64(was.used)}
		d.countOld(a, 1)
		return
	}
	from, to := was.main(a.Heap), d.main(a.Heap)
	for i := range from.n {
		to.putAll(from.bucket(i), from.mul, of)
	}
	if was.n > 0 {
		a.Heap.Free(a.Shard, mem.Ref(from.base), d.purpose())
	}
}

// putAll adds the entries of a bucket of a table whose number is mul, and counts them.
func (t table) putAll(b *bucket, mul uint64, of HashOf) (n uint64) {
	for ; n < perBucket && b[n] != 0; n++ {
		e := b[n]
		if mul != t.mul {
			e = t.entry(e, mul, of)
		}
		t.put(e)
	}
	return n
}

// entry returns the entry that e, of a table whose number is mul, becomes in t.
func (t table) entry(e, mul uint64, of HashOf) uint64 {
	if mul == t.mul {
		return e
	}
	return makeEntry(of(t.h.Region(), refOf(e))*t.mul, refOf(e), e&flagBit != 0)
}

// Reserve makes room for n entries in all, so that loading them does not grow the table
// again and again. It does nothing during a resize.
func (d *Dict) Reserve(a Arena, n int) {
	if n > int(roomOf(d.n)) && d.table&dictMoving == 0 {
		d.resize(a, uint32(n*8/59+1), nil)
	}
}

// step does this call's part of a resize.
func (d *Dict) step(a Arena, of HashOf) {
	if d.table&dictMoving == 0 {
		return
	}
	m := d.move(a.Region())
	buckets := max(moveStep, (m.n+d.n-1)/d.n)
	enough := m.used - min(m.used, moveEntries)
	for i := uint32(0); i < buckets && (i < moveStep || m.used > enough); i++ {
		if d.moveBucket(a, of); d.table&dictMoving == 0 {
			return
		}
	}
}

// moveBucket moves the entries of at least one home bucket to the new table.
func (d *Dict) moveBucket(a Arena, of HashOf) {
	m := d.move(a.Region())
	from, to := tableOf(a.Heap, m.old, m.n), d.main(a.Heap)
	began := m.boundary
	if from.mul != to.mul || !m.wholeRun(from, to) {
		d.moveHome(a, m, from, to, of)
	}
	// Give the emptied part back to the system step by step: to free a gigabyte at once
	// takes the kernel many milliseconds.
	const chunk = 1024
	if end := m.boundary / chunk * chunk; end > began {
		if start := end - min(end, chunk+uint32(a.DiscardOverlap()/bucketSize)); from.allEmpty(start, end) {
			a.Discard(mem.Ref(from.base), int(start)*bucketSize, int(end)*bucketSize)
		}
	}
	if m.boundary == m.n {
		if m.used != 0 {
			panic(fmt.Sprintf("ds: dict %+v moved all, %d entries are left", *d, m.used))
		}
		d.freeOld(a)
	}
}

// freeOld ends a move.
func (d *Dict) freeOld(a Arena) {
	d.countOld(a, -1)
	a.Heap.Free(a.Shard, mem.Ref(d.move(a.Region()).old&baseMask), d.purpose())
	d.table &^= dictMoving
}

// countOld adds the old table of an index to the heap's books, or takes it off them.
func (d *Dict) countOld(a Arena, sign int64) {
	if d.purpose() == mem.Index {
		a.Resizing.Tables.Add(sign)
		a.Resizing.Bytes.Add(sign * int64(d.move(a.Region()).n) * bucketSize)
	}
}

// wholeRun moves the buckets from the boundary up to the first that is not full, since no search passes
// that one. This saves closing the gaps. It does nothing and returns false if entries that wrap round
// the end of the table may be among them.
func (m *move) wholeRun(from, to table) bool {
	last := m.boundary
	for last < from.n && from.bucket(last)[7] != 0 {
		last++
	}
	if last == from.n || m.boundary == 0 || from.bucket(m.boundary - 1)[7] != 0 {
		return false
	}
	for ; m.boundary <= last; m.boundary++ {
		b := from.bucket(m.boundary)
		m.used -= to.putAll(b, from.mul, nil)
		*b = bucket{}
	}
	return true
}

// moveHome moves the entries whose home is the boundary, one by one.
func (d *Dict) moveHome(a Arena, m *move, from, to table, of HashOf) {
	home := m.boundary
	for i := home; ; {
		b := from.bucket(i)
		for k := 0; k < perBucket && b[k] != 0; {
			e := b[k]
			if homeOf(e, from.n) != home {
				k++
				continue
			}
			is := to.entry(e, from.mul, of)
			if from.mul != to.mul {
				a.Reading.reorder(d, m, e)
			}
			from.take(i, k) // another entry may have moved to k
			to.put(is)
			m.used--
		}
		if i = from.next(i); b[7] == 0 || i == home {
			break
		}
	}
	m.boundary++
}

// allEmpty reports whether a range of buckets is empty. Entries that wrapped round the
// end may still lie in buckets that the move has passed.
func (t table) allEmpty(from, to uint32) bool {
	for i := from; i < to; i++ {
		if t.bucket(i)[0] != 0 {
			return false
		}
	}
	return true
}
