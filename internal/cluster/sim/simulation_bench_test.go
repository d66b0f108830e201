package sim

import "testing"

// BenchmarkRun100 runs a simulation of 100 nodes with faults: what a campaign pays
// for a seed.
func BenchmarkRun100(b *testing.B) {
	b.ReportAllocs()
	seed := uint64(0)
	for b.Loop() {
		seed++
		if r := Run(seed, Options{Nodes: 100}); r.Err != nil {
			b.Fatal(r.Err)
		}
	}
}
