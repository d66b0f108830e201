package fault

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
)

// convergeWithin covers repl-timeout, after which a replica gives up a dead link, and a full sync.
const convergeWithin = 80 * time.Second

// recover ends all faults, and checks that the cluster serves, converges and has its data.
func (r *run) recover() {
	r.await(time.Minute, func() bool { return !r.wake.checking })
	r.endPartialFaults()
	r.note("", "> the faults end")
	r.sample()
	r.stepAt = r.now()
	if r.models.state != onlyBusy {
		r.models.state = anything
	}
	r.repair()
	for _, n := range r.selected("all") {
		n.drift, n.disk.delay = 0, 0
		n.disk.setFailure("")
		r.resume(n)
	}
	r.supervise()
	r.await(10*time.Minute, func() bool { r.supervise(); return r.pending == 0 })
	r.cancelImports(r.members()...)
	r.introduce()
	r.awaitService()
	r.stopping = true
	r.await(time.Minute, func() bool { return r.clients == 0 })
	r.tidyUp()
	problem := ""
	converges := func() bool {
		return r.await(convergeWithin, func() bool { r.supervise(); problem = r.diverged(); return problem == "" })
	}
	// A shard whose first import has failed has no clients, so nobody has seen it ask for an operator.
	if !converges() && !(r.helpSafe() && converges()) {
		r.fail(checkConverge, "%s after the clients stopped, %s", convergeWithin, problem)
	}
	r.note("", "the cluster has converged: %s", r.describe())
	r.auditSafe()
	r.auditQueues()
	r.auditModels()
	for _, g := range r.groups {
		readAt := r.now()
		data, register := r.readGroup(g)
		r.audit(g, data, register, readAt)
		if r.NoExcuses && r.safe && g.allowedLosses > 0 {
			r.fail(checkLost, "group %d has lost %d acknowledged writes, although only one machine was faulty", g.index, g.allowedLosses)
		}
	}
	if slices.Contains(r.Clients, "pubsub") {
		r.checkBroadcast()
	}
	r.checkSharing()
	r.checkRestores()
}

// supervise starts the nodes that are down. If one refuses its damaged files, they are deleted.
func (r *run) supervise() {
	for _, n := range r.selected("all") {
		if n.process == nil {
			if n.startErr != nil && n.disk.damaged {
				r.note(n.name, "the operator deletes its damaged data files")
				r.deleteFiles(n, "data")
				n.disk.damaged = false
			}
			r.start(n)
		}
	}
}

// introduce sends CLUSTER MEET where nodes cannot find each other by themselves: between two
// that have both changed their address, and between two that have never met.
func (r *run) introduce() {
	r.await(operatorPatience, func() bool {
		r.supervise()
		return !slices.ContainsFunc(r.members(), func(n *node) bool { return !n.up() || n.state.View == nil })
	})
	for _, a := range r.members() {
		for _, b := range r.members() {
			if a != b && a.up() && a.state.View != nil && (a.moved && b.moved || a.state.View.Node(b.id) == nil) {
				r.note(a.name, "gets CLUSTER MEET for %s", b)
				r.command(a, "CLUSTER", "MEET", b.ip, clientPortText)
			}
		}
	}
}

// awaitService fails unless all groups take writes within the bound. The operator helps only
// where the cluster cannot or must not help itself, and then the bound starts again.
func (r *run) awaitService() {
	bound := cmp.Or(r.RecoverWithin, 5*r.longestTimeout()+10*time.Second)
	problem := ""
	serves := func() bool { r.supervise(); r.allowLonePrimaries(); problem = r.notServing(); return problem == "" }
	for helps := 0; !r.await(bound, serves); helps++ {
		if !r.needsNoHelp() && helps < len(r.Shards) && (r.helpCircle() || r.helpSafe() || r.help()) { // one shard may have kept another from recovering
			r.helpedAt = r.now()
			continue
		}
		r.fail(checkServes, "%s after the faults ended, %s (%s)", bound, problem, r.describe())
	}
	r.note("", "the cluster serves")
}

// notServing returns why a group takes no write, or "".
func (r *run) notServing() string {
	for _, g := range r.groups {
		if !g.owner.member || !g.owner.running() {
			return fmt.Sprintf("group %d still belongs to %s, which is gone", g.index, g.owner)
		}
		owner := g.owner
		if _, err := r.inDatabase(owner, g, probe(g)...); err != nil && !(g.move.open() && strings.HasPrefix(err.Error(), "ASK")) {
			return fmt.Sprintf("%s answers a write to group %d with: %v", owner, g.index, err)
		}
	}
	return ""
}

