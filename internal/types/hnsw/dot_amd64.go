package hnsw

import "golang.org/x/sys/cpu"

var accelerated = cpu.X86.HasAVX2 && cpu.X86.HasFMA

const int8Block = 16

// These take the first n bytes of a and b. n is not 0, and a multiple of int8Block, or for floats of 32.

//go:noescape
func dotInt8Blocks(a, b *byte, n int) int32

//go:noescape
func dotFloatBlocks(a, b *byte, n int) float32

//go:noescape
func squaredBlocks(a, b *byte, n int) float32
