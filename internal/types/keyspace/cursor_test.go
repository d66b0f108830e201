package keyspace

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

func TestScanCursorsKeepTheirPlace(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for stepBits := 1; stepBits <= ds.MostStepBits; stepBits++ {
		limit := uint64(math.MaxInt32)
		if stepBits > store.FewStepBits {
			limit = 1e14 - 1 // Lua's tostring and cjson round longer numbers
		}
		for range 1000 {
			wantSlot := uint16(r.IntN(store.Slots))
			want := ds.PageCursorOf(r.Uint64N(1<<ds.MostTagBits)|1, ds.MostTagBits, r.Uint64N(1<<stepBits), stepBits)
			n := encodeScanCursor(store.CursorOf(wantSlot, want))
			cursor, ok := decodeScanCursor(new(store.DB), n)
			slot, got := store.SplitCursor(cursor)
			if n > limit || !ok || slot != wantSlot || (got^want)%(1<<ds.PlaceBits) != 0 || !ds.SameOrder(got, want) {
				t.Fatalf("%x in slot %d is written as %d, and comes back as %x in slot %d", want, wantSlot, n, got, slot)
			}
		}
	}
}
