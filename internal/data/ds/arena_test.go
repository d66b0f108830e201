package ds

import (
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
)

// newArena gives a test its own heap, which must be whole and, if the test
// frees all, empty at the end.
func newArena(tb testing.TB) Arena {
	tb.Helper()
	_, bench := tb.(*testing.B)
	h, err := mem.New(mem.Options{Reserve: 256 << 20, Shards: 4, Poison: !bench})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := h.Check(); err != nil && !tb.Failed() {
			tb.Error(err)
		}
		h.Close()
	})
	return Arena{Heap: h, Shard: 1}
}

func mustBeFree(t *testing.T, a Arena) {
	t.Helper()
	if n := a.Used(); n != 0 {
		t.Errorf("%d bytes are still in use", n)
	}
}
