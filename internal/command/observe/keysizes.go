package observe

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/data/store"
)

// keySizes adds the rows of INFO keysizes: for each database and type, how many values have 0, 1,
// 2 to 3, 4 to 7 and so on bytes or elements, as in "db0_distrib_sets_items:1=5,4=2".
// With memory set, it also counts collections by their bytes of memory ("db0_distrib_sets_sizes").
// Nothing is counted beforehand, so it looks at every key. It locks one slot at a time, unless
// the caller holds the global lock. If it gives up waiting for a slot (store.Store.LockUnless),
// it adds no rows rather than wrong counts.
func keySizes(s *stats.Set, st *store.Store, memory bool, giveUp func() bool) {
	before := len(s.Fields)
	for i := range st.DBs() {
		if st.DB(i).Empty() {
			continue
		}
		var counts, sizes [store.MaxTypes][65]int
		for cursor, ok := uint64(0), true; ; {
			cursor, ok = st.DB(i).ScanUnless(cursor, 1000, s.GlobalLock, giveUp, func(o *store.Obj) {
				counts[o.Type()][bits.Len(uint(o.Len()))]++
				if memory {
					sizes[o.Type()][bits.Len(uint(o.SizeSampled(usageSamples)))]++
				}
			})
			if !ok {
				s.Fields = s.Fields[:before]
				return
			}
			if cursor == 0 {
				break
			}
		}
		for t := range st.Types.All {
			if t.SizeLabel != "" {
				histogramRow(s, i, t.SizeLabel, counts[t.ID][:])
			}
		}
		for t := range st.Types.All {
			if name, ok := strings.CutSuffix(t.SizeLabel, "_items"); ok {
				histogramRow(s, i, name+"_sizes", sizes[t.ID][:])
			}
		}
	}
}

// histogramRow adds one row, unless all counts are 0.
func histogramRow(s *stats.Set, db int, label string, counts []int) {
	var columns []stats.Column
	for n, count := range counts {
		if count > 0 {
			columns = append(columns, stats.Col(sizeLabel(n), stats.Int(count)))
		}
	}
	if len(columns) > 0 {
		s.Row(fmt.Sprintf("db%d_distrib_", db), label, columns...)
	}
}

// sizeLabel names the sizes of n bits by the smallest: 0, 1, 2, 4 ... 512, 1K, 2K ...
func sizeLabel(n int) string {
	if n == 0 {
		return "0"
	}
	label := strconv.Itoa(1 << ((n - 1) % 10))
	if unit := (n - 1) / 10; unit > 0 {
		label += "KMGTPE"[unit-1 : unit]
	}
	return label
}
