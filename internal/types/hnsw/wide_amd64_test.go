package hnsw

import "testing"

// A wrong kernel is not used, so TestDotProducts would not notice it.
func TestAVX512KernelsAreUsed(t *testing.T) {
	if !hasAVX512 {
		t.Skip("this processor has no AVX-512")
	}
	if !wide {
		t.Error("the AVX-512 kernels give wrong results")
	}
}
