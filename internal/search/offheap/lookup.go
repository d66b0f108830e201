package offheap

import "github.com/skeindb/skein/internal/data/mem"

// A Lookup finds the numbers of a Slab's entries by a hash. It consists of many tables with linear
// probing, so that resizing one is a short pause.
type Lookup struct{ tables [256]table }

type table struct {
	ref     mem.Ref
	n, size uint32
}

type bucket struct{ hash, id uint32 }

func (l *Lookup) table(hash uint64) *table { return &l.tables[hash>>56] }
func (t *table) buckets(a *Arena) []bucket { return view[bucket](a, t.ref, int(t.size)) }

func (t *table) home(hash uint32) uint32 { return uint32(uint64(hash) * uint64(t.size) >> 32) }

func (t *table) after(i uint32) uint32 {
	if i+1 == t.size {
		return 0
	}
	return i + 1
}

// Find returns the number with this hash that is accepts, or 0.
func (l *Lookup) Find(a *Arena, hash uint64, is func(id uint32) bool) uint32 {
	t := l.table(hash)
	if t.n == 0 {
		return 0
	}
	all := t.buckets(a)
	for i := t.home(uint32(hash)); all[i].id != 0; i = t.after(i) {
		if all[i].hash == uint32(hash) && is(all[i].id) {
			return all[i].id
		}
	}
	return 0
}

// Add adds a number.
func (l *Lookup) Add(a *Arena, hash uint64, id uint32) {
	t := l.table(hash)
	if t.n++; t.n > t.size/6*5 {
		t.resize(a, t.size+t.size/4+6)
	}
	t.place(t.buckets(a), bucket{uint32(hash), id})
}

func (t *table) place(all []bucket, b bucket) {
	i := t.home(b.hash)
	for all[i].id != 0 {
		i = t.after(i)
	}
	all[i] = b
}

func (t *table) resize(a *Arena, size uint32) {
	old := *t
	t.ref, t.size = a.Alloc(int(size)*sizeOf[bucket]()), size
	all := t.buckets(a)
	clear(all)
	for _, b := range old.buckets(a) {
		if b.id != 0 {
			t.place(all, b)
		}
	}
	a.Free(old.ref)
}

// Remove removes a number that was added with this hash.
func (l *Lookup) Remove(a *Arena, hash uint64, id uint32) {
	t := l.table(hash)
	all := t.buckets(a)
	hole := t.home(uint32(hash))
	for ; all[hole].id != id; hole = t.after(hole) {
		if all[hole].id == 0 {
			panic("offheap: removing a number that is not in the table")
		}
	}
	for i := t.after(hole); all[i].id != 0; i = t.after(i) {
		if i-t.home(all[i].hash) >= i-hole { // its probe passes the hole; the differences may wrap around
			all[hole], hole = all[i], i
		}
	}
	all[hole] = bucket{}
	if t.n--; t.n < t.size/8 {
		t.resize(a, t.size/2)
	}
}

// Free empties the table.
func (l *Lookup) Free(a *Arena) {
	for i := range l.tables {
		a.Free(l.tables[i].ref)
	}
	*l = Lookup{}
}
