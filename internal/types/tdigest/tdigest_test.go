package tdigest

import (
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"TDIGEST.ADD k 1 2 3", "TDIGEST.QUANTILE k 0 0.5 1", "TDIGEST.RANK k 2", "TDIGEST.TRIMMED_MEAN k 0 1"},
		moduletest.Dump(f, Type{}, "TDIGEST.CREATE k COMPRESSION 2", "TDIGEST.ADD k 5 6 7"))
}
