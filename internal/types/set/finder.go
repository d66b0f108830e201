package set

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// Finder looks for many members in one set, which exists, has no members that expire, and
// does not change meanwhile.
type Finder struct {
	o     *store.Obj
	ints  ds.Intset // if o is an intset and the members come in ascending order
	at    int       // in ints: none before this place is asked for again
	index ds.LPIndex
}

// setFinders has room for the finders of an operation on a few sets.
type setFinders [4]Finder

// of returns finders for sets, all of which exist, and about n members of by. freeFinders
// must be called after use.
func (room *setFinders) of(sets []store.Obj, n int, by *store.Obj) []Finder {
	finders := room[:0]
	for i := range sets {
		finders = append(finders, NewFinder(&sets[i], n, by))
	}
	return finders
}

// NewFinder returns a finder for about n members of by, or of any sets if by is nil. Free must
// be called after use.
func NewFinder(o *store.Obj, n int, by *store.Obj) Finder {
	f := Finder{o: o}
	if o.Layout() == listpack {
		f.index = ds.IndexLP(o.Arena(), o.Bytes(), 0, n)
	}
	if by != nil {
		f.restart(by)
	}
	return f
}

// restart must be called before the members of by are looked for, in their order.
func (f *Finder) restart(by *store.Obj) {
	f.ints, f.at = nil, 0
	if f.o.Layout() == intset && by.Layout() == intset {
		f.ints = f.o.Bytes()
	}
}

func freeFinders(finders []Finder) {
	for i := range finders {
		finders[i].Free()
	}
}

func anyHas(finders []Finder, e ds.Elem) bool {
	for i := range finders {
		if finders[i].Has(e) {
			return true
		}
	}
	return false
}

// Has reports whether e is a member.
func (f *Finder) Has(e ds.Elem) (ok bool) {
	if f.ints != nil {
		f.at, ok = f.ints.FindFrom(f.at, e.Int)
		return ok
	}
	switch f.o.Layout() {
	case intset:
		n, ok := e.AsInt()
		return ok && ds.Intset(f.o.Bytes()).Contains(n)
	case listpack:
		return f.index.Find(e) >= 0
	}
	var text [20]byte
	return setTable(f.o).Has(e.Text(text[:]))
}

// Free releases the finder's memory.
func (f *Finder) Free() { f.index.Free() }
