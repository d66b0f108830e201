package rdb

import (
	"bytes"
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/store"
)

// Whatever the order of the keys and the announced number, all are loaded into about the same memory,
// and without an allocation for each.
func TestLoadSizesIndexesAhead(t *testing.T) {
	const perSlot, keys = 10, 10 * store.Slots
	var tags [store.Slots]int
	for tag, found := 1, 0; found < store.Slots; tag++ {
		if slot := hashslot.Slot([]byte(strconv.Itoa(tag))); tags[slot] == 0 {
			tags[slot] = tag
			found++
		}
	}
	load := func(announced uint64, slotOf func(i int) int) (used int64) {
		f := AppendSizes(AppendSelectDB(AppendHeader(nil, 10), 0), announced, 0)
		for i := range keys {
			k := Key{Name: fmt.Appendf(nil, "{%d}%d", tags[slotOf(i)], i), IdleSec: NoIdle, Freq: NoFreq}
			f = AppendString(AppendKey(f, &k, TypeString, false), []byte("v"), false)
		}
		st := newStore(t)
		defer clearAll(st)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Load(NewReader(bytes.NewReader(ended(f))), st, &LoadOptions{Limits: store.DefaultLimits()})
		runtime.ReadMemStats(&after)
		if got, allocations := st.DB(0).Keys(), after.Mallocs-before.Mallocs; err != nil || got != keys || allocations > keys/4 {
			t.Fatalf("%d announced: %d of %d keys with %d allocations; %v", announced, got, keys, allocations, err)
		}
		return st.Heap.Used()
	}
	mixed := func(i int) int { return i % store.Slots }
	plain := load(0, mixed)
	for name, used := range map[string]int64{
		"at random":          load(keys, mixed),
		"by slot":            load(keys, func(i int) int { return i / (50 * perSlot) }),
		"with a wrong count": load(1000*keys, mixed),
	} {
		if used > plain+plain/10 {
			t.Errorf("%s: %d bytes, and %d without an announcement", name, used, plain)
		}
	}
}
