package collection

import (
	"fmt"
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// Values above these sizes are read in pieces (store.Layout.Big). Encoding the largest value
// below them takes about a tenth of a millisecond.
const (
	BigElements = 512
	bigBytes    = 64 << 10
)

// Listpack has the methods that all layouts share whose inline value is a listpack.
type Listpack struct{ store.Inline }

// Debug implements store.DebugLayout.
func (Listpack) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	return DebugListpack(subcommand, o.Bytes())
}

// DebugListpack is Listpack.Debug for any listpack.
func DebugListpack(subcommand string, lp ds.LP) string {
	if subcommand != "listpack" {
		return ""
	}
	return fmt.Sprintf("{total bytes %d} {num entries %d}", len(lp), lp.Count())
}

// Table has the methods that all layouts share whose inline value begins with a ds.Table.
type Table struct{}

// Len implements store.Layout, as do the next methods.
func (Table) Len(a ds.Arena, v []byte) int             { return ds.OpenTable(a, v).Len() }
func (Table) MemUsage(a ds.Arena, v []byte, _ int) int { return ds.OpenTable(a, v).MemUsed() }
func (Table) Free(a ds.Arena, v []byte)                { ds.OpenTable(a, v).Free() }

func (Table) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	old, t := ds.OpenTable(a, v), ds.InitTable(to, dst)
	t.Reserve(old.Len())
	old.Each(func(field, value []byte) bool {
		t.Put(field, value)
		return true
	})
}

func (Table) Big(a ds.Arena, v []byte) bool {
	t := ds.OpenTable(a, v)
	return t.Len() > BigElements || t.MemUsed() > bigBytes
}

// Debug implements store.DebugLayout. It suits every layout that starts with a ds.Dict.
func (Table) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	if subcommand != "htstats-key" {
		return ""
	}
	d := ds.LoadDict(o.Bytes())
	return fmt.Sprintf(TableStats, d.Capacity(), d.Len(), o.Impl().MemUsage(o.Arena(), o.Bytes(), math.MaxInt))
}

// TableStats is the format of the reply to DEBUG HTSTATS-KEY.
const TableStats = "Hash table 0 stats (main hash table):\n table size: %d\n number of elements: %d\n bytes: %d\n"

// BeginCount writes the number of elements with which the body of most big values begins.
func BeginCount(out store.PieceWriter, n int) { out.Extend(rdb.AppendLen(out.Buffer(), uint64(n)), 0) }

// Fits reports whether a listpack has room for one more pair, whatever the settings.
func Fits(lp ds.LP, e *rdb.Elem) bool {
	const overhead = 2 * 10 // of an element: encoding and backlen
	return ds.LPSafeToAdd(lp, len(e.Str)+len(e.Value)+overhead)
}

// Longest returns the length of the longest of every step'th element.
func Longest(lp ds.LP, step int) int {
	n, i := 0, 0
	for it := lp.Iter(); it.Next(); i++ {
		if i%step == 0 {
			e := it.Elem()
			n = max(n, e.Len())
		}
	}
	return n
}
