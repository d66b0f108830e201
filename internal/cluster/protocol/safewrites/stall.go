package safewrites

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
)

// When no replica confirms writes, the leader cannot tell whose fault that is. If it removed them all,
// it could accept no write, and no node could replace it. So a late member is removed only
// if another one keeps up, or if waiting for it is pointless (see gone).
//
// Meanwhile clients wait, and the leader asks the members whether they are busy with what they have
// received. If none is, the stream does not reach them, and the leader's own disk or network may be the
// cause. It then hands over (yield.go), if the successor could accept writes without it. With too few
// replicas for that, it removes the late members after all, so that it can serve reads.

const (
	// stallTime is how long a write may wait for its first confirmation before the leader investigates.
	stallTime model.Millis = 500
	// catchUpTime is how long the other members get after the first one has caught up. A long command
	// takes each of them about the same time.
	catchUpTime model.Millis = 1000
	// reconnectTime is the least that counts as a long stall, because a replica tries to connect only once a second.
	reconnectTime model.Millis = 1500
	// newsTime is how long a node's last message shows its present health.
	newsTime model.Millis = 500
)

// condition is what a node knows about a member. The values are sent in SafeMember.
type condition byte

const (
	memberUnknown condition = iota // it has been pinged, and may still answer
	memberGone                     // it does not answer, has lost the shard's data, or says that it cannot go on
	memberIdle                     // it answers and has its data
	memberBusy                     // it also has received writes that it has yet to confirm; only it can tell
)

// Stall finds out why the members of a leader's in-sync set do not confirm its writes.
type Stall struct {
	*deps
	since     model.Millis // when self began to ask; 0: there is no stall
	askedAt   model.Millis
	allLateAt model.Millis // when last no member kept up
	busyAt    model.Millis // when a member last said that it is busy
	excusedAt model.Millis // when last something other than a broken link explained the stall
	long      bool         // no write has been confirmed for a node timeout
	sightings map[witness]sighting

	// When self was first and last cut off, with no more than a lease and a moment between two such times.
	firstCutOff, lastCutOff model.Millis
}

// witness names a member and a node that was asked about it: a voter, or the member itself.
type witness struct{ asked, member model.NodeID }

type sighting struct {
	condition
	at model.Millis
}

// applies reports whether self is a leader that can accept no write without a replica.
func (sl *Stall) applies() bool {
	return sl.env.Local.ReplicasNeeded > 0 && sl.shard.InForce() && sl.leader.lead.set != nil
}

// tick asks the voters and the members for as long as a stall lasts.
func (sl *Stall) tick() {
	sl.noteCutOff()
	local, set := &sl.env.Local, sl.leader.lead.set
	if sl.awaitsOwnDisk() || sl.shard.CutOff() {
		sl.excusedAt = sl.env.Now.Mono
	}

	long := sl.applies() && local.Unconfirmed >= max(sl.env.Cfg.NodeTimeout, reconnectTime)
	if long && !sl.long {
		sl.out.Log(model.LevelWarn, "Clients wait because no write has been confirmed for a node timeout. Look for a long command, a stalled disk or a broken replication link in this shard", nil)
	}
	sl.out.ViewChanged = sl.out.ViewChanged || long != sl.long
	sl.long = long
	sl.env.NoteSince(&sl.since, sl.applies() && (local.Unconfirmed >= stallTime || slices.ContainsFunc(local.Failing, set.Has)))
	if sl.since == 0 {
		sl.sightings = nil
		return
	}
	if sl.env.Since(sl.askedAt) < recovery.AskPeriod {
		return
	}
	sl.askedAt = sl.env.Now.Mono
	for _, r := range sl.self.Replicas {
		sl.refresh(r)
	}
	for _, o := range set.Members {
		if o.ID == sl.self.ID {
			continue
		}
		sl.refresh(sl.nodes.Get(&o.ID))
		msg := sl.shard.safeMessage(model.SafeAskMember, o.ID[:])
		for _, n := range sl.nodes.All {
			if n != sl.self && (n.ID == o.ID || sl.voters.IsVoter(n)) {
				sl.links.Send(n.Out, msg)
			}
		}
	}
}

