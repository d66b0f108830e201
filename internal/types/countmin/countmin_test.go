package countmin

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"CMS.INCRBY k a 7", "CMS.MERGE k 2 k k WEIGHTS 3 -1", "CMS.QUERY k a"},
		moduletest.Dump(f, Type{}, "CMS.INITBYDIM k 3 2"))
}
