package observe

import (
	"fmt"
	"math/bits"
	"strconv"

	"github.com/skeindb/skein/internal/data/store"
)

// keySizes returns the lines of INFO keysizes: for each database and type how many values
// have 0, 1, 2 to 3, 4 to 7 and so on bytes or elements, as "db0_distrib_sets_items:1=5,4=2".
// Nothing is counted beforehand, so it looks at every key. It locks one slot at a time,
// unless the caller holds the global lock (global). If it gives up waiting for a slot
// (store.Store.LockUnless), it returns no lines rather than wrong counts.
func keySizes(st *store.Store, global bool, giveUp func() bool) string {
	var out []byte
	for i := range st.DBs() {
		if st.DB(i).Empty() {
			continue
		}
		var counts [store.MaxTypes][65]int
		for cursor, ok := uint64(0), true; ; {
			cursor, ok = st.DB(i).ScanUnless(cursor, 1000, global, giveUp, func(o *store.Obj) {
				counts[o.Type()][bits.Len(uint(o.Len()))]++
			})
			if !ok {
				return ""
			}
			if cursor == 0 {
				break
			}
		}
		for t := range st.Types.All {
			if t.SizeLabel == "" {
				continue
			}
			before := fmt.Sprintf("db%d_distrib_%s:", i, t.SizeLabel)
			for n, count := range counts[t.ID] {
				if count > 0 {
					out = fmt.Appendf(out, "%s%s=%d", before, sizeLabel(n), count)
					before = ","
				}
			}
			if before == "," {
				out = append(out, '\r', '\n')
			}
		}
	}
	return string(out)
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
