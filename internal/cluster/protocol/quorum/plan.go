package quorum

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Which voter set the cluster should have. These rules only serve availability: any sequence of
// sets is safe (change.go).

// Tick begins a change of the voter set if one is due and self is the node to lead it.
func (vs *Voters) Tick() {
	if v := &vs.state; v.Mode == 0 && v.Set.Version == 0 && v.Accepted == 0 {
		return
	}
	vs.env.NoteSince(&vs.abstains, vs.Abstaining())
	vs.out.Todo |= step.TodoState // voters that abstain stop counting after a while
	vs.slots.CountSeats()
	list, why := vs.wantedVoters()
	if vs.noList != why {
		vs.noList, vs.out.ViewChanged = why, true
	}
	if vs.env.Now.Mono < vs.changeAt || vs.env.Local.Unsaved {
		return
	}
	vs.change = nil
	if vs.Abstaining() || !slices.Equal(list, vs.state.Set.List) && vs.plansVoters(list) {
		vs.beginChange(list)
	}
}

// plansVoters reports whether self should propose a list now. That is left to one node, the working
// voter with the smallest ID, so that nodes with different views do not undo each other's changes.
func (vs *Voters) plansVoters(list []model.NodeID) bool {
	if !vs.IsVoter(vs.self) || vs.majority.unproven || vs.host.InManualFailover() || !vs.majority.Reached() {
		return false
	}
	reached := 0
	for _, n := range vs.nodes.All {
		if vs.fitToVote(n) {
			reached++
			if vs.IsVoter(n) && n.ID.Less(vs.self.ID) {
				return false
			}
		} else if list == nil && n.ServesSlots() && !vs.nodes.Answers(n) && n.HealthyReplicas() > 0 && vs.slots.Seats() < model.MinVoters && vs.withinFailover(n) {
			return false // the list is needed for one more failover
		}
	}
	// The only primary is a majority by itself, also after it was replaced behind a partition.
	return vs.Listed() || reached > len(vs.nodes.All)/2 && vs.env.State == model.StateOK
}

// withinFailover reports whether n has not been FAIL for longer than a failover takes.
func (vs *Voters) withinFailover(n *node) bool {
	return !n.IsFail() || vs.env.Since(n.FailTime) <= model.ReplaceTimeouts*vs.env.Cfg.NodeTimeout
}

// fitToVote reports whether n works, and has self's voter set.
func (vs *Voters) fitToVote(n *node) bool {
	return n == vs.self || n.Features&model.FeatureVoters != 0 && vs.peers.Of(n).voterVersion == vs.state.Set.Version && n.In != nil &&
		!n.Is(model.FlagPFail|model.FlagFail|model.FlagHandshake|model.FlagNoAddr) && vs.nodes.Answers(n)
}

// wantedVoters returns the list that the cluster should have. If that is none although the mode is
// auto, it says why.
func (vs *Voters) wantedVoters() (list []model.NodeID, whyNone model.Reason) {
	now := vs.state.Set.List
	if !vs.state.Mode.Auto() {
		return nil, model.Reason{}
	}
	if vs.shardsWithSlots() >= model.MinVoters {
		return nil, model.Reason{Code: reasons.EnoughShards, Text: "there are three shards or more, so the primaries vote"}
	}
	var able []*node // fit, or listed and not yet given up
	members := 0
	for _, n := range vs.nodes.All {
		gone := n.IsFail() && n.SlotCount == 0
		switch {
		case n.InHandshake(), vs.peers.Of(n).leftAt != 0 && n.Features&model.FeatureVoters != 0 && vs.env.Since(vs.peers.Of(n).leftAt) > vs.env.Cfg.NodeTimeout:
			continue
		case n == vs.self || gone || n.Features&model.FeatureVoters != 0:
		case n.Spoke:
			return nil, model.Because(reasons.VotersUnsupported, "node %s runs Redis, Valkey or an older Skein, so the primaries vote", vs.nodes.NameOf(n))
		case now == nil:
			return nil, model.Because(reasons.NodeSilent, "node %s has not answered yet", vs.nodes.NameOf(n))
		}
		members++
		if vs.fitToVote(n) || slices.Contains(now, n.ID) && vs.withinFailover(n) {
			able = append(able, n)
		}
	}
	switch {
	case members < model.MinVoters:
		return nil, model.Reason{Code: reasons.TooFewNodes, Text: "the cluster has fewer than three nodes"}
	case len(able) < model.MinVoters && now == nil:
		return nil, model.Reason{Code: reasons.TooFewNodes, Text: "fewer than three nodes are reachable"}
	case len(able) < model.MinVoters:
		return now, model.Reason{}
	case len(able) < model.MaxVoters:
		list = vs.spread(able, model.MinVoters)
	default:
		list = vs.spread(able, model.MaxVoters)
	}
	fit := 0
	for _, id := range list {
		if vs.fitToVote(vs.nodes.Get(&id)) {
			fit++
		}
	}
	if fit <= len(list)/2 && now != nil {
		return now, model.Reason{}
	}
	return list, model.Reason{}
}

// shardsWithSlots counts the shards that own slots, up to MinVoters. During a failover a shard may
// have two owners.
func (vs *Voters) shardsWithSlots() int {
	shards := make([]model.NodeID, 0, model.MinVoters)
	for _, n := range vs.nodes.All {
		if n.SlotCount > 0 && len(shards) < model.MinVoters && !slices.Contains(shards, n.Shard) {
			shards = append(shards, n.Shard)
		}
	}
	return len(shards)
}

// spread picks count nodes from as many availability zones and hosts as possible. Among equals it
// prefers present voters, then witnesses, then primaries.
func (vs *Voters) spread(nodes []*node, count int) []model.NodeID {
	zones, hosts := map[string]int{}, map[string]int{}
	rank := func(n *node) int {
		switch {
		case vs.IsVoter(n):
			return 0
		case n.Features&model.FeatureWitness != 0 || n == vs.self && vs.env.Cfg.Witness:
			return 1
		case n.ServesSlots():
			return 2
		}
		return 3
	}
	list := make([]model.NodeID, count)
	for i := range list {
		best := slices.MinFunc(nodes, func(a, b *node) int {
			return cmp.Or(cmp.Compare(zones[a.Zone], zones[b.Zone]), cmp.Compare(hosts[a.Addr.IP], hosts[b.Addr.IP]),
				cmp.Compare(rank(a), rank(b)), membership.CompareID(a, b))
		})
		list[i] = best.ID
		zones[best.Zone]++
		hosts[best.Addr.IP]++
		nodes = slices.DeleteFunc(nodes, func(n *node) bool { return n == best })
	}
	slices.SortFunc(list, func(a, b model.NodeID) int { return a.Compare(&b) })
	return list
}
