package safewrites

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/recovery"
)

// Status explains why a shard refuses clients, and passes that on from the primary to its replicas.
type Status struct {
	*deps
	lapsed          bool   // self leads, but its lease is over
	waiting         string // why the shard has no leader
	waitingLoggedAt model.Millis
	primaryWaits    string // the same, as self's primary last said it
	primaryWaitsAt  model.Millis
	// Why a primary that has its data refuses clients: what self has told its replicas, and what its primary has told self.
	refusalTold, primaryRefuses     string
	refusalToldAt, primaryRefusesAt model.Millis
	// When self has last told its replicas, or was told, that a voter takes no part.
	mixedToldAt, primaryMixedAt model.Millis
}

// wayOut ends every reason for which a shard may wait for ever.
const wayOut = "run CLUSTER FAILOVER TAKEOVER on any node of this shard. It promotes the reachable node with the newest data, and acknowledged writes may be lost"

// whyWaiting returns why self's shard has no leader and what an operator can do, or "" if self
// does not know that it has none.
func (st *Status) whyWaiting() string {
	p := st.self.Primary
	switch {
	case st.shard.Idle():
	case st.self.IsPrimary() && !st.shard.Complete() && !st.shard.loose():
		return st.whyIncomplete()
	case p == nil:
	case st.copies.primaryCannotLead():
		return st.primaryWaits
	case st.copies.primarySilent() && st.copies.stuckAt != 0:
		return st.whyNoSuccessor(p)
	}
	return ""
}

// whyNoSuccessor returns why no replica replaces self's silent primary, or "" if one still may.
func (st *Status) whyNoSuccessor(p *node) string {
	if st.env.Since(st.copies.stuckAt) > st.env.Cfg.NodeTimeout+recovery.MinReplicaWait && !st.majority.Reached() {
		return fmt.Sprintf("primary %s is unreachable, and no replica can be elected without a majority of the %s. Start or reconnect the missing nodes. If they are gone for good, %s", p.ID, st.voters.Noun(), wayOut)
	}
	if !p.IsFail() || st.env.Since(p.FailTime) <= recovery.MinReplicaWait {
		return ""
	}
	var unwilling *node
	for _, n := range st.nodes.All {
		c := st.copies.copyOf(n)
		if n == st.self {
			c = &copyStatus{ReplicaStatus: st.env.OwnStatus(), complete: st.shard.Complete()}
		}
		if c != nil && c.complete && !c.Unsynced {
			if !c.NoFailover {
				return ""
			}
			unwilling = n
		}
	}
	if unwilling != nil {
		return fmt.Sprintf("primary %s has failed. Replica %s has all acknowledged writes, but has cluster-replica-no-failover yes. Start the primary, or run CLUSTER FAILOVER FORCE on that replica", p.ID, unwilling.ID)
	}
	return fmt.Sprintf("primary %s has failed, and no reachable replica is known to have all acknowledged writes. Start the failed nodes of this shard. If they are gone for good, %s", p.ID, wayOut)
}

func (st *Status) whyIncomplete() string {
	const lacks = "the primary may lack acknowledged writes after its restart"
	if n := cmp.Or(st.copies.completeCopy(), st.copies.betterCopy()); n != nil && st.copies.HoldsRestoredFiles() {
		if st.copies.copyOf(n).complete {
			return st.recovery.RestoredReason(n, "FORCE")
		}
		return st.recovery.RestoredReason(n, "TAKEOVER")
	}
	// A replica that was down may not know that it has left the set.
	if n := st.copies.completeCopy(); n != nil && st.shard.holders()[n.ID] != nil {
		if st.copies.copyOf(n).NoFailover {
			return fmt.Sprintf("%s. Replica %s has them, but has cluster-replica-no-failover yes. Run CLUSTER FAILOVER FORCE on that replica", lacks, n.ID)
		}
		if st.copies.restart != nil && st.env.Since(st.copies.restart.began) > recovery.HandOverPatience+st.env.Cfg.NodeTimeout {
			return fmt.Sprintf("%s. Replica %s has them, but has not been elected. Start the missing %s. If they are gone for good, %s", lacks, n.ID, st.voters.Noun(), wayOut)
		}
		return fmt.Sprintf("%s. Replica %s has them and is taking over", lacks, n.ID)
	}
	if st.copies.restart != nil && st.env.Since(st.copies.restart.began) < recovery.MinReplicaWait {
		return lacks + " and is asking its replicas"
	}
	if n := st.copies.awaitedMember(); n != nil {
		return fmt.Sprintf("%s, and waits for node %s, which may have them. Start that node. If it is gone for good, %s", lacks, n.ID, wayOut)
	}
	if n := st.copies.betterCopy(); n != nil {
		return fmt.Sprintf("%s. Node %s has newer data. If it does not take over, %s", lacks, n.ID, wayOut)
	}
	return lacks + " and is asking its replicas"
}

