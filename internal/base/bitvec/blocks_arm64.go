package bitvec

// These do their work for whole blocks of 64 bytes at the start, and return how many bytes that were.
// Every arm64 processor has NEON.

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
