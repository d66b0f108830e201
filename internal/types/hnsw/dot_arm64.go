package hnsw

const accelerated = true // every arm64 processor has NEON

const int8Block = 32

// These take the first n bytes of a and b. n is a multiple of 32, and not 0.

//go:noescape
func dotInt8Blocks(a, b *byte, n int) int32

//go:noescape
func dotFloatBlocks(a, b *byte, n int) float32

//go:noescape
func squaredBlocks(a, b *byte, n int) float32
