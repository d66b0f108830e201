package array

import (
	"testing"

	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestCellsKeepEveryElementAtEveryIndex(t *testing.T) {
	a, want := open(dstest.NewArena(t), make([]byte, headerSize)), map[uint64]string{}
	for i, e := range testvalues.Elements() {
		want[1<<20+10+uint64(i)] = e
	}
	for i, n := range testvalues.Integers() {
		want[min(uint64(n), maxIndex)] = testvalues.Letters(i)
	}
	for index, e := range want {
		a.set(index, []byte(e))
	}

	var s scratch
	for index, e := range want {
		if c, ok := a.get(index); !ok || string(a.text(c, &s)) != e {
			t.Errorf("%.20q of %d bytes at index %d has changed", e, len(e), index)
		}
	}
}
