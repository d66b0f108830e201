package fault

import (
	"fmt"
	"slices"
	"time"
)

// Clients never write the same element twice. Each item is added once and perhaps removed,
// so the final data shows for every acknowledged write whether it has survived. Whether a
// loss is allowed follows from the gaps that the monitor has recorded.

// A write is a command that changes data, and what came of it.
type write struct {
	command  []string
	outcome  outcome
	node     *node
	sent     time.Duration
	answered time.Duration
	// stale is set if a node answered that had been replaced already. The write is then lost,
	// and excused says whether the node could not know yet.
	stale, excused bool
	judged         bool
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

// A gap is a span of time whose writes the group's primary may lack from now on.
type gap struct {
	from, to time.Duration
	allowed  bool
	reason   string // why it is not allowed
}

// ledger is the history of one group.
type ledger struct {
	items         []*item
	overwrites    []*write // of the group's register, in order
	blindPops     int      // pops without a reply, each of which may have taken any element
	explainedPops int      // those of them that the audit has matched with an element, and no longer counts there
	missed        []miss   // writes whose effect a later command did not find
	gaps          []gap
	divided       bool // a failover or restart has hit the slot while its keys were at two nodes
	allowedLosses int
	promise
}

type miss struct {
	check string
	write *write
}

func (l *ledger) addGap(from, to time.Duration, allowed bool, format string, args ...any) {
	l.gaps = append(l.gaps, gap{from, to, allowed, fmt.Sprintf(format, args...)})
}

func (l *ledger) find(set, id string) *item {
	for _, it := range slices.Backward(l.items) {
		if it.id == id && it.set == set {
			return it
		}
	}
	return nil
}

// excuse reports whether the documentation allows the loss of a write, and if not, why not.
func (l *ledger) excuse(w *write) (allowed bool, reason string) {
	if l.strict {
		return l.excuseSafe(w)
	}
	if w.excused {
		return true, ""
	}
	reason = "no failover or restart explains the loss"
	if w.stale {
		reason = w.node.name + " had been replaced and should have refused it"
	}
	for _, g := range l.gaps {
		if w.answered >= g.from && w.sent <= g.to && !w.stale {
			if g.allowed {
				return true, ""
			}
			reason = g.reason
		}
	}
	return false, reason
}

// markIfStale decides, when a write is acknowledged, whether its node had been replaced before
// it could run the command. A primary that is cut off serves until its node timeout is over,
// and one that is replaced by force serves until it hears of it. One that was only paused
// must not serve at all (cluster-wake-guard).
func (r *run) markIfStale(g *group, w *write, p *process) {
	if w.node != g.owner {
		r.sample()
	}
	if w.node == g.owner || g.move.open() || max(w.sent, p.resumedAt) <= g.ownedAt || p.pausedAt > w.sent && w.sent <= g.ownedAt {
		return
	}
	timeout := time.Duration(p.cfg.ClusterNodeTimeout.Get()) * time.Millisecond
	since := w.sent - max(g.ownedAt, p.openedAt, p.resumedAt)
	w.stale = true
	switch {
	case g.forced || !p.cfg.ClusterWakeGuard.Get():
		w.excused = since < 2*sampleEvery+2*r.lag || !r.promptSince(w.sent-time.Second)
	case r.cutAt > g.ownedAt-timeout-time.Second || r.lag > 0 || r.diskAt > g.ownedAt-time.Second:
		w.excused = since < 2*timeout+time.Second
	default: // the voters had a shorter timeout, or had not yet cleared FAIL
		w.excused = w.sent-g.ownedAt < 2*sampleEvery && p.resumedAt < g.ownedAt || p.resumedAt-p.pausedAt < timeout && since < 2*sampleEvery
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
			if present && r.expired(it, readAt) {
				r.fail(checkDeleted, "%s%s exists, although it has expired", g.tag, it.id)
			}
		case present && it.remove.is(acked):
			g.missed = append(g.missed, miss{checkDeleted, it.remove})
		case !present && it.add.is(acked) && (it.remove == nil || it.remove.is(refused)):
			if allowed, _ := g.excuse(it.add); !allowed && it.set == listSet && g.blindPops > 0 {
				g.blindPops, g.explainedPops = g.blindPops-1, g.explainedPops+1
				continue
			}
			g.missed = append(g.missed, miss{checkLost, it.add})
		}
	}
	r.auditRegister(g, register)
	if !g.divided && !slices.Equal(slices.Sorted(slices.Values(data[pairSet])), slices.Sorted(slices.Values(data[pairHash]))) {
		r.fail(checkData, "a transaction or script was applied in part: %s%s has %v, %s%s has %v", g.tag, pairSet, data[pairSet], g.tag, pairHash, data[pairHash])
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
			g.missed = append(g.missed, miss{checkLost, w})
		}
	}
}

func (r *run) judgeMisses(g *group) {
	var forbidden []miss
	for _, m := range g.missed {
		if m.write.judged {
			continue
		}
		m.write.judged = true
		if allowed, _ := g.excuse(m.write); allowed {
			g.allowedLosses++
		} else {
			forbidden = append(forbidden, m)
		}
	}
	if len(forbidden) == 0 {
		return
	}
	first := slices.MinFunc(forbidden, func(a, b miss) int { return int(a.write.sent - b.write.sent) })
	_, reason := g.excuse(first.write)
	r.fail(first.check, "%d acknowledged writes to group %d are undone; the first is %v, which %s acknowledged at %s: %s",
		len(forbidden), g.index, first.write.command, first.write.node, seconds(first.write.answered), reason)
}

// expired reports whether a key has expired by every node's clock at time t.
func (r *run) expired(it *item, t time.Duration) bool {
	skew := time.Duration(0)
	for _, n := range r.nodes {
		skew = max(skew, n.skew)
	}
	return it.add.is(acked) && t > it.add.answered+it.expires+skew+10*time.Millisecond
}
