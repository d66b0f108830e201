package ds

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

// Dict maps 64-bit hashes to refs: the index of a slot's keys, and within Table
// that of a collection's fields. It knows nothing of what the refs point to; the
// caller compares keys. The zero Dict is empty and counted as mem.Index.
//
// A table is n buckets of one cache line, eight entries each:
//
//	entry u64   | place24 | flag | ref/2 |    0 is no entry
//	            63        40     39      0
//
// An entry's place is its hash times a number that the table derives from its seed;
// place24 is the top 24 bits of that. n may be any number. The home bucket is place24*n
// >> 24, so a table is in the order of places up to collisions, whatever n is: a scan,
// which goes by place, keeps its position when the table grows or shrinks, and an entry
// can move to a table with the same seed without a look at its key. If its home is full,
// an entry goes to the next bucket with room, past the end from the start again.
//
// If all tables had the same order, filling one in the order in which another is read
// would crowd one part of it after the other: hence the seeds. A place in one table tells
// nothing about the low 23 bits of the hash, and so nothing about the place in a table
// whose seed differs by an odd number.
//
// Invariants:
//  1. The entries of a bucket fill it from the front.
//  2. All buckets from an entry's home to the one it is in, exclusively, are full. So a
//     search ends at the first bucket that is not full, and removing an entry from a full
//     bucket moves a later one in; there are no tombstones.
//  3. At least one bucket is not full.
//
// Up to smallTable buckets, a resize moves everything at once. Beyond that, the new table
// has one more line, the move, and each Insert and Remove moves a few home buckets, in
// order, from the old table to the new:
//
//	move   | old table u64 | old buckets u32 | boundary u32 | entries in old u64 |
//	       0               8                 12             16                   24
//
// Entries whose home in the old table is below boundary are in the new one, all
// others in the old one; each table keeps the invariants by itself.
//
// Deletions in the order of a scan leave the entries of the last places, as dense as they
// were. Such a table gets another seed when it shrinks, or when new entries crowd those
// places (dictresize.go).
//
// The caller holds the slot's lock for all methods but Bucket.
type Dict struct {
	table uint64 // | seed 23 bits | ref of the table, a multiple of 64 | flags 6 bits |
	n     uint32 // buckets
	used  uint32 // entries, in both tables
}

// DictSize is the number of bytes Store writes.
const DictSize = 16

const (
	dictMoving = 1 // there is an old table
	dictNodes  = 2 // counted as mem.Nodes, not mem.Index

	refSpan  = 1 << 41 // no ref is this high
	baseMask = refSpan - 64

	bucketSize = 64
	perBucket  = 8
	hashBits   = 24 // bits of its place that an entry holds
	hashShift  = 64 - hashBits
	flagBit    = 1 << 39
	refMask    = flagBit - 1
)

type bucket = [perBucket]uint64

// NewDict returns an empty Dict whose tables are counted under p, which is
// mem.Index or mem.Nodes.
func NewDict(p mem.Purpose) Dict {
	if p == mem.Nodes {
		return Dict{table: dictNodes}
	}
	return Dict{}
}

// LoadDict reads what Store wrote.
func LoadDict(b []byte) Dict {
	return Dict{
		table: binary.LittleEndian.Uint64(b),
		n:     binary.LittleEndian.Uint32(b[8:]),
		used:  binary.LittleEndian.Uint32(b[12:]),
	}
}

// Store writes d into the first DictSize bytes of b.
func (d *Dict) Store(b []byte) {
	_ = b[DictSize-1]
	binary.LittleEndian.PutUint64(b, d.table)
	binary.LittleEndian.PutUint32(b[8:], d.n)
	binary.LittleEndian.PutUint32(b[12:], d.used)
}

// Len returns the number of entries.
func (d *Dict) Len() int { return int(d.used) }

// Capacity returns how many entries the table has room for. During a resize it is that of the new table.
func (d *Dict) Capacity() int { return int(d.n) * perBucket }

func (d *Dict) purpose() mem.Purpose {
	if d.table&dictNodes != 0 {
		return mem.Nodes
	}
	return mem.Index
}

