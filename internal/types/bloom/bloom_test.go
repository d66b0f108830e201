package bloom

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"BF.MADD k a b c d e f g", "BF.INFO k", "BF.SCANDUMP k 0", "BF.SCANDUMP k 3"},
		moduletest.Dump(f, Type{}, "BF.RESERVE k 0.1 2", "BF.MADD k x y z"))
}
