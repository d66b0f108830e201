package libm

import "testing"

func BenchmarkBesidePackageMath(b *testing.B) {
	for _, f := range functions {
		for i, call := range []function{f.ours, f.theirs} {
			b.Run(f.name+[]string{"/libm", "/math"}[i], func(b *testing.B) {
				for b.Loop() {
					call(0.83, 1.7)
				}
			})
		}
	}
}