// help does what only an operator may do, and reports whether there was anything.
func (r *run) help() (helped bool) {
	var done []*node
	for _, g := range r.groups {
		old := g.owner
		candidates := r.filter(func(n *node) bool { return n.member && n.up() && n != old && n.follows == old.id })
		if slices.Contains(done, old) || old.member && (!old.state.Loading || len(candidates) == 0) {
			continue
		}
		done = append(done, old)
		if len(candidates) == 0 {
			r.note(old.name, "has no successor: the operator forgets it")
			r.forget(old.id)
			r.sample()
			continue
		}
		best := slices.MaxFunc(candidates, func(a, b *node) int { return cmp.Compare(a.has[g.index], b.has[g.index]) })
		mode := "force"
		switch {
		case old.member: // its files were replaced, or it waits for a replica that must not take over by itself
			replaced := old.tampered && r.logged(old, "data files of this primary were replaced")
			if !replaced && !slices.ContainsFunc(candidates, func(n *node) bool { return n.cfg.ClusterReplicaNoFailover.Get() == config.NoFailoverYes }) {
				continue
			}
			if replaced && r.logged(old, "CLUSTER FAILOVER TAKEOVER") {
				mode = "takeover"
			}
			if !r.logged(old, "CLUSTER FAILOVER") {
				r.fail(checkRefusal, "%s waits for an operator, but its log does not name the command to send", old)
			}
		case !r.hasQuorum():
			mode = "takeover"
		case slices.ContainsFunc(candidates, func(n *node) bool { return r.mustBeElected(n, old, g) }):
			continue
		case best.has[g.index] == 0 || best.lacksWrite:
			mode = "takeover" // it is not known to have a complete copy
		}
		if err := r.failover(best, mode); err != nil {
			r.note(best.name, "refuses: %v", err)
		}
		helped = true
	}
	return r.coverSlots() || helped
}

// helpCircle promotes one of two nodes that follow each other, if its log asks for that.
func (r *run) helpCircle() bool {
	for _, g := range r.groups {
		n, p := g.owner, r.primaryOf(g.owner)
		if p == nil || p == n || r.primaryOf(p) != n || !n.up() || !r.logged(n, "follow each other. Run CLUSTER FAILOVER TAKEOVER") {
			continue
		}
		if p.up() && p.has[g.index] > n.has[g.index] {
			n = p
		}
		if err := r.failover(n, "takeover"); err != nil {
			r.note(n.name, "refuses: %v", err)
		}
		return true
	}
	return false
}

// mustBeElected reports whether Redis would have elected a replica of a primary that is gone.
func (r *run) mustBeElected(n, old *node, g *group) bool {
	if n.cfg.ClusterReplicaNoFailover.Get() == config.NoFailoverYes || n.lacksWrite || n.has[g.index] == 0 {
		return false
	}
	factor := time.Duration(n.cfg.ClusterReplicaValidityFactor.Get())
	// Its data must have been recent enough for some node timeouts after the faults ended.
	return factor == 0 || n.syncedAt > 0 && r.stepAt-n.syncedAt < (factor-4)*n.timeout()
}

// voters returns the running nodes that take themselves for voters.
func (r *run) voters() []*node {
	return r.filter(func(n *node) bool {
		return n.member && n.up() && n.state.View != nil && n.state.View.IsVoter(n.state.View.Myself())
	})
}

// hasQuorum reports whether most voters are there.
func (r *run) hasQuorum() bool {
	voters := r.voters()
	return len(voters) > 0 && len(voters) > voters[0].state.View.Voters.Count/2
}