// table is a view of one table: base is the offset of its first bucket, and a hash times
// mul is a place.
type table struct {
	h    *mem.Heap
	base uint64
	mul  uint64
	n    uint32
}

// tableOf returns the view of a table of n buckets; t is its word in Dict.
func tableOf(h *mem.Heap, t uint64, n uint32) table {
	return table{h, t & baseMask, mulOf(t), n}
}

// mulOf returns the odd number that the hashes of a table are multiplied by.
func mulOf(t uint64) uint64 { return t | (refSpan - 1) }

func (t table) home(hash uint64) uint32 { return homeOf(hash*t.mul, t.n) }

func (t table) bucket(i uint32) *bucket {
	off := t.base + uint64(i)*bucketSize
	return (*bucket)(unsafe.Pointer(&t.h.Region()[off : off+bucketSize][0]))
}

func (t table) next(i uint32) uint32 {
	if i++; i == t.n {
		return 0
	}
	return i
}

// homeOf returns the home bucket, among n, of an entry or place.
func homeOf(e uint64, n uint32) uint32 { return uint32(e >> hashShift * uint64(n) >> hashBits) }

// firstPlace returns the lowest place24 whose home, among n, is b or higher.
func firstPlace(b, n uint32) uint64 { return (uint64(b)<<hashBits + uint64(n) - 1) / uint64(n) }

func (d *Dict) main(h *mem.Heap) table {
	return tableOf(h, d.table, d.n)
}

// move is the state of an incremental resize, in the line after the new table.
type move struct {
	old      uint64
	n        uint32
	boundary uint32
	used     uint64
}

func (d *Dict) move(region []byte) *move {
	off := d.table&baseMask + uint64(d.n)*bucketSize
	return (*move)(unsafe.Pointer(&region[off : off+bucketSize][0]))
}

// of returns the table that holds the entries of hash, if there are any.
func (d *Dict) of(h *mem.Heap, hash uint64) (t table, old bool) {
	if d.table&dictMoving != 0 {
		m := d.move(h.Region())
		if t = tableOf(h, m.old, m.n); t.home(hash) >= m.boundary {
			return t, true
		}
	}
	return d.main(h), false
}

// Probe walks the entries that have the place24 of one hash. On average one in two
// million entries that it returns belongs to another key, so the caller must compare
// keys. It is valid until the next change of the Dict.
type Probe struct {
	b     *bucket // the bucket being looked at
	e     uint64
	hits  uint8  // a bit for each entry of b that matches and was not returned
	n     uint32 // buckets of the table
	i     uint32 // buckets passed from home to b
	h     *mem.Heap
	base  uint64
	place uint64
}

// Probe starts a walk: for d.Probe(h, hash, &p); p.Next(); { ... p.Ref() ... }
func (d *Dict) Probe(h *mem.Heap, hash uint64, p *Probe) {
	if d.n == 0 {
		p.b, p.hits = &noBucket, 0
		return
	}
	t := d.main(h)
	if d.table&dictMoving != 0 {
		t, _ = d.of(h, hash)
	}
	place := hash * t.mul
	b := t.bucket(homeOf(place, t.n))
	p.b, p.n, p.i, p.h, p.base, p.place = b, t.n, 0, h, t.base, place
	p.hits = matches(b, place)
}

// noBucket stands in for the table of an empty Dict. Nothing writes to it.
var noBucket bucket

// Next moves to the next candidate.
func (p *Probe) Next() bool {
	if p.hits == 0 && (p.b[7] == 0 || !p.further()) {
		return false
	}
	p.e = p.b[bits.TrailingZeros8(p.hits)&7]
	p.hits &= p.hits - 1
	return true
}

// further moves on past full buckets to one with a match, or returns false at the end.
func (p *Probe) further() bool {
	t := table{h: p.h, base: p.base, n: p.n}
	at := homeOf(p.place, t.n)
	for p.b[7] != 0 {
		if p.i++; p.i == t.n {
			p.b = &noBucket
			return false
		}
		j := at + p.i
		if j >= t.n {
			j -= t.n
		}
		p.b = t.bucket(j)
		if p.hits = matches(p.b, p.place); p.hits != 0 {
			return true
		}
	}
	return false
}

