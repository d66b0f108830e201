package fault

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Clients never write the same element twice. Each item is added once and perhaps removed,
// so the final data shows for every acknowledged write whether it has survived. Whether a
// loss is allowed follows from the gaps that the monitor has recorded.

// A write is a command that changes data, and what came of it.
type write struct {
	command  []string
	outcome  outcome
	node     *node
	shard    model.NodeID // of node, at that time
	removes  bool         // it deletes a key or an element
	sent     time.Duration
	answered time.Duration
	// stale is set if a node answered that had been replaced already. The write is then lost,
	// and excused says whether the node could not know yet.
	stale, excused bool
	counted        bool // among the allowed losses
}

type outcome int

const (
	refused outcome = iota // the command was not executed
	unknown                // no reply came
	acked
)

func (w *write) is(o outcome) bool { return w != nil && w.outcome == o }

// An item is a key, or an element of a collection.
type item struct {
	set     string // the name of the collection; "" for a key
	id      string
	add     *write
	remove  *write
	expires time.Duration // its time to live; 0 if it has none that ends during a run
}

// key returns the name of the key that holds the item, without the hash tag.
func (it *item) key() string {
	switch it.set {
	case keySet:
		return it.id
	case pendingSet:
		return streamSet
	}
	return it.set
}

// A gap is a span of time whose writes the primary of a shard may lack from now on.
type gap struct {
	from, to time.Duration
	shard    model.NodeID // zero for any
	survivor *process     // whose data the shard goes on with
	allowed  bool
	returned bool   // the source of a move has taken the slot back, with all that it had
	reason   string // why it is not allowed
}

// ledger is the history of one group.
type ledger struct {
	items         []*item
	overwrites    []*write // of the group's register, in order
	blindPops     int      // pops without a reply, each of which may have taken any element
	explainedPops int      // those of them that the audit has matched with an element, and no longer counts there
	missed        []miss   // writes whose effect a later command did not find
	doublePops    []doublePop
	inOrder       []string // elements of the list that the client of the proxy port has added
	gaps          []gap
	transfers     []*transfer
	allowedLosses int
	promise
}

type miss struct {
	check string
	write *write
	key   string
}

// A doublePop is an element that two pops have returned. The one that counts as undone is missed[index].
type doublePop struct {
	item  *item
	index int
}

// blameTarget is called when the source of a move takes the slot back. Where both sides have popped
// an element since the move began, it is the target's pop that is undone, and the source's must last.
// The target had to know of the source's pops before the time complete.
func (l *ledger) blameTarget(source, target model.NodeID, began, complete time.Duration) {
	for _, d := range l.doublePops {
		m := &l.missed[d.index]
		if kept := d.item.remove; m.write.shard == source && kept.shard == target && kept.answered >= began && m.write.answered >= complete {
			m.write, d.item.remove = kept, m.write
		}
	}
}

// allowLoss allows for the loss of what the shard of n was told between two times.
func (l *ledger) allowLoss(n *node, survivor *process, from, to time.Duration) {
	l.gaps = append(l.gaps, gap{from: from, to: to, shard: n.shard, survivor: survivor, allowed: true})
}

// forbid records what to report if writes between two times are lost, and nothing allows that.
func (l *ledger) forbid(from, to time.Duration, format string, args ...any) {
	l.gaps = append(l.gaps, gap{from: from, to: to, reason: fmt.Sprintf(format, args...)})
}

func (l *ledger) find(set, id string) *item {
	for _, it := range slices.Backward(l.items) {
		if it.id == id && it.set == set {
			return it
		}
	}
	return nil
}

// excuse reports whether the documentation allows that a key has lost a write, and if not, why not.
func (l *ledger) excuse(w *write, key string) (allowed bool, reason string) {
	allowed, reason = w.excused || l.lostInMove(w, key), "no failover or restart explains the loss"
	if w.stale {
		reason = w.node.name + " had been replaced and should have refused it"
	}
	for _, g := range l.gaps {
		if w.answered >= g.from && w.sent <= g.to && !w.stale && (g.shard.IsZero() || g.shard == w.shard) {
			allowed, reason = allowed || g.allowed, cmp.Or(g.reason, reason)
		}
	}
	if allowed && l.strict && w.sent > l.reportedTo {
		return false, "safe writes allow no loss here, and cluster_safe_gaps reports none"
	}
	return allowed, reason
}

