package topk

import (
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
