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

// Whatever the order of the keys, the announced number and the share that has expired, all are loaded into
// about the same memory, and without an allocation for each.
func TestLoadWastesNoMemory(t *testing.T) {
	const perSlot, keys = 10, 10 * store.Slots
	var tags [store.Slots]int
	for tag, found := 1, 0; found < store.Slots; tag++ {
		if slot := hashslot.Slot([]byte(strconv.Itoa(tag))); tags[slot] == 0 {
			tags[slot] = tag
			found++
		}
	}
	load := func(announced uint64, expiredPerKey int, slotOf func(i int) int) (used int64) {
		f := AppendSizes(AppendSelectDB(AppendHeader(nil, 10), 0), announced, 0)
		for i := range keys {
			k := Key{Name: fmt.Appendf(nil, "{%d}%d", tags[slotOf(i)], i), IdleSec: NoIdle, Freq: NoFreq}
			f = AppendString(AppendKey(f, &k, TypeString, false), []byte("v"), false)
			for range expiredPerKey {
				k.Name, k.ExpireAtMs = append(k.Name, 'x'), 1
				f = AppendString(AppendKey(f, &k, TypeString, false), []byte("v"), false)
			}
		}
		st := newStore(t)
		defer clearAll(st)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Load(NewReader(bytes.NewReader(ended(f))), st, &LoadOptions{Limits: store.DefaultLimits(), NowMs: 2, DropExpired: true})
		runtime.ReadMemStats(&after)
		if got, allocations := st.DB(0).Keys(), after.Mallocs-before.Mallocs; err != nil || got != keys || allocations > keys/4 {
			t.Fatalf("%d announced: %d of %d keys with %d allocations; %v", announced, got, keys, allocations, err)
		}
		return st.Heap.Used()
	}
	mixed := func(i int) int { return i % store.Slots }
	ordered := func(i int) int { return i / (50 * perSlot) }
	plain := load(0, 0, mixed)
	for name, used := range map[string]int64{
		"at random":                 load(keys, 0, mixed),
		"by slot":                   load(keys, 0, ordered),
		"with a wrong count":        load(1000*keys, 0, mixed),
		"mostly expired, at random": load(4*keys, 3, mixed),
		"mostly expired, by slot":   load(4*keys, 3, ordered),
	} {
		if used > plain+plain/10 {
			t.Errorf("%s: %d bytes, and %d without an announcement", name, used, plain)
		}
	}
}
