package sim

import (
	"strings"
	"testing"
)

// With safe writes no client is told less than one was told before.
func TestSafeWrites(t *testing.T) { seeds(t, Options{Nodes: 9, Safe: true}, 1, few(100)) }

// So it is whatever operators do, but for TAKEOVER, and after that the cluster serves again.
func TestSafeWritesWithOperators(t *testing.T) {
	seeds(t, Options{Nodes: 9, Safe: true, Faults: AllFaults(true)}, 1, few(200))
}

// Clients notice every broken rule, so that the worlds above can fail.
func TestFlawsAreNoticed(t *testing.T) {
	for _, flaw := range []string{"vote", "record", "move", "answer"} {
		t.Run(flaw, func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= 100; seed++ {
				r := Run(seed, Options{Nodes: 9, Safe: true, Flaw: flaw})
				if r.Err != nil && strings.Contains(r.Err.Error(), "a client was told") {
					return
				}
			}
			t.Error("no client noticed anything in 100 worlds")
		})
	}
}
