package collection

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
)

func TestCursorOfEitherFormatKeepsItsPlace(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var env command.Env
	for i := range 10_000 {
		env.NarrowCursors.Store(i%2 == 0)
		tag := r.Uint64N(1<<r.IntN(wide.TagBits+1)) | 1 // some wide cursors look narrow
		at := ds.CursorEnd/2 | tag<<ds.PlaceBits | r.Uint64N(1<<ds.PlaceBits)
		got := DecodeCursor(Cursor{At: at}.Encode(&env))
		if (got.At^at)%(1<<ds.PlaceBits) != 0 || !ds.SameOrder(got.At, at) {
			t.Fatalf("narrow %v: %x comes back as %x", env.NarrowCursors.Load(), at, got.At)
		}
	}
}
