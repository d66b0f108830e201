package topk

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"TOPK.INCRBY k a 9 b 9", "TOPK.LIST k WITHCOUNT", "TOPK.COUNT k a"},
		moduletest.Dump(f, Type{}, "TOPK.RESERVE k 2 2 2 0.9", "TOPK.ADD k x"))
}