// noteWaiting publishes and logs why the shard has no leader.
func (st *Status) noteWaiting() {
	why := st.whyWaiting()
	if why != "" && (why != st.waiting || st.env.Since(st.waitingLoggedAt) >= recovery.LogPeriod) {
		st.waitingLoggedAt = st.env.Now.Mono
		st.out.Log(model.LevelWarn, "This shard refuses clients: "+why, nil)
	}
	lapsed := st.leader.lead.set != nil && st.env.Now.Mono >= st.leader.lead.until && !st.leader.lead.released
	if why != st.waiting || lapsed != st.lapsed {
		st.waiting, st.lapsed, st.out.ViewChanged = why, lapsed, true
	}
	st.shareRefusal()
	st.shareMixed()
}

// shareRefusal tells the replicas for as long as their primary refuses clients, and when that ends.
// On a replica it lets that message expire.
func (st *Status) shareRefusal() {
	if st.primaryRefuses != "" && (st.self.IsPrimary() || st.env.Since(st.primaryRefusesAt) > recovery.MinReplicaWait) {
		st.primaryRefuses, st.out.ViewChanged = "", true
	}
	why := ""
	if st.self.IsPrimary() && st.waiting == "" { // SafeAskCopy has the other reasons
		why = st.refusalReason()
	}
	if why != st.refusalTold || why != "" && st.env.Since(st.refusalToldAt) >= recovery.AskPeriod {
		st.out.ViewChanged = st.out.ViewChanged || why != st.refusalTold
		st.refusalTold, st.refusalToldAt = why, st.env.Now.Mono
		st.copies.tellShard(model.SafeRefusing, []byte(why))
	}
}

func (st *Status) hearRefusing(sender *node, why string) {
	if sender == st.self.Primary {
		st.out.ViewChanged = st.out.ViewChanged || why != st.primaryRefuses
		st.primaryRefuses, st.primaryRefusesAt = why, st.env.Now.Mono
	}
}

// shareMixed tells the replicas for as long as safe writes are not in force. On a replica it lets
// that message expire.
func (st *Status) shareMixed() {
	if st.primaryMixedAt != 0 && (st.self.IsPrimary() || st.env.Since(st.primaryMixedAt) > recovery.MinReplicaWait) {
		st.primaryMixedAt, st.out.ViewChanged = 0, true
	}
	if st.shard.mixed && st.self.IsPrimary() && st.env.Since(st.mixedToldAt) >= recovery.AskPeriod {
		st.mixedToldAt = st.env.Now.Mono
		st.copies.tellShard(model.SafeMixed, nil)
	}
}

func (st *Status) hearMixed(sender *node) {
	if sender == st.self.Primary {
		st.out.ViewChanged = st.out.ViewChanged || st.primaryMixedAt == 0
		st.primaryMixedAt = st.env.Now.Mono
	}
}

// refusalReason returns why safe writes keep self's shard from serving, or "".
func (st *Status) refusalReason() string {
	switch {
	case st.shard.Idle() || st.shard.loose():
		return ""
	case st.waiting != "" && !st.shard.leads():
		return st.waiting
	case !st.self.IsPrimary():
		return st.primaryRefuses
	case st.shard.mixed:
		return "Writes are not safe, because " + st.whyMixed() + ". Set it on all primaries, or set cluster-safe-mixed yes"
	case !st.shard.leads() || st.lapsed:
		return model.NotConfirmed
	}
	return ""
}

// whyMixed names the primary that keeps safe writes from being in force.
func (st *Status) whyMixed() string {
	if st.shard.outside == nil {
		return "not all primaries are known to have cluster-safe-writes"
	}
	return fmt.Sprintf("primary %s does not have cluster-safe-writes", st.shard.outside.ID)
}

// printable makes a text from another node fit for a line of CLUSTER INFO.
func printable(text string) string {
	const longest = 1000
	return string(slices.DeleteFunc([]byte(text[:min(len(text), longest)]), func(c byte) bool { return c < ' ' || c > '~' }))
}
