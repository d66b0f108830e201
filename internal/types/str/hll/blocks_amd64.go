package hll

import "golang.org/x/sys/cpu"

//lint:ignore U1000 the assembly reads it
var hasAVX2 = cpu.X86.HasAVX2

// These do the work of mergePacked and pack in blocks of 32 registers, and return how many registers that were:
// none without AVX2. They leave out the last block, because each step touches four bytes of the next.

//go:noescape
func mergeBlocks(registers *[Registers]uint8, packed []byte) (done int)

//go:noescape
func packBlocks(packed []byte, registers *[Registers]uint8) (done int)
