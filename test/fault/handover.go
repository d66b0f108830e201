package fault

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// What a slot migration promises (docs/reference/cluster.md, "What a fault can lose"). A move
// excuses no loss by itself. It says which nodes must have the data that has moved, and the
// ledger then judges a failover or a restart as at any other time.

// How long a node waits for a replica that does not confirm what has moved.
const (
	migrateSlotsPatience = 5 * time.Second
	deletionPatience     = time.Second // of the source of a MIGRATE
)

// A transfer is the passage of keys from one shard to another.
type transfer struct {
	move *move
	// keys are those of one MIGRATE, without the hash tag. Nil stands for all keys: in an atomic
	// move, and for the CLUSTER SETSLOT MIGRATING without which clients do not find moved keys.
	keys       []string
	sent, done time.Duration
	failed     bool // copies may be at the target, and the keys still at the source
	// The source or the target had been replaced, so its shard has missed the transfer.
	staleSource, staleTarget bool
	// The replicas that must know of the transfer, at the source and at the target.
	left, arrived []*process
}

func (t *transfer) carries(key string) bool { return t.keys == nil || slices.Contains(t.keys, key) }

// undoneBy reports whether a gap may have taken the transfer from a shard, whose replicas that
// were waited for are given.
func (t *transfer) undoneBy(g *gap, shard model.NodeID, waitedFor []*process) bool {
	return g.allowed && !g.returned && g.shard == shard && g.from <= t.done && t.sent <= g.to && !slices.Contains(waitedFor, g.survivor)
}

// lostInMove reports whether a key may have lost a write because of a fault during a move.
func (l *ledger) lostInMove(w *write, key string) bool {
	for _, t := range l.transfers {
		if t.carries(key) && (l.lostOnArrival(t, w) || t.move.kind == byKeys && l.shadowed(t, w)) {
			return true
		}
	}
	// A collection is deleted with its last element, and the next element then goes to the target.
	// If the source's shard loses the deletion, the key is at both.
	return (key == listSet || key == memberSet) && slices.ContainsFunc(l.transfers, func(t *transfer) bool {
		m := t.move
		return m.kind == byKeys && m.during(w.sent, w.answered) && slices.ContainsFunc(l.gaps, func(g gap) bool {
			return g.allowed && g.shard == m.from && m.during(g.to, g.to)
		})
	})
}

// lostOnArrival reports whether the target's shard may have lost the keys, with a write to them.
func (l *ledger) lostOnArrival(t *transfer, w *write) bool {
	if t.keys == nil && t.move.kind == byKeys {
		return false
	}
	return t.staleTarget && w.sent <= t.done ||
		slices.ContainsFunc(l.gaps, func(g gap) bool { return w.sent <= g.to && t.undoneBy(&g, t.move.to, t.arrived) })
}

// shadowed reports whether a write may be hidden or overwritten by a second copy of its key.
func (l *ledger) shadowed(t *transfer, w *write) bool {
	m := t.move
	if t.keys != nil && t.failed && m.during(w.sent, w.answered) && w.answered >= t.sent && (w.removes || w.shard == m.to) {
		return true
	}
	undone := t.staleSource || slices.ContainsFunc(l.gaps, func(g gap) bool { return m.during(g.to, g.to) && t.undoneBy(&g, m.from, t.left) })
	return undone && (m.ended == 0 || w.sent <= m.ended) && (t.keys == nil || w.answered >= t.sent)
}

// during reports whether a span of time overlaps the move.
func (m *move) during(from, to time.Duration) bool {
	return to >= m.began && (m.ended == 0 || from <= m.ended)
}

// beginMove records that the operator is about to start a move.
func (r *run) beginMove(kind moveKind, source, target *node, groups ...*group) *move {
	r.sample()
	m := &move{kind: kind, source: source, target: target, from: source.shard, to: target.shard, groups: groups, began: r.now()}
	for _, g := range groups {
		g.move, g.moves, g.shards = m, append(g.moves, m), append(g.shards, m.to)
		for _, n := range r.nodes {
			if n.shard == m.to {
				n.dropGroup(g)
			}
		}
		if v := source.state.View; kind == byKeys && (v == nil || !v.Safe.Given(g.slot)) { // a given slot cannot be opened
			g.other, g.otherAt = target, longAgo
			for _, n := range r.shardOf(target) { // the operator may have chosen a primary that has just been replaced
				if !n.replica() && n.promotedAt > g.other.promotedAt && slices.ContainsFunc(r.groups[:], func(o *group) bool { return o.owner == n }) {
					g.other, g.otherAt = n, n.promotedAt
				}
			}
		}
	}
	if kind != byKeys {
		m.importer, m.replicas = target.process, r.watchReplicas(target, target)
	}
	r.lastMove = m
	return m
}

