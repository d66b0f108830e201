package fault

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/server"
)

// sampleEvery is how often the monitor looks at the nodes. It also looks before each step.
const sampleEvery = 50 * time.Millisecond

// observed is what the monitor knows of a node.
type observed struct {
	state           server.State // the last sample; View is nil until the process has been seen
	seenUp          time.Duration
	suspectedAt     time.Duration // when a primary last had it as FAIL
	cutOffAt        time.Duration // when it last said so, as a primary with safe writes during a cut
	linkedSince     time.Duration // when its link to a primary last came up
	promotedAt      time.Duration
	shard           model.NodeID
	follows         model.NodeID // its primary; zero if it is one
	order           order
	takeoverRequest takeoverRequest
	unapplied       int64
	lacksWrite      bool // a command of its primary has failed here, and it has not caught up since
	lost            bool // a fault has taken the machine or its identity
	console         *connection
}

// An order is the operator's request that a replica take over.
type order struct {
	kind  int
	at    time.Duration
	delay time.Duration // how long the node may take to begin
}

const (
	orderGraceful = iota + 1
	orderForced
)

// history has the last time at which each kind of fault was in effect.
type history struct {
	cutAt, pauseAt, diskAt, downAt time.Duration
	hinderedAt                     map[[2]*node]time.Duration // see noteHindrances
	epochAt                        map[uint64]time.Duration   // when each current epoch was first seen
	epoch                          uint64
	winners                        map[uint64]*node // of elections, by epoch
}

func newHistory() history {
	return history{cutAt: longAgo, pauseAt: longAgo, diskAt: longAgo, downAt: longAgo, epochAt: map[uint64]time.Duration{},
		winners: map[uint64]*node{}, hinderedAt: map[[2]*node]time.Duration{}}
}

// promptSince reports whether nothing has delayed messages between running nodes since t.
func (r *run) promptSince(t time.Duration) bool {
	return r.lag == 0 && max(r.cutAt+time.Second, r.pauseAt, r.diskAt) < t // TCP takes a moment to recover from a cut
}

// calmSince reports whether no fault has been in effect since t.
func (r *run) calmSince(t time.Duration) bool { return r.promptSince(t) && r.downAt < t }

func (r *run) noteFaults() {
	now := r.now()
	if r.cut {
		r.cutAt = now
	}
	for _, n := range r.nodes {
		r.noteHindrances(n)
		if n.paused() || r.longCommands > 0 {
			r.pauseAt = now
		}
		if n.disk.faulty() && !n.retired {
			r.diskAt = now
		}
		if n.member && (!n.up() || !n.opened) || n.lost && n.seenUp >= now-2*sampleEvery {
			r.downAt = now
		}
	}
}

func (r *run) monitor() {
	for tick := 1; ; tick++ {
		time.Sleep(sampleEvery)
		for _, n := range r.nodes {
			if n.drift > 0 && n.running() && tick%2 == 0 {
				gain := time.Duration(n.drift * float64(2*sampleEvery))
				n.skew += gain
				n.clock.Move(gain)
			}
		}
		r.sample()
	}
}

// sample looks at all nodes, and judges every change of leadership since the last look.
func (r *run) sample() {
	states := make([]server.State, len(r.nodes))
	for i := range states { // State may block, so nothing is changed yet
		if n := r.nodes[i]; n.up() {
			p := n.process
			if state := p.server.State(); p == n.process {
				states[i] = state
			}
		}
	}
	r.noteFaults()
	var promoted, restarted []*node
	for i, state := range states {
		n := r.nodes[i]
		if state.View == nil || !n.up() {
			continue
		}
		wasReplica := n.replica()
		r.update(n, state)
		n.wasPrimary = n.wasPrimary || !n.replica()
		switch {
		case n.replica() || !n.member:
		case wasReplica:
			promoted, n.promotedAt = append(promoted, n), r.now()
		case !n.opened && !state.Loading:
			restarted = append(restarted, n)
		}
		if !n.opened && !state.Loading {
			n.opened, n.openedAt = true, r.now()
		}
	}
	for _, n := range r.nodes {
		r.trackSuspicion(n)
	}
	for _, w := range r.watches {
		w.update()
	}
	for _, n := range promoted {
		r.judgePromotion(n)
		r.judgeEpoch(n)
		r.judgeReinstated(n)
	}
	for _, n := range restarted {
		r.judgeRestart(n)
	}
	for _, g := range r.groups {
		r.trackOwner(g, promoted)
	}
	for _, n := range r.nodes {
		if n.up() && n.state.View != nil {
			r.trackReplication(n)
			r.trackAOF(n)
		}
	}
	r.trackSafe()
}

