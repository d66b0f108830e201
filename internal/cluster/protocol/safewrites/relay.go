package safewrites

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A leader's last set may have reached only a bare majority, of which the leader was a part. When the
// leader fails, the other voters would refuse the new members of that set, and a new member may not know
// that it is one. So replicas pass the set on. For the receiver that is the same as if the leader's own
// message had been delayed.

// relaySet sends the last set of self's primary to the nodes that are chosen.
func (sh *Shard) relaySet(chosen func(*node) bool) {
	set, p := sh.OwnSet(), sh.self.Primary
	if set == nil || p == nil || set.Leader != p.ID || !set.Settled {
		return
	}
	msg := sh.safeMessage(model.SafeRelay, model.AppendInSync(nil, set))
	for _, n := range sh.nodes.All {
		if n != sh.self && chosen(n) {
			sh.links.Send(n.Out, msg)
		}
	}
}

// hearRelayed records a relayed set that has a member which self does not know.
func (sh *Shard) hearRelayed(set *model.InSync) {
	r := sh.records.Of(&set.Shard)
	isNew := func(o model.Member) bool { return !slices.Contains(r.Set.Members, o) }
	switch {
	case r.Set == nil || !set.After(r.Set) || !slices.ContainsFunc(set.Members, isNew):
	case set.Shard == sh.self.Shard && sh.self.IsPrimary():
		if set.Leader == sh.self.ID && !sh.Complete() && set.After(sh.leader.later) { // self has started from an older nodes.conf
			sh.leader.later = set
		}
	case r.Vote <= set.Term && set.Leader != sh.self.ID && !sh.voters.Abstaining():
		sh.keep(set)
	}
}
