package keyspace

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// Lua's tostring and cjson round longer numbers.
func TestCursorsHaveAtMost14Digits(t *testing.T) {
	last := collection.Cursor{At: ds.CursorEnd - 1, Restarts: collection.MostRestarts}
	for _, n := range []uint64{last.Encode(new(command.Env)), store.CursorOf(0, skipNarrow(fine.End()+coarse.End()))} {
		if n >= 1e14 {
			t.Errorf("a cursor can be %d", n)
		}
	}
}

func TestCursorFormatsKeepPlaceOrderAndCount(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, f := range []collection.Format{fine, coarse, collection.Narrow} {
		for range 10_000 {
			at := r.Uint64N(ds.CursorEnd)>>f.RoundBits<<f.RoundBits | ds.CursorEnd/2 | 1<<ds.PlaceBits
			want := collection.Cursor{At: at, Restarts: r.IntN(f.MostRestarts + 1)}
			got := f.Decode(f.Encode(want))
			if got.Restarts != want.Restarts || (got.At^at)%(1<<ds.PlaceBits) != 0 || !ds.SameOrder(got.At, at) {
				t.Fatalf("%+v: %x comes back as %x", f, want, got)
			}
		}
	}
}

// The format changes when an older node joins or leaves. A scan must then neither repeat keys nor miss any.
func TestScanCursorKeepsItsPlaceWhenTheFormatChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	c := command.Ctx{Env: new(command.Env), DB: new(store.DB)}
	for i := range 10_000 {
		narrow, roundBits := i%2 == 0, store.RoundBits+r.IntN(16)
		at := r.Uint64N(ds.CursorEnd)>>roundBits<<roundBits | ds.CursorEnd/2 | 1<<ds.PlaceBits
		want := scanCursor{Cursor: collection.Cursor{At: at}, slot: uint16(r.IntN(store.Slots))}

		c.Env.NarrowCursors.Store(narrow)
		n := want.encode(c.Env)
		c.Env.NarrowCursors.Store(!narrow)
		got := decodeScanCursor(&c, n)
		if got.slot != want.slot || got.gathered || (got.At^at)%(1<<ds.PlaceBits) != 0 || !ds.SameOrder(got.At, at) {
			t.Fatalf("narrow %v: %+v comes back as %+v", narrow, want, got)
		}
	}
}
