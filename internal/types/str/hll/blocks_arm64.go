package hll

// These do all the work of mergePacked and pack with NEON, 64 registers at a time, and return Registers.

//go:noescape
func mergeBlocks(registers *[Registers]uint8, packed []byte) (done int)

//go:noescape
func packBlocks(packed []byte, registers *[Registers]uint8) (done int)