// transfer records a command of a key-by-key move, which send sends to the source.
func (r *run) transfer(g *group, keys []string, send func() error) error {
	r.sample()
	m := g.move
	t := &transfer{move: m, sent: r.now(), done: never, failed: true,
		staleSource: m.source != g.owner && m.source != g.other, staleTarget: m.target != g.owner && m.target != g.other}
	for _, key := range keys {
		t.keys = append(t.keys, strings.TrimPrefix(key, g.tag))
	}
	g.transfers = append(g.transfers, t)
	left, arrived := r.watchReplicas(m.source, m.source), r.watchReplicas(m.target, m.source)
	// A source that knows of the target's failure and of its successor must keep its keys.
	knowsReplaced := func() bool {
		v := m.source.state.View
		if r.safe || v == nil || g.other == nil || !m.source.up() || !m.source.cfg.ClusterMigrateWaitsReplicas.Get() {
			return false
		}
		old, successor := v.Node(m.target.id), v.Node(g.other.id)
		return old != nil && successor != nil && old.Flags.Has(model.FlagFail) && successor.ConfigEpoch > old.ConfigEpoch
	}
	known := knowsReplaced()
	err := send()
	r.sample()
	t.staleTarget = t.staleTarget && !(known && knowsReplaced())
	t.done, t.failed, t.arrived = r.now(), err != nil, r.endWatch(arrived)
	// Until its replicas know, the source lets nobody write to the keys, here or at the target.
	if knowing := r.endWatch(left); t.done-t.sent < deletionPatience {
		t.left = knowing
	}
	return err
}

// A replicaWatch finds the replicas of a primary for which a node has to wait: those that are
// connected, and that the node does not suspect, from the beginning of the watch to its end.
// With safe writes the in-sync set decides instead (judgeMembers).
type replicaWatch struct {
	primary, waiter *node
	processes       [2]*process // of those two
	replicas        []*node
	since           time.Duration
}

func (r *run) watchReplicas(primary, waiter *node) *replicaWatch {
	w := &replicaWatch{primary: primary, waiter: waiter, processes: [2]*process{primary.process, waiter.process}, since: r.now()}
	if !r.safe && waiter.up() && primary.up() && waiter.cfg.ClusterMigrateWaitsReplicas.Get() {
		w.replicas = r.replicasOf(primary)
	}
	w.update()
	r.watches = append(r.watches, w)
	return w
}

// update ends the promise if any replica is in doubt, because the wait is for a number of them.
func (w *replicaWatch) update() {
	if len(w.replicas) == 0 || w.processes != [2]*process{w.primary.process, w.waiter.process} {
		return
	}
	v := w.waiter.server.Bus().View()
	if slices.ContainsFunc(w.replicas, func(n *node) bool {
		seen := v.Node(n.id)
		return !n.up() || !n.state.Repl.LinkUp || n.syncedAt < n.linkedSince || !n.net.ConnectedTo(w.primary.net, clientPort) ||
			seen == nil || seen.Primary != w.primary.id || seen.Flags.Any(model.FlagFail|model.FlagPFail)
	}) {
		w.replicas = nil
	}
}

// endWatch returns the processes of the replicas that had to be waited for.
func (r *run) endWatch(w *replicaWatch) (processes []*process) {
	r.watches = slices.DeleteFunc(r.watches, func(o *replicaWatch) bool { return o == w })
	for _, n := range w.replicas {
		if n.up() && n.startedAt < w.since {
			processes = append(processes, n.process)
		}
	}
	return processes
}

// handOver is the state of an atomic move.
type handOver struct {
	importer *process // the target's, when the move began
	replicas *replicaWatch
	// complete has, once the importer has claimed the slots or ended, the time before which the
	// source had acknowledged all its writes.
	complete    *watermarks
	completedAt time.Duration
}

// completeImport records what the target's shard must have if it gets the slots. If the importer
// has ended, that shows only later: it may have saved its claim, or a replica may finish the move.
func (r *run) completeImport(m *move) {
	if m.kind == byKeys || m.complete != nil {
		return
	}
	m.complete, m.completedAt = new(watermarks), r.now()
	replicas := r.endWatch(m.replicas)
	if m.kind == byMigrateSlots && r.now()-m.began >= migrateSlotsPatience {
		replicas = nil
	}
	for _, g := range m.groups {
		at := g.lastAcked + 1
		m.complete[g.index] = at
		if g.shard == m.to {
			continue
		}
		for _, n := range r.filter((*node).up) {
			if slices.Contains(replicas, n.process) {
				n.raise(g, at)
			}
		}
		if n := m.target; n.process == m.importer {
			if n.raise(g, at); n.cfg.AppendOnly.Get() && n.changedAt < m.began {
				n.raiseAOF(g, at)
			}
		}
	}
}