// torn returns a transaction or script of which only one key has the effect, or "". That is allowed
// only if the other key may have been lost, or exist twice, because of a move.
func (l *ledger) torn(data map[string][]string) string {
	for _, it := range l.items {
		other, paired := map[string]string{pairSet: pairHash, pairHash: pairSet}[it.set]
		if !paired || slices.Contains(data[it.set], it.id) || !slices.Contains(data[other], it.id) {
			continue
		}
		w := *it.add
		if w.is(unknown) {
			w.answered = never
		}
		if !l.lostInMove(&w, it.set) && !l.lostInMove(&w, other) || l.strict && w.sent > l.reportedTo {
			return fmt.Sprintf("%s has %s, and %s does not", other, it.id, it.set)
		}
	}
	return ""
}

// markIfStale decides, when a write is acknowledged, whether its node had been replaced before
// it could run the command. A primary that is cut off serves until its node timeout is over,
// and one that is replaced by force serves until it hears of it. One that was only paused
// must not serve at all (cluster-wake-guard), nor must the source of an atomic move.
func (r *run) markIfStale(g *group, w *write, p *process) {
	if w.node != g.owner {
		r.sample()
	}
	replacedAt := g.ownedAt
	switch {
	case w.node == g.owner:
		g.lastAcked = w.answered
		return
	case g.move.open() && w.node == g.other:
		return
	case g.move.open() && g.other != nil && w.shard == g.other.shard:
		replacedAt = g.otherAt
	}
	if max(w.sent, p.resumedAt) <= replacedAt || p.pausedAt > w.sent && w.sent <= replacedAt {
		return
	}
	timeout := time.Duration(p.cfg.ClusterNodeTimeout.Get()) * time.Millisecond
	since := w.sent - max(replacedAt, p.openedAt, p.resumedAt)
	w.stale = true
	switch {
	case p == g.exporter, p.successors[g.index] == g.owner && replacedAt < p.resumedAt:
	case g.forced || !p.cfg.ClusterWakeGuard.Get():
		w.excused = since < 2*sampleEvery+2*r.lag || !r.promptSince(w.sent-time.Second)
	case r.cutAt > replacedAt-timeout-time.Second || r.lag > 0 || r.diskAt > replacedAt-time.Second:
		w.excused = since < 2*timeout+time.Second
	default: // the voters had a shorter timeout, or had not yet cleared FAIL
		w.excused = w.sent-replacedAt < 2*sampleEvery && p.resumedAt < replacedAt || p.resumedAt-p.pausedAt < timeout && since < 2*sampleEvery
	}
}

// noteReplacedInPause is called when a node resumes. After a long pause it must hear from a majority
// before it serves, so no partition excuses a write to a slot of which all others know the new owner.
func (r *run) noteReplacedInPause(n *node) {
	long := r.now()-n.pausedAt > max(n.timeout(), time.Second)+200*time.Millisecond
	for _, g := range r.groups {
		unaware := func(o *node) bool {
			v := o.state.View
			return o != n && (!o.up() || v == nil || v.Owner(g.slot) == nil || v.Owner(g.slot).ID != g.owner.id)
		}
		n.successors[g.index] = nil
		if long && !g.forced && n.cfg.ClusterWakeGuard.Get() && !slices.ContainsFunc(r.members(), unaware) {
			n.successors[g.index] = g.owner
		}
	}
}