// plainMatches returns a bit for each entry of b with place's place24. It compares all eight
// without a branch: a loop that stops at the match would cost a mispredicted branch on
// nearly every call.
func plainMatches(b *bucket, place uint64) uint8 {
	tag := place >> hashShift << hashShift
	return match(b[0], tag) | match(b[1], tag)<<1 | match(b[2], tag)<<2 | match(b[3], tag)<<3 |
		match(b[4], tag)<<4 | match(b[5], tag)<<5 | match(b[6], tag)<<6 | match(b[7], tag)<<7
}

// match returns 1 if e is an entry with tag's place24, else 0.
func match(e, tag uint64) (bit uint8) {
	// e^tag is below 1<<40 when the places agree. It is then 0 only if e is 0, since no
	// entry has a ref of 0.
	if e^tag-1 < 1<<hashShift-1 {
		bit = 1
	}
	return bit
}

// Ref returns the candidate's ref.
func (p *Probe) Ref() mem.Ref { return refOf(p.e) }

// Flag returns the candidate's flag.
func (p *Probe) Flag() bool { return p.e&flagBit != 0 }

func refOf(e uint64) mem.Ref { return mem.Ref(e & refMask << 1) }

func makeEntry(place uint64, ref mem.Ref, flag bool) uint64 {
	e := place>>hashShift<<hashShift | uint64(ref)>>1
	if flag {
		e |= flagBit
	}
	return e
}

// HashOf returns the hash of what a ref points to. It is called for entries that move to
// a table with another seed.
type HashOf func(region []byte, ref mem.Ref) uint64

// Insert adds an entry for ref, which must not be there yet.
func (d *Dict) Insert(a Arena, hash uint64, ref mem.Ref, flag bool, of HashOf) {
	d.step(a, of)
	if d.used >= roomOf(d.n) {
		d.resize(a, grown(d.n), nil)
	}
	t, old := d.of(a.Heap, hash)
	if old {
		d.move(a.Region()).used++
	}
	passed := t.putHome(makeEntry(hash*t.mul, ref, flag))
	d.used++
	if passed > fewBuckets && d.table&dictMoving == 0 {
		d.maySpread(a, passed, of)
	}
}

// grown returns the buckets of the table that follows one of n. Small tables stay in the
// cache while they are copied, so they grow in small steps and waste little.
func grown(n uint32) uint32 {
	const small = 256
	if n < small {
		return n + (n+7)/8
	}
	return n + n/4
}

// roomOf returns how many entries n buckets take before the table grows: 92 % of the
// places.
func roomOf(n uint32) uint32 {
	return uint32(min(uint64(n)*59/8, 1<<32-1))
}

// Replace replaces the ref old, whose record has moved, by new. The flag stays.
func (d *Dict) Replace(a Arena, hash uint64, old, new mem.Ref) {
	e := d.entry(a, hash, old)
	*e = *e&^refMask | uint64(new)>>1
}

// SetFlag sets or clears ref's flag.
func (d *Dict) SetFlag(a Arena, hash uint64, ref mem.Ref, on bool) {
	e := d.entry(a, hash, ref)
	if *e &^= flagBit; on {
		*e |= flagBit
	}
}

// entry returns the place of an entry that must be there.
func (d *Dict) entry(a Arena, hash uint64, ref mem.Ref) *uint64 {
	t, _ := d.of(a.Heap, hash)
	i, k := t.find(hash, ref)
	return &t.bucket(i)[k]
}

// Remove removes an entry. The entry must be there, and so must what it points to.
// Removing the last entry frees the table too.
func (d *Dict) Remove(a Arena, hash uint64, ref mem.Ref, of HashOf) {
	d.step(a, of)
	t, old := d.of(a.Heap, hash)
	i, k := t.find(hash, ref)
	t.take(i, k)
	d.used--
	if old {
		d.move(a.Region()).used--
	}
	if d.used == 0 {
		d.Free(a)
	} else if d.table&dictMoving == 0 {
		d.mayShrink(a, of)
	}
}

