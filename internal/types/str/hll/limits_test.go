package hll

import (
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// The sparse form codes runs of zeros and of equal values by their lengths, and has no code for large values.
func TestSparseRunsOfEveryLengthAgreeWithPlainRegisters(t *testing.T) {
	for i, zeros := range testvalues.Lengths() {
		var want, got [Registers]uint8
		var b ds.SliceBuf
		Init(&b)
		for r := zeros; r < min(zeros+1+i%9, Registers); r++ {
			want[r] = uint8(1 + i%51)
			Raise(&b, r, want[r], 3000)
		}

		Sketch(b.B).MergeInto(&got)
		if !Sketch(b.B).Sound() || got != want || Sketch(b.B).Count() != Count(&want) {
			t.Errorf("%d registers of %d after %d zeros have changed", 1+i%9, 1+i%51, zeros)
		}
	}
}
