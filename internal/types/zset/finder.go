package zset

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/set"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

// finder looks for many members in one sorted set or set, which exists and does not change
// meanwhile.
type finder struct {
	o     *store.Obj
	index ds.LPIndex // if o is a small sorted set
	set   set.Finder // if o is a set
}

// zfinders returns a finder for each source, all of which exist, for about n searches.
// freeFinders must be called after use.
func zfinders(room *[4]finder, sources []zsource, n int) []finder {
	finders := room[:0]
	for i := range sources {
		f := finder{o: &sources[i].o}
		if f.o.Type() == set.TypeID {
			f.set = set.NewFinder(f.o, n, nil)
		} else if f.o.Layout() == listpack {
			f.index = ds.IndexLP(f.o.Arena(), f.o.Bytes(), 1, n)
		}
		finders = append(finders, f)
	}
	return finders
}

func freeFinders(finders []finder) {
	for i := range finders {
		finders[i].index.Free()
		finders[i].set.Free()
	}
}

func anyHas(finders []finder, e ds.Elem) bool {
	for i := range finders {
		if _, ok := finders[i].score(e); ok {
			return true
		}
	}
	return false
}

// score returns the score of a member, which in a set is 1.
func (f *finder) score(e ds.Elem) (score float64, ok bool) {
	switch f.o.Layout() {
	case listpack:
		off := f.index.Find(e)
		if off < 0 {
			return 0, false
		}
		p := ds.LP(f.o.Bytes())
		return zpack.Score(p, p.After(off)), true
	case skiplist:
		var text [20]byte
		return zsetTree(f.o).Score(e.Text(text[:]))
	}
	return 1, f.set.Has(e)
}