func (r *run) update(n *node, state server.State) {
	old, me, now := n.state, state.View.Myself(), r.now()
	if n.shard != me.ShardID && me.Flags.Has(model.FlagReplica) {
		for _, g := range r.groups {
			n.dropGroup(g) // what it has is another shard's
		}
		n.keptAll = n.keptAll && n.follows == me.Primary // the in-sync set was another shard's too
		if old.View != nil && n.follows != me.Primary && n.fullSyncAt < n.seenUp {
			n.unsynced = true
		}
	}
	n.state, n.seenUp, n.shard, n.follows = state, now, me.ShardID, me.Primary
	if old.View == nil || old.View.Myself().Primary != me.Primary || old.View.State != state.View.State || old.Loading != state.Loading ||
		old.Repl.LinkUp != state.Repl.LinkUp {
		r.note(n.name, "is %s", r.role(n))
	}
	if state.Repl.LinkUp && !old.Repl.LinkUp {
		n.linkedSince, n.unsynced = now, false
	}
	if state.Unapplied > n.unapplied && n.opened {
		n.lacksWrite, n.mark = true, nil
	}
	n.unapplied = state.Unapplied
	if r.safe && r.cut && me.Health.Any(model.HealthCutOff) {
		n.cutOffAt = now
	}
	for ; r.epoch < state.View.CurrentEpoch; r.epoch++ {
		r.epochAt[r.epoch+1] = now
	}
}

// trackSuspicion records when any voter has a primary as FAIL. Its successor was no voter yet.
func (r *run) trackSuspicion(n *node) {
	for _, voter := range r.nodes {
		if v := voter.state.View; v != nil && voter.up() && voter.mayVote() && (voter.shard != n.shard || voter.promotedAt < r.now()) {
			if seen := v.Node(n.id); seen != nil && seen.Flags.Has(model.FlagFail) {
				n.suspectedAt = r.now()
			}
		}
	}
}

// noteSuspicion catches a FAIL in a node's log, since it may be cleared before the next sample.
func (r *run) noteSuspicion(voter *node, record slog.Record) {
	if !voter.mayVote() || !strings.HasPrefix(record.Message, "node failed") {
		return
	}
	record.Attrs(func(a slog.Attr) bool {
		for _, n := range r.nodes {
			if a.Key == "node" && a.Value.Resolve().String() == n.id.String() {
				n.suspectedAt = r.now()
			}
		}
		return true
	})
}

// notePassedOrder follows an operator's TAKEOVER that a node passes on to the one with the best data.
func (r *run) notePassedOrder(from *node, record slog.Record) {
	if !strings.HasPrefix(record.Message, "CLUSTER FAILOVER TAKEOVER is passed on") || !r.forcedToLead(from) {
		return
	}
	record.Attrs(func(a slog.Attr) bool {
		for _, n := range r.nodes {
			if a.Key == "node" && a.Value.Resolve().String() == n.id.String() {
				n.order = from.order
			}
		}
		return true
	})
}

