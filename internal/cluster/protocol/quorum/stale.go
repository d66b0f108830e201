package quorum

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// A primary started from its nodes.conf may have been replaced long ago, and the file may
// be a restored backup with any epoch. By the rule of epochs a high one takes the slots
// back from the successor, whose writes are then lost. So with StalePrimaryGuard such a
// primary is unproven at first. It claims its slots with epoch 0. That changes nothing at
// nodes that take it for the owner, and wins nothing from anyone else. A node that knows a
// newer owner replies with UPDATE, in all implementations. If a majority of the voters
// names the same node of its shard, it yields to that node, whatever the epochs. Otherwise
// it is proven once it has heard from a majority for provingTime, and goes on with the
// epoch of its file.
//
// A single UPDATE is not enough, because its sender may be just as stale. Slots that
// another shard claims are left to the epochs: if a slot was imported just before a crash,
// nobody else knows it yet. With safe writes, the successor must be the leader of the
// primary's in-sync set, or have an epoch above the term of that set.

const (
	provingTime      model.Millis = 1500
	provingPingTicks uint64       = 10 // ticks between two PINGs to all voters
)

// prove ends the unproven time when there is enough proof. heard is how many voters have
// answered since the start, self included.
func (mj *Majority) prove(heard int) {
	switch {
	case !mj.unproven:
	case mj.voters.Count() <= 1: // nobody could know better
		mj.Proven()
	case heard < mj.voters.Quorum():
		mj.quorumAt = 0
	case mj.quorumAt == 0:
		mj.quorumAt = mj.env.Now.Mono
	case mj.env.Now.Mono-mj.quorumAt >= provingTime:
		mj.Proven()
	}
}

// successorAnswers reports whether n is a former voter whose successor has answered, but has not taken
// n's slots. That successor may be unproven too, and the two would wait for each other for ever.
func (mj *Majority) successorAnswers(n *node) bool {
	p := n.Primary
	return n.SlotCount > 0 && !mj.voters.Listed() && p != nil && p.IsPrimary() && p.SlotCount == 0 && p.Out != nil && p.Out.Ponged
}

// Proven lets self claim its slots with its epoch.
func (mj *Majority) Proven() {
	if mj.unproven {
		mj.unproven = false
		mj.out.ViewChanged = true
		mj.out.Todo |= step.TodoPong
	}
	clear(mj.outvoted)
}

// PingVoters pings every voter once a second while self is unproven, to hear what it knows.
func (mj *Majority) PingVoters() {
	if !mj.unproven || mj.env.Ticks%provingPingTicks != 0 {
		return
	}
	for _, n := range mj.nodes.All {
		if n != mj.self && mj.voters.IsVoter(n) && n.Out != nil && n.Out.Up && n.PingSent == 0 {
			mj.gossip.SendPing(n)
		}
	}
}

// StartFromFile makes a primary that has loaded nodes.conf wait for a majority, since it may have been replaced.
func (mj *Majority) StartFromFile() {
	if mj.env.Cfg.WakeGuard && mj.self.ServesSlots() {
		mj.wokeAt = mj.env.Now.Mono // the others in the file may be unreachable
	}
	mj.unproven = mj.env.Cfg.StalePrimaryGuard && mj.self.ServesSlots()
}

// ForgetVoter discards what a deleted node has said.
func (mj *Majority) ForgetVoter(n *node) { delete(mj.outvoted, n) }

// Demoted ends the waiting of a primary that has become a replica.
func (mj *Majority) Demoted() {
	mj.wokeAt = 0
	mj.Proven()
}

// Outvote counts an UPDATE that names n as the successor of an unproven self. It reports whether
// a majority has named n.
func (mj *Majority) Outvote(sender, n *node, u *model.Update) bool {
	if !mj.unproven || !n.SharesShard(mj.self) || !mj.self.Slots.Overlaps(u.Slots) ||
		sender == n && !mj.voters.Listed() || !mj.voters.IsVoter(sender) {
		return false
	}
	if n.Primary == mj.self && n.DataRecv != 0 || n.Is(model.FlagNoAddr) {
		return false // n itself says that it follows self, or it is gone: the UPDATE is older
	}
	mj.outvoted[sender] = n.ID
	votes := 0
	for v, id := range mj.outvoted {
		if id == n.ID && mj.voters.IsVoter(v) {
			votes++
		}
	}
	mj.slots.CountSeats() // this step may have changed the number
	return votes >= mj.voters.Quorum()
}