// awaitsOwnDisk reports whether one flush of self's has lasted for the whole stall, or hangs. Removing a
// member would then let no client go on.
func (sl *Stall) awaitsOwnDisk() bool {
	local := &sl.env.Local
	return local.DiskWait >= max(min(local.Unconfirmed-newsTime, sl.env.Cfg.NodeTimeout), stallTime)
}

// leaving returns the members of a set that are to be removed now.
func (sl *Stall) leaving(set *model.InSync) (ids []model.NodeID) {
	if !slices.ContainsFunc(sl.env.Local.Failing, set.Has) {
		return nil
	}
	if !slices.ContainsFunc(set.Members, sl.keepsUp) {
		sl.allLateAt = sl.env.Now.Mono
	}
	anotherStays := sl.env.Since(sl.allLateAt) > catchUpTime && sl.env.Local.Unconfirmed < stallTime
	for _, id := range sl.env.Local.Failing {
		if id != sl.self.ID && set.Has(id) && (!sl.applies() || anotherStays || sl.gone(id) || sl.onlyReadsRemain()) {
			ids = append(ids, id)
		}
	}
	return ids
}

// keepsUp reports whether a member confirms writes and could replace self. A new one can do so only
// when it knows that it is a member, for which it gets a node timeout.
func (sl *Stall) keepsUp(o model.Member) bool {
	n := sl.nodes.Get(&o.ID)
	if n == nil || n == sl.self || slices.Contains(sl.env.Local.Failing, o.ID) {
		return false
	}
	return !n.Health.Any(model.HealthNotInSync) || sl.since != 0 && sl.env.Since(sl.since) > sl.env.Cfg.NodeTimeout
}

// gone reports whether a member will neither confirm writes nor replace self: it has lost its data, says that
// it cannot go on, gets no writes and must not take over, or is not heard by a majority of the voters.
func (sl *Stall) gone(id model.NodeID) bool {
	n := sl.nodes.Get(&id)
	if n == nil || n.IsFail() {
		return true
	}
	givesUp := sl.shows(sl.sightings[witness{id, id}], memberGone) && !sl.awaitsOwnDisk()
	if givesUp || (n.Is(model.FlagNoFailover) && sl.OwnFault()) {
		return true
	}
	if sl.conditionOf(n, sl.self) != memberGone {
		return false
	}
	votes := sl.count(n, memberGone)
	if sl.voters.IsVoter(sl.self) {
		votes++
	}
	return sl.nodes.Answers(n) || votes >= sl.voters.Quorum()
}

// onlyReadsRemain reports whether the links to the members are broken, and no successor of self would
// have enough replicas for a write either.
func (sl *Stall) onlyReadsRemain() bool {
	usable := 0
	for _, r := range sl.self.Replicas {
		if mayConfirm(r) {
			usable++
		}
	}
	return usable <= sl.env.Local.ReplicasNeeded && sl.unexplainedSince(sl.excusedAt)
}

// mayConfirm reports whether nothing is known that keeps a replica from confirming a new primary's writes soon.
func mayConfirm(r *node) bool {
	return !r.IsFail() && !r.Health.Any(model.HealthDiskError|model.HealthLoading|model.HealthUnsynced|model.HealthMissedWrites)
}

// runs reports whether a replica is known to be alive: self or a voter hears it, or only self has missed
// it for so long that it would be FAIL otherwise.
func (sl *Stall) runs(r *node) bool {
	longSilent := r.PingSent != 0 && sl.env.Since(r.PingSent) > sl.env.Cfg.NodeTimeout*7/4
	return sl.nodes.Answers(r) || sl.count(r, memberIdle) > 0 || (longSilent && !r.IsFail())
}

// count returns how many other voters have just found a member in a condition.
func (sl *Stall) count(member *node, c condition) (voters int) {
	for w, s := range sl.sightings {
		if w.member == member.ID && w.asked != member.ID && sl.shows(s, c) {
			voters++
		}
	}
	return voters
}

