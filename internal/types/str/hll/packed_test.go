package hll

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// The vector code, the portable code and the access to single registers must agree.
func TestWaysToPackAgree(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var registers, other, want [Registers]uint8
	var histogram [64]int
	single, portable, vector := make(Sketch, hllDenseSize), make(Sketch, hllDenseSize), make(Sketch, hllDenseSize)
	for i := range registers {
		registers[i], other[i] = uint8(r.IntN(64)), uint8(r.IntN(64))
		want[i] = max(registers[i], other[i])
		histogram[registers[i]]++
		setDenseReg(single[hllHeader:], i, registers[i])
	}
	pack(portable[hllHeader:], registers[:])
	vector.SetRegisters(&registers)
	if !bytes.Equal(portable, single) || !bytes.Equal(vector, single) {
		t.Error("the packed registers differ")
	}
	merged := other
	mergePacked(merged[:], single[hllHeader:])
	if single.MergeInto(&other); merged != want || other != want {
		t.Error("the merged registers differ")
	}
	if got, want := single.Count(), hllEstimate(&histogram); got != want {
		t.Errorf("the estimate is %d, want %d", got, want)
	}
}
