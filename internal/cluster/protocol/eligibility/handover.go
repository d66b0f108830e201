package eligibility

import "github.com/skeindb/skein/internal/cluster/model"

// A hand-over is a coordinated failover: the primary pauses, and the replica stands for election only
// when it has the primary's whole stream. So it loses no acknowledged write, and cannot promote a
// worse copy. If the replica does not catch up, nothing changes. A primary whose safe writes are stalled
// yields to a member of its in-sync set instead, which need not catch up.

const (
	// restTimeouts is how many node timeouts pass before a node that has handed over is chosen for a
	// hand-over itself. Trouble that follows the clients, such as an endless script, would otherwise pass
	// the role back and forth. The time doubles with each hand-over, and so does that between attempts.
	restTimeouts = 10
	maxDoublings = 6
	// forgetTime is how long after its last rest a node begins with the shortest one again.
	forgetTime model.Millis = 3600_000
	logPeriod  model.Millis = 60_000
)

// HandOver replaces a primary that answers on the bus but cannot serve.
type HandOver struct {
	*deps
	sickSince model.Millis // since when self is a primary that cannot serve; 0: it is not
	attempts  int          // since then
	retryAt   model.Millis
	lastAsked *node
	loggedAt  model.Millis

	handOvers int // in a row
	restUntil model.Millis
}

func (ho *HandOver) resting() bool {
	return ho.env.Now.Mono < ho.restUntil || ho.attempts > 0 // tick has yet to notice the hand-over
}

func (ho *HandOver) tick() {
	cfg, now := &ho.env.Cfg, ho.env.Now.Mono
	if ho.attempts > 0 && ho.self.IsReplica() {
		if ho.env.Since(ho.restUntil) > forgetTime {
			ho.handOvers = 0
		}
		ho.restUntil = now + restTimeouts*cfg.NodeTimeout<<min(ho.handOvers, maxDoublings)
		ho.handOvers++
	} else if ho.host.InManualFailover() || ho.yield.Active() {
		return
	}
	trouble := ho.self.Health & model.HealthCannotServe
	stalled := trouble.Any(model.HealthWritesStalled)
	if stalled && !ho.yield.Helps() {
		trouble &^= model.HealthWritesStalled
	}
	ho.env.NoteSince(&ho.sickSince, trouble != 0 && ho.self.ServesSlots() && cfg.HealthFailover)
	if ho.sickSince == 0 {
		ho.attempts, ho.retryAt, ho.lastAsked = 0, 0, nil
		return
	}
	if ho.env.Since(ho.sickSince) < ho.patience(trouble) || now < ho.retryAt || ho.recovery.Active() || !ho.majority.Reached() {
		return
	}
	r, handTo := ho.healthyReplica(), func(r *node) { ho.Ask(r, false) }
	if stalled {
		r, handTo = ho.yield.Successor(), ho.yield.To
	}
	event := model.Event{Level: model.LevelWarn, Slot: -1, Info: trouble.String()}
	switch {
	case r != nil:
		ho.retryAt = now + max(cfg.NodeTimeout, 2*cfg.ManualFailoverTimeout)<<min(ho.attempts, maxDoublings)
		ho.attempts++
		ho.lastAsked = r
		handTo(r)
		event.What = "This primary cannot serve, and asks a replica to take over"
		ho.out.LogEvent(event, r)
	case len(ho.self.Replicas) > 0 && ho.env.Since(ho.loggedAt) >= logPeriod:
		ho.loggedAt = now
		event.What = "This primary cannot serve, and has no healthy replica to take over"
		ho.out.LogEvent(event, nil)
	}
}

// healthyReplica returns the replica to ask next, or nil.
func (ho *HandOver) healthyReplica() *node {
	healthy := func(r *node) bool { return r.Health == model.HealthKnown }
	if r := ho.best(ho.self, func(r *node) bool { return healthy(r) && r != ho.lastAsked }); r != nil {
		return r
	}
	return ho.best(ho.self, healthy)
}

// patience returns for how long self may have a trouble before it hands over. That discards the
// commands that are running, so a slow one gets more time.
func (ho *HandOver) patience(trouble model.Health) model.Millis {
	cfg := &ho.env.Cfg
	switch {
	case trouble.Any(model.HealthWritesStalled): // it has lasted for a node timeout already
		return 0
	case trouble&^model.HealthBlocked != 0:
		return cfg.NodeTimeout
	case ho.voters.State().Mode.Auto() && ho.self.SlotCount == model.SlotCount:
		return max(cfg.NodeTimeout, cfg.SoleBusyTimeout)
	}
	return max(cfg.NodeTimeout, cfg.BusyTimeout)
}

// Ask asks a replica for a coordinated failover. With force, it goes on alone if its primary is silent.
func (ho *HandOver) Ask(r *node, force bool) {
	payload := append(r.Primary.ID[:], 0)
	if force {
		payload[model.IDLen] = 1
	}
	ho.links.Send(r.Out, ho.links.PeerMessage(model.PeerSwitch, payload))
}

// Successor returns the best replica to replace p at an operator's request, or nil if none is fit.
// silent says that p does not answer, so that its replicas need no link to it.
func (ho *HandOver) Successor(p *node, silent bool) *node {
	unfit := model.HealthNotElectable | model.HealthLoading
	if !silent {
		unfit |= model.HealthLinkDown
	}
	healthy := ho.best(p, func(r *node) bool { return !r.Health.Any(unfit | model.HealthCannotServe) })
	if healthy == nil || !silent {
		return healthy
	}
	// No replica can catch up with a silent primary, so data counts for more than health, as in an
	// election. A successor that cannot serve then hands over without a loss.
	if newest := ho.best(p, func(r *node) bool { return !r.Health.Any(unfit) }); ho.ranking.Compare(newest, healthy) > 0 {
		return newest
	}
	return healthy
}

// best returns the replica of p with the most data among those that are fit, reachable and willing.
func (ho *HandOver) best(p *node, fit func(*node) bool) (best *node) {
	for _, r := range p.Replicas {
		reachable := r == ho.self || ho.works(r) && r.Features&model.FeatureWatch != 0
		if reachable && fit(r) && !r.Is(model.FlagNoFailover) && (best == nil || ho.ranking.Compare(r, best) > 0) {
			best = r
		}
	}
	return best
}

// works reports whether another node answers and is not suspected.
func (d *deps) works(n *node) bool {
	return d.nodes.Answers(n) && !n.Is(model.FlagPFail|model.FlagFail)
}