// putHome is put, but if the home of e is full, another entry goes further instead. What is added to a table
// that is nearly full would else end several lines away, and what is new is looked up most.
func (t table) putHome(e uint64) (passed uint32) {
	if b := t.bucket(homeOf(e, t.n)); b[7] != 0 {
		k := e >> hashShift % perBucket
		e, b[k] = b[k], e
	}
	return t.put(e)
}

// put adds an entry to a table with room, and returns how many full buckets it passed.
func (t table) put(e uint64) (passed uint32) {
	for i := homeOf(e, t.n); ; i = t.next(i) {
		b := t.bucket(i)
		if b[7] != 0 {
			passed++
			continue
		}
		k := 4 * taken(b[3])
		k += 2 * taken(b[k+1])
		k += taken(b[k])
		b[k] = e
		return passed
	}
}

// taken returns 1 for an entry and 0 for none, without a branch, which could not be predicted.
func taken(e uint64) uint64 { return (e | -e) >> 63 }

// find returns the bucket and the position of an entry that must be there.
func (t table) find(hash uint64, ref mem.Ref) (i uint32, k int) {
	want := makeEntry(hash*t.mul, ref, false)
	if t.n > 0 {
		i = t.home(hash)
		for range t.n {
			b := t.bucket(i)
			for k, e := range b {
				if e&^flagBit == want {
					return i, k
				}
			}
			if b[7] == 0 {
				break
			}
			i = t.next(i)
		}
	}
	panic(fmt.Sprintf("ds: dict of %d buckets has no entry %#x for hash %#x", t.n, uint64(ref), hash))
}

// take removes the entry at k of bucket i and restores the invariants. If the bucket was
// full, the next entry whose search passes it moves in, which may leave a hole in a full
// bucket there, and so on. O(1) on average.
func (t table) take(i uint32, k int) {
	for {
		b := t.bucket(i)
		last := 7
		for b[last] == 0 {
			last--
		}
		b[k], b[last] = b[last], 0
		if last < 7 {
			return
		}
		j, from := t.drawable(i)
		if from < 0 {
			return
		}
		b[7] = t.bucket(j)[from]
		i, k = j, from
	}
}

// drawable finds the first entry after bucket i whose search passes i, or -1.
func (t table) drawable(i uint32) (j uint32, k int) {
	for j = t.next(i); j != i; j = t.next(j) {
		b := t.bucket(j)
		for k, e := range b {
			if e == 0 {
				return 0, -1
			}
			if t.distance(homeOf(e, t.n), j) >= t.distance(i, j) {
				return j, k
			}
		}
	}
	return 0, -1
}

// distance returns the number of steps from bucket i forward to bucket j.
func (t table) distance(i, j uint32) uint32 {
	if j >= i {
		return j - i
	}
	return j + (t.n - i)
}

// Free frees the tables, not what the refs point to, and leaves d empty.
func (d *Dict) Free(a Arena) {
	if d.table&dictMoving != 0 {
		d.freeOld(a)
	}
	if d.n > 0 {
		a.Heap.Free(a.Shard, mem.Ref(d.table&baseMask), d.purpose())
	}
	*d = Dict{table: d.table & dictNodes}
}

// mix is the step of splitmix64 (Steele, Lea, Flood, OOPSLA 2014).
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Bucket returns the offset in region of hash's home bucket, a cache line to be read
// ahead, and the hash's place there. It may be called without the slot's lock while d and
// its tables change. The answer is then nonsense, but the line is always within the
// region.
func (d *Dict) Bucket(region []byte, hash uint64) (off, place uint64, ok bool) {
	t, n := d.table, d.n
	size := uint64(len(region))
	if n == 0 || t&baseMask >= size {
		return 0, 0, false
	}
	if t&dictMoving != 0 {
		line := t&baseMask + uint64(n)*bucketSize
		if line+bucketSize > size {
			return 0, 0, false
		}
		m := *(*move)(unsafe.Pointer(&region[line]))
		if m.old&baseMask < size && homeOf(hash*mulOf(m.old), m.n) >= m.boundary {
			t, n = m.old, m.n
		}
	}
	place = hash * mulOf(t)
	off = t&baseMask + uint64(homeOf(place, n))*bucketSize
	return off, place, off+bucketSize <= size
}

