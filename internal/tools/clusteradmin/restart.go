package clusteradmin

import (
	"fmt"
	"slices"
)

// checkRestart returns an error if the cluster cannot spare the last member of a listed shard. A
// StatefulSet restarts that pod whatever the state of the others, and goes on when it is ready.
func (t *tool) checkRestart(want topology) error {
	shards := want.groups()
	seed, _, err := t.findMember(shards, true)
	if err != nil || seed == "" {
		return err
	}
	r, err := t.roster(seed, shards)
	if err != nil {
		return err
	}
	for _, shard := range shards {
		for _, addr := range slices.Backward(shard) {
			n := r.of[addr]
			if n == nil {
				continue
			}
			if err := r.CheckStop(n); err != nil && n.Running() {
				return fmt.Errorf("%s must not restart now: %w. Repair what skein status reports, and try again "+
					"(in the Helm chart, roll=skein replaces broken pods first)", addr, err)
			}
			break
		}
	}
	return nil
}
