package clusteradmin

import (
	"fmt"
	"slices"
)

func (t *tool) repairFirst() string {
	return "Repair what " + t.suggest("skein status") + " reports, and try again (in the Helm chart, roll=skein replaces broken pods first)"
}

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
	for _, s := range r.Shards { // a primary that hangs may still have the only copy in its memory
		if primary := r.Nodes[s.Primary]; s.Count > 0 && !primary.Running() {
			return fmt.Errorf("primary %s does not answer and has not been replaced, so no restart is known to be safe. %s", primary.Addr, t.repairFirst())
		}
	}
	for _, shard := range shards {
		for _, addr := range slices.Backward(shard) {
			n := r.of[addr]
			if n == nil {
				continue
			}
			if err := r.CheckStop(n); err != nil && n.Running() {
				return fmt.Errorf("%s must not restart now: %w. %s", addr, err, t.repairFirst())
			}
			break
		}
	}
	return nil
}
