package fault

import (
	"log/slog"
	"slices"
	"time"
)

// A takeoverRequest is the request of a primary that cannot serve, as its replica has been sent it.
type takeoverRequest struct {
	from *node
	at   time.Duration
}

// noteHandOver catches that request in a primary's log. Of the faults here, only a failing or hung disk
// keeps a primary from serving, and with safe writes whatever stalls its stream. A long command does not.
func (r *run) noteHandOver(primary *node, record slog.Record) {
	if record.Message != "This primary cannot serve, and asks a replica to take over" {
		return
	}
	stalled := r.safe && r.mayHaveStalled(primary)
	slow := primary.disk.slowest >= primary.timeout() || primary.disk.aofSyncs.length() >= 2*primary.timeout()
	hung := slow && r.diskAt > r.now()-primary.timeout()
	if !primary.disk.hasFailed && !hung && !stalled {
		r.fail(checkDeposed, "%s asks to be replaced, although its disk has never failed or hung and nothing has stalled its stream", primary)
	}
	record.Attrs(func(a slog.Attr) bool {
		for _, n := range r.nodes {
			if a.Key == "node" && a.Value.Resolve().String() == n.id.String() {
				n.takeoverRequest = takeoverRequest{primary, r.now()}
			}
		}
		return true
	})
}

// noteHindrances records, under the key {other, n}, that n cannot answer another node promptly: it is
// suspended, its disk is faulty, or the network between them is cut.
func (r *run) noteHindrances(n *node) {
	slow := n.paused() || n.disk.faulty() && !n.retired
	for _, other := range r.nodes {
		if slow || r.cut && r.net.Obstructed(other.host, n.host) {
			r.hinderedAt[[2]*node{other, n}] = r.now()
		}
	}
}

// mayHaveStalled reports whether a recent fault concerns a primary's safe writes. It must have hindered a
// node of its own shard, or have kept it from the majority of the voters, who renew its lease.
func (r *run) mayHaveStalled(primary *node) bool {
	since := r.now() - 2*primary.timeout()
	hindered := func(n *node) bool {
		at, ever := r.hinderedAt[[2]*node{primary, n}]
		return ever && at > since
	}
	if slices.ContainsFunc(r.shardOf(primary), hindered) {
		return true
	}
	voters := r.filter(func(n *node) bool {
		if v := primary.state.View; v != nil && len(v.Voters.List) > 0 {
			return slices.Contains(v.Voters.List, n.id)
		}
		return n.member && n.state.View != nil && !n.state.View.Mine.Empty()
	})
	missing := 0
	for _, n := range voters {
		if hindered(n) || !n.up() || n.startedAt > since {
			missing++
		}
	}
	return 2*missing >= len(voters) && slices.ContainsFunc(voters, hindered)
}

// handedOver reports whether old's request that n take over may still be in effect.
func (r *run) handedOver(old, n *node) bool {
	const manualFailoverTime = 10 * time.Second
	h := n.takeoverRequest
	return h.from == old && (r.now()-h.at < manualFailoverTime || !r.promptSince(r.now()-manualFailoverTime))
}

// expectPrimary fails the run unless one of the listed nodes owns a group.
func (r *run) expectPrimary(args []string) {
	if !slices.ContainsFunc(r.groups[:], func(g *group) bool { return selects(args[0], g.owner.name) }) {
		r.fail(checkServes, "%s is not a primary: %s", args[0], r.describe())
	}
}
