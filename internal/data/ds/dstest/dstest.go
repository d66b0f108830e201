// Package dstest supplies memory and sample data to the tests of encodings that build on package ds.
package dstest

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// NewArena returns an arena whose heap is checked when the test ends.
func NewArena(tb testing.TB) ds.Arena {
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
	return ds.Arena{Heap: h, Shard: 1}
}

// MustBeFree fails the test if any memory of the arena is in use.
func MustBeFree(t *testing.T, a ds.Arena) {
	t.Helper()
	if n := a.Used(); n != 0 {
		t.Errorf("%d bytes are still in use", n)
	}
}

// NewLP returns a listpack of the elements.
func NewLP(elems ...string) *ds.SliceBuf {
	b := new(ds.SliceBuf)
	ds.LPInit(b)
	for _, e := range elems {
		ds.LPAppend(b, []byte(e))
	}
	return b
}

// Texts returns the elements of a listpack.
func Texts(p ds.LP) []string {
	var out []string
	for it := p.Iter(); it.Next(); {
		out = append(out, string(it.Elem().Append(nil)))
	}
	return out
}

// RandElem returns an element of any of the forms that a listpack has.
func RandElem(r *rand.Rand) string {
	switch r.IntN(6) {
	case 0:
		return strconv.Itoa(r.IntN(40))
	case 1:
		return strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10)
	case 2:
		return fmt.Sprintf("m%d", r.IntN(30))
	case 3:
		return strings.Repeat("y", r.IntN(200))
	case 4:
		if r.IntN(20) == 0 {
			return strings.Repeat("z", r.IntN(20000))
		}
		return "zz"
	}
	return fmt.Sprintf("0%d", r.IntN(10))
}
