package hnsw

import (
	"golang.org/x/sys/cpu"

	"github.com/skeindb/skein/internal/types/module"
)

var hasAVX512 = accelerated && cpu.X86.HasAVX512F && cpu.X86.HasAVX512BW

// wide says that the AVX-512 kernels are used. Not every machine that builds and tests Skein can run them,
// so they must first give the right results on this one.
var wide = hasAVX512 && wideKernelsWork()

// These take the first n bytes of a and b. n is at least wideBlock, and for floats a multiple of twice that.

//go:noescape
func dotInt8Wide(a, b *byte, n int) int32

//go:noescape
func dotFloatWide(a, b *byte, n int) float32

// wideKernelsWork compares the kernels with plain arithmetic. The sums are small enough to be exact as floats.
func wideKernelsWork() bool {
	var a, b [5 * wideBlock]int8
	var x, y [len(a)]float32
	var want int32
	for i := range a {
		a[i], b[i] = int8(i*37%255-127), int8(i*101%255-127)
		x[i], y[i], want = float32(a[i]), float32(b[i]), want+int32(a[i])*int32(b[i])
		if n := i + 1; n >= wideBlock && dotInt8Wide(&module.BytesOf(a[:])[0], &module.BytesOf(b[:])[0], n) != want ||
			n%wideBlock == 0 && dotFloatWide(&module.BytesOf(x[:])[0], &module.BytesOf(y[:])[0], 4*n) != float32(want) {
			return false
		}
	}
	return true
}
