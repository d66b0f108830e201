package offheap

import "github.com/skeindb/skein/internal/data/mem"

// A Lookup finds the numbers of a Slab's entries by a hash. It consists of many tables with linear
// probing, so that resizing one is a short pause.
type Lookup struct{ tables [256]table }

type table struct {
	ref     mem.Ref
	n, size uint32 // size is 0 or a power of 2
}

type bucket struct{ hash, id uint32 }

func (l *Lookup) table(hash uint64) *table { return &l.tables[hash>>56] }
func (t *table) buckets(a *Arena) []bucket { return view[bucket](a, t.ref, int(t.size)) }

// Find returns the number with this hash that is accepts, or 0.
func (l *Lookup) Find(a *Arena, hash uint64, is func(id uint32) bool) uint32 {
	t := l.table(hash)
	if t.n == 0 {
		return 0
	}
	all, mask := t.buckets(a), t.size-1
	for i := uint32(hash) & mask; all[i].id != 0; i = (i + 1) & mask {
		if all[i].hash == uint32(hash) && is(all[i].id) {
			return all[i].id
		}
	}
	return 0
}

// Add adds a number.
func (l *Lookup) Add(a *Arena, hash uint64, id uint32) {
	t := l.table(hash)
	if t.n++; t.n > t.size/4*3 {
		t.resize(a, max(4, 2*t.size))
	}
	place(t.buckets(a), bucket{uint32(hash), id})
}

func place(all []bucket, b bucket) {
	mask := uint32(len(all) - 1)
	i := b.hash & mask
	for all[i].id != 0 {
		i = (i + 1) & mask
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
			place(all, b)
		}
	}
	a.Free(old.ref)
}

// Remove removes a number that was added with this hash.
func (l *Lookup) Remove(a *Arena, hash uint64, id uint32) {
	t := l.table(hash)
	all, mask := t.buckets(a), t.size-1
	hole := uint32(hash) & mask
	for ; all[hole].id != id; hole = (hole + 1) & mask {
		if all[hole].id == 0 {
			panic("offheap: removing a number that is not in the table")
		}
	}
	for i := (hole + 1) & mask; all[i].id != 0; i = (i + 1) & mask {
		if (i-all[i].hash)&mask >= (i-hole)&mask { // its probe passes the hole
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
