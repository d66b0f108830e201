package topk

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"TOPK.INCRBY k a 9 b 9", "TOPK.LIST k WITHCOUNT", "TOPK.COUNT k a"},
		moduletest.Dump(f, Type{}, "TOPK.RESERVE k 2 2 2 0.9", "TOPK.ADD k x"))
}

func TestEmptyItemSurvivesRestore(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Line("TOPK.RESERVE k 2")
	k.Do("TOPK.INCRBY", "k", "", "0")
	k.Do("RESTORE", "copy", "0", k.Do("DUMP", "k"))
	if got, want := k.Do("TOPK.QUERY", "copy", ""), k.Do("TOPK.QUERY", "k", ""); got != want {
		t.Errorf("the copy answers %s, want %s", got, want)
	}
}

func TestSnapshotInPieces(t *testing.T) {
	k, rnd := moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2))
	count := func(items, most int) {
		for range items {
			k.Line(fmt.Sprintf("TOPK.INCRBY k the-item-with-the-number-%d %d", rnd.IntN(6000), 1+rnd.IntN(most)))
		}
	}
	k.Line("TOPK.RESERVE k 2000 2000 2 0.9")
	count(2000, 3)
	k.CheckPieces(t, func(int) { count(200, 20) }) // items move, arrive and leave
}
