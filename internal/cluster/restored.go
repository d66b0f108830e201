package cluster

import (
	"fmt"
	"slices"
)

// When a restarted primary and a replica disagree, and the primary must not decide by itself, an
// operator chooses: CLUSTER FAILOVER on the replica, or CLUSTER ACCEPTDATA on the primary.

// AcceptData makes a restarted primary serve the data that it has loaded, although replicas may
// have newer data. A primary that serves already is not affected.
type AcceptData struct{}

func (AcceptData) command() {}

func (m *Machine) acceptData() error {
	switch {
	case !m.self.isPrimary():
		return errf("This node is a replica. Send CLUSTER ACCEPTDATA to a restarted primary that waits for its replicas")
	case m.recovery == nil:
		return nil
	case m.restart == nil || m.loose():
		m.recovery.accepted = true
	case m.complete():
		return errf("This primary is comparing its data with its replicas. Try again in a few seconds")
	case m.unproven || !m.reachesMajority():
		return errf("This primary has not heard from a majority of the %s whether it was replaced. Try again in a few seconds", m.votersNoun())
	default: // with safe writes, the voters would not confirm a primary that lacks writes
		m.setOwnEpoch(m.topEpoch() + 1)
		m.todo |= todoPong
		m.seize("CLUSTER ACCEPTDATA")
	}
	m.event(LevelWarn, "This primary serves the data that it has loaded, by CLUSTER ACCEPTDATA. Its replicas will drop any newer data", nil)
	return nil
}

// holdsRestoredFiles reports whether a primary with safe writes must not hand over, because its
// files were restored while the whole shard was stopped.
func (m *Machine) holdsRestoredFiles() bool {
	if !m.cfg.RestoredFiles || m.recovery == nil || m.recovery.declined || m.loose() {
		return false
	}
	keptRunning := func(n *node) bool {
		c := m.copyOf(n)
		return c != nil && !c.Restarted && !c.Loading && !c.Unsynced
	}
	return !slices.ContainsFunc(m.nodes, keptRunning) && (m.awaitedMember() != nil || m.betterCopy() != nil)
}

// restoredReason says why a primary with restored files waits. option is that of the CLUSTER
// FAILOVER that would promote the replica.
func (m *Machine) restoredReason(replica *node, option string) string {
	return fmt.Sprintf("the data files of this primary were replaced, as by a restore, and replica %s has newer data. "+
		"To serve the restored data, run CLUSTER ACCEPTDATA on this primary. To keep the newer data, run CLUSTER FAILOVER %s on the replica", m.nameOf(replica), option)
}
