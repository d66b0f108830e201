//go:build !amd64 && !arm64

package hnsw

const (
	accelerated = false
	int8Block   = 32
)

func dotInt8Blocks(a, b *byte, n int) int32    { panic("hnsw: no kernel for this processor") }
func dotFloatBlocks(a, b *byte, n int) float32 { panic("hnsw: no kernel for this processor") }
func squaredBlocks(a, b *byte, n int) float32  { panic("hnsw: no kernel for this processor") }
