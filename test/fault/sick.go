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

// noteHandOver catches that request in a primary's log. Of the faults here, only a failing disk
// keeps a primary from serving, and with safe writes whatever stalls its stream. A long command does not.
func (r *run) noteHandOver(primary *node, record slog.Record) {
	if record.Message != "This primary cannot serve, and asks a replica to take over" {
		return
	}
	stalled := r.safe && max(r.cutAt, r.diskAt, r.suspendedAt) > r.now()-2*primary.timeout()
	if !primary.disk.hasFailed && !stalled {
		r.fail(checkDeposed, "%s asks to be replaced, although its disk has never failed and nothing has stalled its stream", primary)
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
