package offheap

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Move offers r, which may be 0, to the defragmenter, and returns where it is then.
func (a *Arena) Move(m *ds.Mover, r mem.Ref) mem.Ref {
	if r == 0 {
		m.Budget--
		return 0
	}
	return m.Move(ds.Arena{Heap: a.Heap}, r, mem.Other)
}

// Relocate offers the tables, as one part of m.
func (l *Lookup) Relocate(a *Arena, m *ds.Mover) (done bool) {
	return m.Each(len(l.tables), func(i int) { l.tables[i].ref = a.Move(m, l.tables[i].ref) })
}

// Arrays returns how many allocations the set has at most.
func (s *Sorted[T]) Arrays() int {
	if s.split {
		return 1 + int(s.root.n)
	}
	return 1
}

// Relocate offers the arrays of a set, as one part of m.
func Relocate[T any](a *Arena, s *Sorted[T], m *ds.Mover) (done bool) {
	return m.Each(s.Arrays(), func(i int) { RelocateArray(a, s, i, m, func(*T) {}) })
}

// RelocateArray offers the array with a number below Arrays. visit gets its elements, which must keep their order.
func RelocateArray[T any](a *Arena, s *Sorted[T], i int, m *ds.Mover, visit func(*T)) {
	leaf := &s.root
	if i > 0 {
		leaf = &elements(a, directory(s))[i-1].array
	}
	leaf.ref = a.Move(m, leaf.ref)
	if s.split && i == 0 {
		return // the directory
	}

	all := elements(a, leaf)
	for j := range all {
		visit(&all[j])
	}
	if s.split {
		elements(a, directory(s))[i-1].last = all[len(all)-1]
	}
}
