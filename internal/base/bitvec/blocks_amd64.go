package bitvec

import "golang.org/x/sys/cpu"

//lint:ignore U1000 the assembly reads it
var hasAVX2 = cpu.X86.HasAVX2

//lint:ignore U1000 likewise
var countsBlocks = cpu.X86.HasAVX512VPOPCNTDQ // one instruction counts the bits of a block

// These do their work for whole blocks of 64 bytes at the start, and return how many bytes that were:
// none without AVX2.

//go:noescape
func countBlocks(b []byte) (ones, done int)

//go:noescape
func runBlocks(b []byte, x byte) (done int)

//go:noescape
func andBlocks(dst, src []byte) (done int)

//go:noescape
func orBlocks(dst, src []byte) (done int)

//go:noescape
func notBlocks(b []byte) (done int)
