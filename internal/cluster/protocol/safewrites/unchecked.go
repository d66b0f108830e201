package safewrites

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
)

// A node may begin to lead from its files while a member of the in-sync set is down. If the files
// were damaged, only that member can show it. So it may not synchronize before it has told its
// position. The list of such members is in nodes.conf and on all replicas, because the leader may
// restart or be replaced before they return.

// addUnchecked notes a silent member. An earlier entry stays, since the member has not synchronized since.
func (cp *Copies) addUnchecked(id model.NodeID) {
	if cp.findUnchecked(id) < 0 {
		list := append(slices.Clone(cp.unchecked), model.Unchecked{ID: id, From: cp.ownPosition()})
		slices.SortFunc(list, func(a, b model.Unchecked) int { return a.ID.Compare(&b.ID) })
		cp.setUnchecked(list)
	}
}

func (cp *Copies) findUnchecked(id model.NodeID) int {
	return slices.IndexFunc(cp.unchecked, func(u model.Unchecked) bool { return u.ID == id })
}

// setUnchecked replaces the list, which it takes over.
func (cp *Copies) setUnchecked(list []model.Unchecked) {
	list = slices.DeleteFunc(list, func(u model.Unchecked) bool { return u.ID == cp.self.ID })
	if slices.Equal(list, cp.unchecked) {
		return
	}
	cp.unchecked, cp.connectedAt, cp.out.ViewChanged = list, nil, true
	cp.out.Save(true)
	if cp.self.IsPrimary() {
		cp.tellShard(model.SafeUnchecked, model.AppendUnchecked(nil, list...))
	}
}

func (cp *Copies) dropUnchecked(id model.NodeID) {
	cp.setUnchecked(slices.DeleteFunc(slices.Clone(cp.unchecked), func(u model.Unchecked) bool { return u.ID == id }))
}

// tickUnchecked drops nodes that have left the shard. A primary also gives up on those that are
// connected and do not tell their position, as Redis and Valkey do not.
func (cp *Copies) tickUnchecked() {
	for _, u := range cp.unchecked {
		n, since := cp.nodes.Get(&u.ID), cp.connectedAt[u.ID]
		switch {
		case n == nil || n.Shard != cp.self.Shard:
			cp.dropUnchecked(u.ID)
		case !cp.self.IsPrimary() || n.Out == nil || !n.Out.Ponged || cp.copyOf(n) != nil:
			delete(cp.connectedAt, u.ID)
		case since == 0:
			if cp.connectedAt == nil {
				cp.connectedAt = map[model.NodeID]model.Millis{}
			}
			cp.connectedAt[u.ID] = cp.env.Now.Mono
		case n.PongRecv-since > recovery.MinReplicaWait:
			cp.dropUnchecked(u.ID)
		}
	}
}

// checkReturned handles the position of an unchecked node. If that node has more than self has
// loaded, self stops leading. If the shard has gone on meanwhile, it can only count a gap.
func (cp *Copies) checkReturned(n *node, status *model.ReplicaStatus) {
	i := cp.findUnchecked(n.ID)
	if i < 0 || status.Loading || !cp.self.IsPrimary() {
		return
	}
	if !status.Unsynced && status.Ahead(&cp.unchecked[i].From) {
		if cp.mayStepBack(status) {
			cp.out.Log(model.LevelWarn, "A node of this shard has returned with newer data than this primary has loaded, so this primary leaves the in-sync set", n)
			cp.shard.EndLife()
			cp.leader.StepDown()
			cp.dropUnchecked(n.ID)
			return
		}
		cp.shard.countGap("A member of the in-sync set has returned with newer data than the shard had when it resumed without that member. Acknowledged writes may be missing", n)
	}
	cp.dropUnchecked(n.ID)
}

// mayStepBack reports whether self can have acknowledged no write since its start, and has loaded less
// than another node has.
func (cp *Copies) mayStepBack(other *model.ReplicaStatus) bool {
	l := cp.loaded
	return l != nil && !l.outdated && cp.env.Local.ReplicasNeeded > 0 && len(cp.checkedHolders()) == 0 && other.Ahead(&l.own)
}

// checkedHolders returns the other members that may synchronize with self, and so confirm its writes.
func (cp *Copies) checkedHolders() map[model.NodeID]*node {
	members := cp.shard.holders()
	for _, u := range cp.unchecked {
		delete(members, u.ID)
	}
	return members
}

// barred returns the nodes that must not replace their data with self's yet.
func (cp *Copies) barred() (ids []model.NodeID) {
	for _, u := range cp.unchecked {
		ids = append(ids, u.ID)
	}
	if cp.mayOutbidSuccessor() {
		for _, n := range cp.nodes.All {
			if n != cp.self && n.SharesShard(cp.self) {
				ids = append(ids, n.ID)
			}
		}
	}
	return ids
}

// mayOutbidSuccessor reports whether self is a primary that may have been replaced, and has a greater
// epoch than it was elected in, as after CLUSTER BUMPEPOCH. Its successor may follow it because of that
// epoch, and must keep its data until the voters have answered self.
func (cp *Copies) mayOutbidSuccessor() bool {
	set := cp.shard.OwnSet()
	unconfirmed := cp.leader.lead.set == nil || cp.status.lapsed
	return unconfirmed && cp.shard.InForce() && cp.self.ServesSlots() && set != nil && cp.self.ConfigEpoch > set.Term
}
