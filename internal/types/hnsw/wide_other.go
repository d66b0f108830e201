//go:build !amd64

package hnsw

const wide = false

func dotInt8Wide(a, b *byte, n int) int32    { panic("hnsw: AVX-512 on another processor") }
func dotFloatWide(a, b *byte, n int) float32 { panic("hnsw: AVX-512 on another processor") }