// endImports is called when a node's process ends.
func (r *run) endImports(n *node) {
	for _, g := range r.groups {
		for _, m := range g.moves {
			if m.importer == n.process {
				r.completeImport(m)
			}
		}
	}
}

// moveTo returns the move that may have brought a group to a shard, or nil.
// A key-by-key move that its source has not begun counts only if there is no other.
func (g *group) moveTo(shard model.NodeID) (found *move) {
	for _, m := range slices.Backward(g.moves) {
		if m.to != shard || m.ended != 0 && m.ended <= g.ownedAt {
			continue
		}
		if m.kind != byKeys || slices.ContainsFunc(g.transfers, func(t *transfer) bool { return t.move == m && !t.failed }) {
			return m
		}
		found = cmp.Or(found, m)
	}
	return found
}

// judgeArrival decides which writes may be lost when a move has brought a group to n.
func (r *run) judgeArrival(g *group, m *move, n *node) {
	old := g.owner
	// The source's own process holds its writers back, but a successor may not hear of the claim at once.
	g.forced = g.forced || !r.promptSince(m.began) || !old.up() || old.startedAt > m.began
	if m.kind == byKeys {
		if g.other != nil && g.other != n {
			r.judgeFailover(g, g.other, n)
		}
		return
	}
	r.completeImport(m)
	complete := m.complete[g.index]
	g.transfers = append(g.transfers, &transfer{move: m, sent: m.began, done: complete - 1})
	if n.process != m.importer {
		r.judgeLoaded(g, n)
	}
	if old.up() && old.startedAt < m.began && old == m.source {
		g.exporter = old.process
	}
}

// judgeReturn decides which writes may be lost when the source's shard takes a slot back. It may
// do so if most voters have never heard of the target's claim. The target was then cut off.
func (r *run) judgeReturn(g *group, n *node) {
	if g.other != n {
		r.judgeFailover(g, g.other, n)
	}
	if g.claimKnown {
		g.forbid(0, r.now(), "%s took the slot back, although most voters knew that %s owned it", n, g.owner)
		return
	}
	if r.calmSince(g.move.began) {
		g.forbid(0, r.now(), "%s took the slot back from %s, although there was no fault", n, g.owner)
		return
	}
	g.forced = true
	if g.move.kind != byKeys { // after MIGRATE the target has the only copy, and must keep it
		g.gaps = append(g.gaps, gap{from: g.move.began, to: r.now(), shard: g.shard, allowed: true, returned: true})
		if complete := g.move.complete; complete != nil {
			g.blameTarget(n.shard, g.shard, g.move.began, complete[g.index])
		}
	}
}

// trackOther follows the primary of the second shard that may serve keys of a group: the other
// side of an open slot, or a source that has not heard of the target's claim.
func (r *run) trackOther(g *group, promoted []*node) {
	if g.other == nil {
		return
	}
	for _, n := range promoted {
		if n != g.other && n.shard == g.other.shard && n.shard != g.shard {
			r.judgeFailover(g, g.other, n)
			g.other, g.otherAt, g.forced = n, r.now(), g.forced || r.forcedToLead(n)
		}
	}
	knows := func(n *node) bool {
		owner := n.state.View.Owner(g.slot)
		return owner != nil && owner.ShardID == g.shard
	}
	voters := r.voters()
	// Voters who hear of the claim only when a cut-off target returns do not count until it serves again.
	v := g.owner.state.View
	g.targetCutOff = v != nil && v.State != model.StateOK && (g.targetCutOff || v.Myself().Health.Any(model.HealthCutOff))
	if !g.targetCutOff && len(voters) > 0 && len(slices.DeleteFunc(slices.Clone(voters), func(n *node) bool { return !knows(n) })) > voters[0].state.View.Voters.Count/2 {
		g.claimKnown = true
	}
	switch n := g.other; {
	case n.shard == g.shard || !n.member && len(r.shardOf(n)) == 0:
		g.other = nil
	case !n.up() || !n.opened:
	case !g.move.open() && knows(n):
		g.other = nil
	case !n.replica():
		n.has[g.index] = r.now()
	}
}

// leftovers returns where a move has left keys, or hidden a slot, after the cluster has settled.
// Such keys take memory, and come back to life when the slot does.
func (r *run) leftovers() string {
	for _, g := range r.groups {
		for _, n := range r.members() {
			switch keys, hidden := n.server.SlotKeys(g.slot); {
			case keys > 0 && n.shard != g.shard:
				return fmt.Sprintf("%s still has %d keys of slot %d, which belongs to %s", n, keys, g.slot, g.owner)
			case hidden:
				return fmt.Sprintf("%s still hides slot %d", n, g.slot)
			}
		}
	}
	return ""
}
