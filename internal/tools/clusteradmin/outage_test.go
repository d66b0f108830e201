package clusteradmin

import (
	"testing"

	"github.com/skeindb/skein/skeintest"
)

func TestRefusalsDuringAnOutage(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 1, skeintest.Settings{"cluster-replica-no-failover": "yes"})
	a, b, third := c.Owner("a"), c.Owner("b"), c.Owner("c")
	seed, dead, replica, spare := a.Addr(), b.Addr(), b.Replicas()[0], third.Replicas()[0]
	wantRefusal(t, "To take a running node out", "replace", "--yes", seed, spare.Addr())

	spare.Kill()
	wantRefusal(t, "must not restart now", "fit", "--yes", "--check-restart", seed, dead, third.Addr())

	b.Kill()
	wantRefusal(t, "is down and owns slots", "remove", "--yes", seed, dead)
	wantRefusal(t, "last copy", "remove", "--yes", seed, replica.Addr())
	wantRefusal(t, "cannot hand over", "failover", "--yes", seed, replica.Addr())
	wantRefusal(t, "the shard is not lost", "abandon", "--yes", seed, dead)
	wantRefusal(t, "may own slots", "merge", "--yes", seed, third.Addr())
	wantRefusal(t, "no restart is known to be safe", "fit", "--yes", "--check-restart", seed, dead, third.Addr())
}

func TestRefusalsWhileASlotIsOpen(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 0)
	a, b := c.Owner("a"), c.Owner("b")
	send(t, b, "CLUSTER SETSLOT 15495 IMPORTING "+send(t, a, "CLUSTER MYID"))
	send(t, a, "CLUSTER SETSLOT 15495 MIGRATING "+send(t, b, "CLUSTER MYID"))
	wantRefusal(t, "only copy of keys of the open slot", "remove", "--yes", a.Addr(), b.Addr())
	wantRefusal(t, errOpenSlots.Error(), "rebalance", "--yes", a.Addr())
	b.Kill()
	wantRefusal(t, "slot 15495 is open", "fix", "--yes", a.Addr())
}

func TestFixAssignsNoSlotWhoseKeysMayBeElsewhere(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 0)
	a := c.Owner("a")
	c.Owner("b").Kill()
	send(t, a, "CLUSTER DELSLOTS 15495")
	wantRefusal(t, "cannot check whether", "fix", "--yes", a.Addr())

	alone := skeintest.Cluster(t, 1, 0).Owner("a")
	send(t, alone, "CLUSTER FLUSHSLOTS")
	wantRefusal(t, "has lost its data", "fix", "--yes", alone.Addr())
}