// coverSlots assigns the slots that nobody claims, as redis-cli --cluster fix does. That is
// needed only when a whole shard is gone, or after CLUSTER FAILOVER TAKEOVER.
func (r *run) coverSlots() bool {
	primaries := r.filter(func(n *node) bool {
		return n.member && n.up() && n.state.View != nil && !n.replica() && !r.isWitness(n)
	})
	shardGone := slices.ContainsFunc(r.groups[:], func(g *group) bool { return !g.owner.member && len(r.replicasOf(g.owner)) == 0 })
	if len(primaries) == 0 || !shardGone && !r.tookOver {
		return false
	}
	successor, add, del := primaries[0], []string{"CLUSTER", "ADDSLOTS"}, []string{"CLUSTER", "DELSLOTS"}
	for slot := range model.SlotCount {
		owner := successor.state.View.Owner(slot)
		awaited := owner != nil && slices.ContainsFunc(r.nodes, func(n *node) bool { return n.lost && n.id == owner.ID && len(r.replicasOf(n)) > 0 })
		if awaited || slices.ContainsFunc(primaries, func(n *node) bool { return n.state.View.Mine.Has(slot) }) {
			continue
		}
		if add = append(add, strconv.Itoa(slot)); owner != nil {
			del = append(del, strconv.Itoa(slot))
		}
	}
	if len(add) == 2 {
		return false
	}
	r.note(successor.name, "gets the %d slots that nobody claims", len(add)-2)
	r.tookOver = true
	for _, g := range r.groups {
		if slices.Contains(add, strconv.Itoa(g.slot)) {
			g.contestedAt = min(g.contestedAt, r.now())
		}
	}
	r.commands(successor, del, add, []string{"CLUSTER", "BUMPEPOCH"})
	return true
}

// tidyUp closes open slots, and adds a node that has lost its identity as a new replica.
func (r *run) tidyUp() {
	for _, n := range r.selected("all") {
		if n.replaces != nil && n.up() {
			r.note(n.name, "has a new identity: the operator resets it and adds it again")
			r.forget(n.replaces.id)
			r.commands(n, []string{"FLUSHALL"}, []string{"CLUSTER", "RESET"})
			if err := r.join(n); err != nil {
				r.fail(checkConverge, "%s cannot be added to the cluster again: %v", n, err)
			}
			r.replicate(n, []string{r.groups[0].owner.name})
		}
	}
	for _, g := range r.groups {
		r.reopenSlot(g)
		var err error
		closes := func() bool {
			return r.await(convergeWithin, func() bool { r.supervise(); err = r.closeSlot(g); return err == nil })
		}
		// The target's shard has no clients yet, so nobody has seen it ask for an operator.
		if g.move.open() && !closes() && !(r.helpSafe() && closes()) {
			r.fail(checkConverge, "the operator cannot close slot %d after an interrupted move: %v", g.slot, err)
		}
	}
}

// diverged returns how the nodes still differ, or "".
func (r *run) diverged() string {
	if problem := r.unsettled(); problem != "" {
		return problem
	}
	if problem := r.votersDiffer(); problem != "" {
		return problem
	}
	for _, n := range r.members() {
		if v := n.server.State().View; v.ManualFailover || v.Myself().Primary != n.follows {
			return n.name + " takes part in a failover"
		}
	}
	for _, g := range r.groups {
		if _, err := r.command(g.owner, "EXISTS", g.tag+"absent"); err != nil {
			return fmt.Sprintf("%s does not serve all of slot %d: %v", g.owner, g.slot, err)
		}
	}
	for _, n := range r.filter(func(n *node) bool { return n.member && n.replica() }) {
		primary := r.primaryOf(n)
		want, err := r.command(primary, "DEBUG", "DIGEST")
		got, err2 := r.command(n, "DEBUG", "DIGEST")
		if err = cmp.Or(err, err2); err != nil {
			return fmt.Sprintf("DEBUG DIGEST fails at %s or %s: %v", primary, n, err)
		}
		if got.Text() != want.Text() {
			return fmt.Sprintf("the data of %s differs from that of its primary %s", n, primary)
		}
	}
	return r.leftovers()
}

// checkBroadcast checks that a published message reaches a subscriber at every node.
func (r *run) checkBroadcast() {
	members, problem := r.members(), ""
	// A bus link may be reconnecting, and an attempt whose message it drops takes clientTimeout.
	delivered := r.await(r.longestTimeout()+time.Second+clientTimeout, func() bool {
		id := r.newID("m")
		r.published[id] = true
		var conns []*connection
		for _, n := range members {
			conn := r.subscribe(n)
			if conn == nil {
				problem = n.name + " refuses SUBSCRIBE"
				return false
			}
			defer conn.Close()
			conns = append(conns, conn)
		}
		r.command(members[0], "PUBLISH", channel, id)
		for i, conn := range conns {
			for got := ""; got != id; {
				message, err := conn.reader.Next()
				if err != nil {
					problem = fmt.Sprintf("a message published at %s does not reach a subscriber at %s", members[0], members[i])
					return false
				}
				got = message.Elems[2].Text()
			}
		}
		return true
	})
	if !delivered {
		r.fail(checkServes, "after the cluster has recovered, %s", problem)
	}
}
