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
	for _, flaw := range []string{"vote", "record", "move", "answer"} {
		t.Run(flaw, func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= 500; seed++ {
				r := Run(seed, Options{Nodes: 9, Safe: true, Flaw: flaw})
				if r.Err != nil && strings.Contains(r.Err.Error(), "a client was told") {
					return
				}
			}
			t.Error("no client noticed anything in 500 runs")
		})
	}
}
