package sim

import (
	"strings"
	"testing"
)

// Rare runs, each of which depends on one particular rule.
func TestRareSafeRuns(t *testing.T) {
	for name, seed := range map[string]uint64{
		"two leaders of one term":                   1321,
		"a forgotten replica takes over":            2545,
		"a member follows a primary without slots":  8694,
		"voters have missed the last set":           11594,
		"slots are given to a shard that is seized": 66993,
		"a takeover that nobody has heard of":       86577,
	} {
		if r := Run(seed, Options{Nodes: 9, Safe: true, Faults: AllFaults(true)}); r.Err != nil {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}

// Clients notice every broken rule, so that the simulations above can fail.
func TestFlawsAreNoticed(t *testing.T) {
	// Each search begins at a seed that is known to show the flaw. If it no longer does, put in the one that the test logs.
	for flaw, first := range map[string]uint64{"vote": 1, "record": 315, "move": 15, "answer": 2} {
		t.Run(flaw, func(t *testing.T) {
			t.Parallel()
			for seed := first; seed < first+2000; seed++ {
				r := Run(seed, Options{Nodes: 9, Safe: true, Flaw: flaw})
				if r.Err != nil && strings.Contains(r.Err.Error(), "a client was told") {
					t.Log("noticed with seed", seed)
					return
				}
			}
			t.Error("no client noticed anything in 2000 runs")
		})
	}
}