// noteFullSync catches the end of a full sync in a node's log, since the link may be down again at the
// next sample.
func (r *run) noteFullSync(p *process, record slog.Record) {
	if strings.HasSuffix(record.Message, "REPLICA sync started") {
		p.syncAttempts++
	}
	if strings.HasSuffix(record.Message, "sync: Finished with success") {
		p.fullSyncAt, p.unsynced = r.now(), false
	}
}

// trackOwner follows the claims to a group's slot.
func (r *run) trackOwner(g *group, promoted []*node) {
	for _, n := range r.nodes {
		if !n.claims(g) {
			continue
		}
		epoch := n.state.View.Myself().ConfigEpoch
		old := g.owner
		givenUp := old.up() && old.opened && !old.claims(g) && old.state.View.Owner(g.slot) != nil && old.state.View.Owner(g.slot).ID == n.id
		if n != old && (epoch > g.epoch || givenUp) {
			r.note(n.name, "takes over group %d from %s, in epoch %d", g.index, old, epoch)
			r.judgeTakeover(g, n)
			g.owner, g.ownedAt, g.epoch = n, r.now(), epoch
			if n.shard == g.shard {
				g.failovers = append(g.failovers, g.ownedAt)
			} else {
				g.other, g.otherAt, g.claimKnown, g.targetCutOff, g.shards = old, longAgo, false, false, append(g.shards, n.shard)
			}
		}
		if n == g.owner {
			g.shard, g.epoch, n.has[g.index] = n.shard, max(g.epoch, epoch), max(r.now(), 0)
		}
	}
	r.trackOther(g, promoted)
	for _, n := range r.nodes {
		if n.replica() && n.shard != g.shard && (g.other == nil || n.shard != g.other.shard) && g.moveTo(n.shard) == nil {
			n.dropGroup(g)
		}
	}
}

// ordered reports whether the operator's order to take over may still be in effect.
func (r *run) ordered(n *node) bool {
	const manualFailoverTime = 10 * time.Second // twice cluster-manual-failover-timeout
	return n.order.kind != 0 && (r.now()-n.order.at-n.order.delay < manualFailoverTime || !r.promptSince(n.order.at) && !r.promptSince(r.now()-manualFailoverTime))
}

// judgePromotion checks that a replica which has become a primary was allowed to.
func (r *run) judgePromotion(n *node) {
	if r.NoFaults {
		r.fail(checkOverload, "%s was promoted", n)
	}
	i := slices.IndexFunc(r.groups[:], func(g *group) bool { return n.state.View.Mine.Has(g.slot) && g.owner != n })
	if i < 0 || r.ordered(n) || r.safe && n.state.View.Myself().ConfigEpoch < r.groups[i].epoch { // its votes came too late to count
		return
	}
	if n.cfg.ClusterReplicaNoFailover.Get() == config.NoFailoverYes && n.changedAt < r.now()-2*n.timeout() {
		r.fail(checkElected, "%s was promoted without an operator, although it has cluster-replica-no-failover yes", n)
	}
	if n.lacksWrite {
		r.fail(checkElected, "%s was promoted, although it could not apply a command of its primary and has not synced since", n)
	}
	old := r.groups[i].owner
	if r.groups[i].shard != n.shard {
		return // its shard has got the slot by a move
	}
	if n.unsynced {
		r.fail(checkElected, "%s was promoted, although it has not synced since it came from another shard", n)
	}
	if n.state.View.Myself().ConfigEpoch < r.groups[i].epoch {
		return // another replica has won a later election, so n replaces nobody
	}
	began := r.epochAt[n.state.View.Myself().ConfigEpoch] - 2*sampleEvery
	if !old.running() || !old.opened || old.openedAt >= began || !old.wasPrimary {
		return // a primary that is starting may hand over, and one with an old nodes.conf may start as a replica
	}
	if max(old.suspectedAt, old.cutOffAt) < began && !r.handedOver(old, n) {
		r.fail(checkDeposed, "%s replaced %s, which was running and which no voter had as FAIL during the election", n, old)
	}
	if r.calmSince(began - 4*r.longestTimeout() - 2*time.Second) {
		r.fail(checkDeposed, "%s replaced %s, although no fault had been in effect for four node timeouts", n, old)
	}
}