// audit compares a group's final data, the IDs in each collection, with its history.
func (r *run) audit(g *group, data map[string][]string, register string, readAt time.Duration) {
	for _, set := range collections {
		for i, id := range data[set] {
			it := g.find(set, id)
			if slices.Contains(data[set][:i], id) {
				r.fail(checkData, "%s%s has %s twice", g.tag, set, id)
			}
			if set != pendingSet && (it == nil || it.add.is(refused)) {
				r.fail(checkData, "%s%s has %s, which was refused or never written", g.tag, set, id)
			}
		}
	}
	for _, it := range g.items {
		present := slices.Contains(data[it.set], it.id)
		switch {
		case it.expires > 0:
			if present && r.expired(g, it, readAt) {
				r.fail(checkDeleted, "%s%s exists, although it has expired", g.tag, it.id)
			}
		case present && it.remove.is(acked):
			g.missed = append(g.missed, miss{checkDeleted, it.remove, it.key()})
		case !present && it.add.is(acked) && (it.remove == nil || it.remove.is(refused)):
			if allowed, _ := g.excuse(it.add, it.key()); !allowed && it.set == listSet && g.blindPops > 0 {
				g.blindPops, g.explainedPops = g.blindPops-1, g.explainedPops+1
				continue
			}
			g.missed = append(g.missed, miss{checkLost, it.add, it.key()})
		}
	}
	r.auditRegister(g, register)
	r.auditOrder(g, data[listSet])
	if problem := g.torn(data); problem != "" {
		r.fail(checkData, "a transaction or script was applied in part: in group %d, %s", g.index, problem)
	}
	r.judgeMisses(g)
}

// auditRegister counts as missed all writes after the one whose value has survived.
func (r *run) auditRegister(g *group, value string) {
	last := slices.IndexFunc(g.overwrites, func(w *write) bool { return w.command[2] == value })
	if value != "" && (last < 0 || g.overwrites[last].is(refused)) {
		r.fail(checkData, "%s%s is %s, which was refused or never written", g.tag, registerKey, value)
	}
	if last >= 0 && g.overwrites[last].is(unknown) {
		return // it may have been executed after the later ones
	}
	for _, w := range g.overwrites[last+1:] {
		if w.is(acked) {
			g.missed = append(g.missed, miss{checkLost, w, registerKey})
		}
	}
}

func (r *run) judgeMisses(g *group) {
	var forbidden []miss
	for _, m := range g.missed {
		switch allowed, _ := g.excuse(m.write, m.key); {
		case !allowed && !slices.Contains(forbidden, m):
			forbidden = append(forbidden, m)
		case allowed && !m.write.counted:
			m.write.counted = true
			g.allowedLosses++
		}
	}
	if len(forbidden) == 0 {
		return
	}
	r.noteExcuses(g)
	first := slices.MinFunc(forbidden, func(a, b miss) int { return int(a.write.sent - b.write.sent) })
	_, reason := g.excuse(first.write, first.key)
	r.fail(first.check, "%d acknowledged writes to group %d are undone; the first is %v, which %s acknowledged at %s: %s",
		len(forbidden), g.index, first.write.command, first.write.node, seconds(first.write.answered), reason)
}

// noteExcuses adds to the timeline what may have cost a group writes.
func (r *run) noteExcuses(g *group) {
	for _, gap := range g.gaps {
		if gap.allowed && gap.to >= 0 {
			r.note("", "group %d may lose what shard %.6s was told from %s to %s", g.index, gap.shard, seconds(gap.from), seconds(gap.to))
		}
	}
	for _, t := range g.transfers {
		if t.keys != nil {
			r.note("", "group %d: %s sent %v to %s from %s to %s, failed: %t", g.index, t.move.source, t.keys, t.move.target, seconds(t.sent), seconds(t.done), t.failed)
		}
	}
}

// expired reports whether a key has expired by every node's clock at time t. MIGRATE sends the time to live, so the time
// for which the key was under way does not count.
func (r *run) expired(g *group, it *item, t time.Duration) bool {
	for _, sent := range g.transfers {
		if slices.Contains(sent.keys, it.id) {
			t -= max(sent.done-sent.sent, 0)
		}
	}

	skew := time.Duration(0)
	for _, n := range r.nodes {
		skew = max(skew, n.skew)
	}
	return it.add.is(acked) && t > it.add.answered+it.expires+skew+10*time.Millisecond
}