// shows reports whether a sighting is recent, and of a member in a condition.
func (sl *Stall) shows(s sighting, c condition) bool {
	return s.condition == c && sl.env.Since(s.at) <= newsTime
}

// conditionOf returns what self knows about a member of a leader's set. n may be nil.
func (sl *Stall) conditionOf(n, leader *node) condition {
	const withoutData = model.HealthLoading | model.HealthUnsynced | model.HealthMissedWrites | model.HealthNotInSync
	switch {
	case n == nil || n != sl.self && !sl.nodes.Answers(n):
		return memberGone
	case n != sl.self && sl.env.Since(n.DataRecv) > newsTime:
		return memberUnknown
	case n.Health == 0 || n.Health.Any(withoutData) || n.Shard != leader.Shard: // Redis and Valkey tell no health
		return memberGone
	case n == sl.self && (sl.env.Local.Stopping || sl.env.Local.Applying && n.Health.Any(model.HealthDiskError)):
		return memberGone
	case n == sl.self && sl.env.Local.Applying:
		return memberBusy
	}
	return memberIdle
}

// refresh pings a member before self's news of it is too old. n may be nil.
func (sl *Stall) refresh(n *node) {
	if n != nil && n != sl.self && n.Out != nil && n.PingSent == 0 && sl.env.Since(n.DataRecv) >= newsTime/2 {
		sl.gossip.SendPing(n)
	}
}

// answer handles SafeAskMember.
func (sl *Stall) answer(l *link, leader *node, member model.NodeID) {
	n := sl.nodes.Get(&member)
	sl.refresh(n)
	sl.links.Send(l, sl.shard.safeMessage(model.SafeMember, append(member[:], byte(sl.conditionOf(n, leader)))))
}

// hearAnswer handles SafeMember.
func (sl *Stall) hearAnswer(sender *node, member model.NodeID, c condition) {
	if set := sl.leader.lead.set; sl.since == 0 || set == nil || !set.Has(member) {
		return
	}
	if c == memberBusy {
		sl.busyAt = sl.env.Now.Mono
		if !sender.Health.Any(model.HealthLinkDown) { // a full sync is the result of a broken link
			sl.excusedAt = sl.env.Now.Mono
		}
	}
	if sender.ID != member && !sl.voters.IsVoter(sender) {
		return
	}
	if sl.sightings == nil {
		sl.sightings = map[witness]sighting{}
	}
	sl.sightings[witness{sender.ID, member}] = sighting{c, sl.env.Now.Mono}
}

func (sl *Stall) noteCutOff() {
	if !sl.shard.CutOff() {
		return
	}
	if sl.env.Since(sl.lastCutOff) > sl.env.Cfg.NodeTimeout*5/4 {
		sl.firstCutOff = sl.env.Now.Mono
	}
	sl.lastCutOff = sl.env.Now.Mono
}

// flaps reports whether self keeps losing its lease, but is in touch with the voters just often enough
// not to count as failed.
func (sl *Stall) flaps() bool {
	return sl.lastCutOff-sl.firstCutOff >= sl.leader.leaseTime() && sl.env.Since(sl.lastCutOff) <= model.TickPeriod &&
		sl.env.Local.ReplicasNeeded > 0 && sl.shard.InSet() && sl.shard.CutOff() && sl.majority.Reached()
}

// OwnFault reports whether self has had no write confirmed for a node timeout, and no busy member
// explains that, or whether its network flaps.
func (sl *Stall) OwnFault() bool { return sl.flaps() || sl.unexplainedSince(sl.busyAt) }

// unexplainedSince reports whether the stall is a long one, and its last explanation is out of date.
func (sl *Stall) unexplainedSince(at model.Millis) bool {
	return sl.long && sl.since != 0 && sl.env.Since(sl.since) >= newsTime && sl.env.Since(at) > max(sl.env.Cfg.NodeTimeout/2, newsTime)
}
