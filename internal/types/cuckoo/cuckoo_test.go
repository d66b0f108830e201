package cuckoo

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"CF.INSERT k ITEMS a a a a a b", "CF.DEL k a", "CF.COMPACT k", "CF.SCANDUMP k 3"},
		moduletest.Dump(f, Type{}, "CF.RESERVE k 4", "CF.INSERT k ITEMS u v w x y z"))
}