// Peek looks at a line that Bucket has returned, likewise without a lock. It returns what the first
// entry with that place points to, which may be nonsense, or 0. more says that the search would go
// on in the next line.
func Peek(region []byte, off, place uint64) (ref uint64, more bool) {
	b := (*bucket)(unsafe.Pointer(&region[off : off+bucketSize][0]))
	hits := matches(b, place)
	if hits == 0 {
		return 0, b[7] != 0
	}
	return uint64(refOf(b[bits.TrailingZeros8(hits)&7])), false
}

// MemUsed returns the bytes of the tables.
func (d *Dict) MemUsed(h *mem.Heap) int {
	if d.n == 0 {
		return 0
	}
	n := h.Size(mem.Ref(d.table & baseMask))
	if d.table&dictMoving != 0 {
		n += h.Size(mem.Ref(d.move(h.Region()).old & baseMask))
	}
	return n
}

// Check verifies the invariants. O(buckets).
func (d *Dict) Check(h *mem.Heap) error {
	if d.n == 0 {
		if d.used != 0 || d.table&^dictNodes != 0 {
			return fmt.Errorf("ds: empty dict %+v", *d)
		}
		return nil
	}
	t := d.main(h)
	lines := uint64(d.n)
	var old uint64
	if d.table&dictMoving != 0 {
		m := d.move(h.Region())
		from := tableOf(h, m.old, m.n)
		if m.boundary >= m.n {
			return fmt.Errorf("ds: dict %+v: moving past the end: %+v", *d, *m)
		}
		if err := from.check(h, m.used, func(e uint64) bool { return homeOf(e, m.n) >= m.boundary }); err != nil {
			return fmt.Errorf("old table: %w", err)
		}
		moved := func(e uint64) bool { return from.mul != t.mul || homeOf(e, m.n) < m.boundary }
		if err := t.check(h, uint64(d.used)-m.used, moved); err != nil {
			return fmt.Errorf("new table: %w", err)
		}
		old = m.used
		lines++
	} else if err := t.check(h, uint64(d.used), func(uint64) bool { return true }); err != nil {
		return err
	}
	if size := h.Size(mem.Ref(t.base)); uint64(size) < lines*bucketSize || old > uint64(d.used) {
		return fmt.Errorf("ds: dict %+v in %d bytes, %d entries in the old table", *d, size, old)
	}
	return nil
}

func (t table) check(h *mem.Heap, want uint64, belongs func(e uint64) bool) error {
	if t.base%bucketSize != 0 || h.Size(mem.Ref(t.base)) < int(t.n)*bucketSize {
		return fmt.Errorf("ds: table of %d buckets at %#x", t.n, t.base)
	}
	// run is the number of full buckets just before i, past the start from the end again.
	var run uint32
	for run < t.n && t.bucket(t.n - 1 - run)[7] != 0 {
		run++
	}
	if run == t.n {
		return fmt.Errorf("ds: table of %d buckets is full", t.n)
	}
	var n uint64
	for i := range t.n {
		b := t.bucket(i)
		for k, e := range b {
			if e == 0 {
				continue
			}
			n++
			switch {
			case k > 0 && b[k-1] == 0:
				return fmt.Errorf("ds: bucket %d of %d has a hole before %d: %x", i, t.n, k, *b)
			case t.distance(homeOf(e, t.n), i) > run:
				return fmt.Errorf("ds: entry %#x of bucket %d of %d, home %d, cannot be found", e, i, t.n, homeOf(e, t.n))
			case !belongs(e):
				return fmt.Errorf("ds: entry %#x is in the wrong table", e)
			case e&refMask == 0:
				return fmt.Errorf("ds: entry %#x has no ref", e)
			}
		}
		if run++; b[7] == 0 {
			run = 0
		}
	}
	if n != want {
		return fmt.Errorf("ds: table of %d buckets has %d entries, books say %d", t.n, n, want)
	}
	return nil
}
