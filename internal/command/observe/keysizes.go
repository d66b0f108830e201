package observe

import (
	"fmt"
	"math/bits"
	"strconv"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/data/store"
)

// keySizes adds the rows of INFO keysizes: for each database and type, how many values have 0, 1,
// 2 to 3, 4 to 7 and so on bytes or elements, as in "db0_distrib_sets_items:1=5,4=2".
// Nothing is counted beforehand, so it looks at every key. It locks one slot at a time, unless
// the caller holds the global lock. If it gives up waiting for a slot (store.Store.LockUnless),
// it adds no rows rather than wrong counts.
func keySizes(s *stats.Set, st *store.Store, giveUp func() bool) {
	before := len(s.Fields)
	for i := range st.DBs() {
		if st.DB(i).Empty() {
			continue
		}
		var counts [store.MaxTypes][65]int
		for cursor, ok := uint64(0), true; ; {
			cursor, ok = st.DB(i).ScanUnless(cursor, 1000, s.GlobalLock, giveUp, func(o *store.Obj) {
				counts[o.Type()][bits.Len(uint(o.Len()))]++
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
			if t.SizeLabel == "" {
				continue
			}
			var columns []stats.Column
			for n, count := range counts[t.ID] {
				if count > 0 {
					columns = append(columns, stats.Col(sizeLabel(n), stats.Int(count)))
				}
			}
			if len(columns) > 0 {
				s.Row(fmt.Sprintf("db%d_distrib_", i), t.SizeLabel, columns...)
			}
		}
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
