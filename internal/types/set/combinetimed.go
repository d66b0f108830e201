package set

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// Operations on sets of which at least one has members that expire. Among the sources in which a member has a time,
// a union takes the latest and an intersection the earliest.

func anyTimed(sets []store.Obj) bool {
	for i := range sets {
		if isTimed(&sets[i]) {
			return true
		}
	}
	return false
}

// visitTimed is visit for such sets. A union needs memory for its result.
func (op setOperation) visitTimed(c *command.Ctx, sets []store.Obj, yield func(e ds.Elem, at int64) bool) {
	if op == unionOp {
		var header [ds.TTLTableHeader]byte
		all := op.gatherTimed(c, sets, header[:])
		defer all.Free()
		all.Each(func(m, _ []byte, at int64) bool { return yield(ds.Elem{Str: m}, at) })
		return
	}

	if op == interOp {
		slices.SortFunc(sets, func(a, b store.Obj) int { return cmp.Compare(setLen(&a), setLen(&b)) })
	}
	if !sets[0].Exists() {
		return
	}
	var text [20]byte
	eachTimed(c, &sets[0], func(e ds.Elem, at int64) bool {
		m := e.Text(text[:])
		for i := 1; i < len(sets); i++ {
			other, there := memberTime(c, &sets[i], m)
			if there != (op == interOp) {
				return true
			}
			if there && other != 0 {
				at = min(cmp.Or(at, other), other)
			}
		}
		return yield(e, at)
	})
}

// gatherTimed returns the result in a new table, which the caller frees.
func (op setOperation) gatherTimed(c *command.Ctx, sets []store.Obj, header []byte) ds.TTLTable {
	some := slices.IndexFunc(sets, func(o store.Obj) bool { return o.Exists() })
	all := ds.InitTTLTable(sets[some].Arena(), header)
	var text [20]byte
	add := func(e ds.Elem, at int64) bool {
		m := e.Text(text[:])
		if _, was, there := all.Get(m); !there || at > was {
			all.Set(m, nil, at)
		}
		return true
	}

	if op != unionOp {
		op.visitTimed(c, sets, add)
		return all
	}
	for i := range sets {
		if sets[i].Exists() {
			eachTimed(c, &sets[i], add)
		}
	}
	return all
}

// storeTimed stores the result in the key in argument 1, and replies.
func (op setOperation) storeTimed(c *command.Ctx, sets []store.Obj) {
	header := make([]byte, ds.TTLTableHeader)
	all := op.gatherTimed(c, sets, header)
	var r setResult
	for m := range all.Table.Each {
		r.count(ds.Elem{Str: m}, m)
	}
	if all.Expiring() == 0 {
		r.header, r.table = header[:ds.TableHeader], all.Table
		r.store(c, 1)
		return
	}

	o := c.Obj(0)
	c.FindWrite(1, o)
	if l := c.Limits(); r.n > l.SetEntries || r.longest > l.SetValue {
		replace(c, 1, o, hashtableTTL, header) // and all that it owns
	} else {
		var b ds.SliceBuf
		ds.LPInit(&b)
		all.Each(func(m, _ []byte, at int64) bool {
			ttlpack.Append(&b, m, nil, at)
			return true
		})
		all.Free()
		ttlpack.Sort(b.B)
		replace(c, 1, o, listpackTTL, b.B)
	}
	o.NoteFieldTime()
	c.CountTTL(1)
	c.Changed(1, c.Spec.Name)
	c.Int(int64(r.n))
}
