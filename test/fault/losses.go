package fault

import (
	"slices"
	"time"
)

// Which writes a change of leadership may lose. Each function records gaps in a group's ledger.

// ledBy reports whether n is the primary that serves a group or a part of it, and since when.
func (g *group) ledBy(n *node) (since time.Duration, leads bool) {
	if n == g.other {
		return g.otherAt, true
	}
	return g.ownedAt, n == g.owner
}

func (r *run) forcedToLead(n *node) bool { return r.ordered(n) && n.order.kind == orderForced }

// judgeTakeover is called when a group passes from its owner to n.
func (r *run) judgeTakeover(g *group, n *node) {
	old := g.owner
	g.forced, g.exporter = r.forcedToLead(n) || g.contestedAt != never, nil
	switch m := g.moveTo(n.shard); {
	case n.shard == g.shard:
		r.judgeFailover(g, old, n)
	case m != nil:
		r.judgeArrival(g, m, n)
	case g.contestedAt != never: // n has what its shard had of the slot, if anything
		g.gaps = append(g.gaps, gap{from: n.has[g.index], to: r.now(), allowed: true})
		if g.move != nil {
			g.gaps = append(g.gaps, gap{from: 0, to: r.now(), allowed: true, shard: g.move.to})
		}
	case g.other != nil && g.other.shard == n.shard && g.move != nil:
		r.judgeReturn(g, n)
	default:
		g.forbid(0, r.now(), "%s took the slot from %s, of another shard, although nobody moved it", n, old)
	}
}

// judgeFailover is called when n has replaced old, a primary of its own shard.
func (r *run) judgeFailover(g *group, old, n *node) {
	has, promoted := n.has[g.index], n.promotedAt == r.now()
	switch {
	case r.judgeMembers(g, n):
	case promoted && r.ordered(n) && !r.forcedToLead(n) && g.contestedAt == never && r.promptSince(n.order.at-time.Second) &&
		old.servedSince(n.order.at):
		g.forbid(has, r.now(), "%s took over from %s in a graceful failover, which must lose nothing", n, old)
	case promoted && !r.forcedToLead(n) && g.contestedAt == never && r.awaitedAtStop(old, n):
		g.forbid(has, r.now(), "%s took over after the shutdown of %s, which had to wait for it", n, old)
	case promoted && r.handedOver(old, n) && !r.forcedToLead(n) && g.contestedAt == never && old.suspectedAt < n.takeoverRequest.at &&
		r.lag == 0 && max(r.cutAt+time.Second, r.pauseAt) < n.takeoverRequest.at:
		g.forbid(has, r.now(), "%s could not serve and handed over to %s, which must lose nothing", old, n)
	case promoted && !r.ordered(n) && old.up() && (!old.opened || old.openedAt == r.now()) && old.suspectedAt < old.startedAt:
		loaded := max(old.has[g.index], has)
		g.forbid(has, loaded, "%s restarted with the write and handed over to %s, which lacks it", old, n)
		g.allowLoss(n, n.process, loaded, r.now())
	default:
		g.allowLoss(n, n.process, has, r.now())
	}
}

// cleanStop describes the SHUTDOWN of a node's last process.
type cleanStop struct {
	askedAt  time.Duration
	done     bool          // the process had served, and has exited
	openedAt time.Duration // since when it had served
}

func (n *node) noteCleanStop() { n.stop.done, n.stop.openedAt = n.opened, n.openedAt }

// servedSince reports whether n has served from before t on, until now or until it was shut down after t.
// Only a crash interrupts a planned step.
func (n *node) servedSince(t time.Duration) bool {
	if n.process == nil {
		return n.stop.done && n.stop.openedAt < t && n.stop.askedAt >= t
	}
	return n.opened && n.openedAt < t
}

// awaitedAtStop reports whether old was shut down while its replica n was running and known to it.
func (r *run) awaitedAtStop(old, n *node) bool {
	since := old.stop.askedAt - time.Second
	return old.stop.done && old.servedSince(since) && n.servedSince(since) && r.promptSince(since) && r.layoutAt < since
}

// judgeRestart is called when a primary begins to serve what it has loaded.
func (r *run) judgeRestart(n *node) {
	for _, g := range r.groups {
		if _, leads := g.ledBy(n); leads {
			r.judgeLoaded(g, n)
		}
	}
}

// judgeReinstated is called when n has been promoted. If it already was the primary, and has only
// restarted from a nodes.conf in which it is a replica, it now begins to serve what it has loaded.
func (r *run) judgeReinstated(n *node) {
	for _, g := range r.groups {
		if n != g.owner || g.ownedAt >= n.startedAt || r.judgeMembers(g, n) {
			continue
		}
		from := n.has[g.index]
		for _, other := range r.replicasOf(n) {
			if has := other.has[g.index]; has > from && !r.ordered(n) && r.reaches(n, other) {
				g.forbid(from, has, "%s became the primary again without the write, while %s had it and was reachable", n, other)
				from = has
			}
		}
		g.allowLoss(n, n.process, from, r.now())
	}
}

// judgeLoaded allows for the loss of what neither a primary nor its reachable replicas must have.
func (r *run) judgeLoaded(g *group, n *node) {
	if r.judgeMembers(g, n) {
		return
	}
	from, survivor := n.has[g.index], n.process
	for _, replica := range r.replicasOf(n) {
		if has := replica.has[g.index]; has >= from && r.reaches(n, replica) && n.promotedAt < n.startedAt && n.cfg.ClusterLostDataGuard.Get() {
			g.forbid(from, has, "%s restarted without the write and served, while its replica %s had it and was reachable", n, replica)
			from, survivor = has, replica.process
		}
	}
	for _, successor := range r.shardOf(n) {
		if has := successor.has[g.index]; successor != n && has > from && successor.up() && !successor.replica() && successor.startedAt < g.ownedAt && successor.promotedAt > g.ownedAt {
			g.forbid(from, has, "%s had the write when it succeeded %s, but did not take the slot", successor, n)
			from = has
		}
	}
	g.allowLoss(n, survivor, from, r.now())
}

// reaches reports whether a node that has restarted must have heard from another node of its shard.
// It waits 2 s at least.
func (r *run) reaches(n, other *node) bool {
	return other.running() && other.opened && other.startedAt < n.startedAt+time.Second && other.startedAt < r.now()-sampleEvery &&
		r.promptSince(n.startedAt) && !(other.moved && n.moved)
}

// judgeMembers reports whether safe writes allow no loss when n begins to lead its shard, because
// a member of the in-sync set has kept its data.
func (r *run) judgeMembers(g *group, n *node) bool {
	if !r.safe || r.outside || g.contestedAt < r.helpingSince {
		return false
	}
	members := r.shardOf(n)
	if m := g.moveTo(n.shard); m != nil && m.complete != nil && n.shard != g.shard && r.lastGap[n.shard] > m.completedAt {
		// The shard has reported a gap since the import, so later members need not have the imported keys.
		members = slices.DeleteFunc(members, func(o *node) bool { return o.keptSince > m.completedAt })
	}
	i := slices.IndexFunc(members, func(o *node) bool {
		// Files can be damaged in ways that only the comparison with another member shows.
		return o.keptAll && (!n.tampered || o == n || r.reaches(n, o))
	})
	if i >= 0 {
		g.forbid(0, r.now(), "%s became the primary without the write, although %s was in the in-sync set and kept its data", n, members[i])
	}
	return i >= 0
}