func (n *node) replica() bool {
	return n.state.View != nil && n.state.View.Myself().Flags.Has(model.FlagReplica)
}

// claims reports whether the node has its data and takes itself for the owner of a group's slot.
func (n *node) claims(g *group) bool {
	return n.member && n.up() && n.opened && !n.replica() && n.state.View.Mine.Has(g.slot)
}

func (n *node) owns(slots *model.SlotSet) bool {
	return n.up() && n.state.View != nil && n.state.View.Mine.Overlaps(slots)
}

// primaryOf returns the node that n follows, n if it is a primary, or nil if that is unknown.
func (r *run) primaryOf(n *node) *node {
	if n == nil || n.follows.IsZero() {
		return n
	}
	for _, p := range r.nodes {
		if p.id == n.follows {
			return p
		}
	}
	return nil
}

func (r *run) replicasOf(p *node) []*node {
	return r.filter(func(n *node) bool { return n.member && n != p && n.follows == p.id })
}

func (r *run) shardOf(n *node) []*node {
	return r.filter(func(o *node) bool { return o.member && o.shard == n.shard })
}

func (r *run) longestTimeout() (longest time.Duration) {
	for _, n := range r.nodes {
		if n.process != nil {
			longest = max(longest, n.timeout())
		}
	}
	return longest
}

// knownToAll reports whether n and all running members have completed their handshakes.
func (r *run) knownToAll(n *node) bool {
	knows := func(a, b *node) bool { return a.up() && a.server.State().View.Node(b.id) != nil }
	return !slices.ContainsFunc(r.members(), func(o *node) bool { return o.running() && !(knows(o, n) && knows(n, o)) })
}

// settled reports whether all members run, agree on their roles and serve, with all replicas connected.
func (r *run) settled() bool { return r.unsettled() == "" }

// unsettled returns a reason why the cluster is not settled, or "".
func (r *run) unsettled() string {
	members := r.members()
	for _, n := range members {
		v := n.state.View
		if !n.running() || v == nil {
			return n.name + " is not running"
		}
		if n.state.Loading || v.State != model.StateOK || n.replica() && (!n.state.Repl.LinkUp || n.mark == nil) {
			return n.name + " is " + r.role(n)
		}
		for _, other := range members {
			if seen := v.Node(other.id); seen == nil || seen.Primary != other.follows || seen.Flags.Any(model.FlagFail|model.FlagPFail) {
				return fmt.Sprintf("%s does not see %s as %s", n, other, r.role(other))
			}
		}
		for _, g := range r.groups {
			if owner := v.Owner(g.slot); owner == nil || owner.ID != g.owner.id {
				return fmt.Sprintf("%s does not see %s as the owner of slot %d", n, g.owner, g.slot)
			}
		}
	}
	return ""
}

// role describes a node's state.
func (r *run) role(n *node) string {
	if !n.up() || n.state.View == nil {
		return "down"
	}
	text := "a primary"
	if n.replica() {
		text = "a replica of " + n.follows.String()
		if p := r.primaryOf(n); p != nil {
			text = "a replica of " + p.name
		}
		if !n.state.Repl.LinkUp {
			text += ", link down"
		}
	}
	if n.state.Loading {
		text += ", loading"
	}
	if n.state.View.State != model.StateOK {
		text += ", cluster_state:fail"
	}
	return text
}

// describe lists all members with their roles and groups.
func (r *run) describe() string {
	var parts []string
	for _, n := range r.members() {
		text := n.name + " is " + r.role(n)
		for _, g := range r.groups {
			if g.owner == n {
				text += fmt.Sprintf(", group %d", g.index)
			}
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}
