package index

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/search/offheap"
)

// Relocate offers the memory of the index to the defragmenter, as a value does (store.Layout). One goroutine may call it.
// The pages of the slabs stay where they are, and so do the records while a query has paused.
func (x *Index) Relocate(m *ds.Mover) (done bool) {
	x.change(func() {
		a := &x.arena
		done = x.relocateRecords(m) && x.byKey.Relocate(a, m) && x.terms.Relocate(m) && offheap.Relocate(a, &x.slots, m)
		for i := 0; done && i < len(x.fields); i++ {
			f := &x.fields[i]
			if f.vectors != nil {
				done = f.vectors.Graph.Relocate(f.vectors.Graph.Arena, m)
			} else {
				done = offheap.Relocate(a, &f.numbers, m)
			}
		}
	})
	return done
}

func (x *Index) relocateRecords(m *ds.Mover) (done bool) {
	return m.Each(int(x.docs.Last()), func(i int) {
		if len(x.paused) > 0 {
			m.Budget--
			return
		}
		d := x.docs.At(uint32(i + 1))
		d.record = x.arena.Move(m, d.record)
	})
}
