package fault

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/test/fault/memnet"
)

// Overload is a name for Generate that is no ingredient. With it nothing breaks, but the links between
// nodes are slow, and clients offer more than fits (load.go).
const Overload = "overload"

// checkOverload says that a busy cluster gets slower, and that nothing else happens.
const checkOverload = "overload"

// drainWithin is far longer than the links need for the greatest load that is generated.
const drainWithin = 10 * time.Minute

// overload generates such a schedule.
func (g *generator) overload() Schedule {
	if g.rnd.IntN(3) == 0 {
		g.Shards, g.Voters = [][]string{{g.newNode(), g.newNode(), g.newNode()}}, true
	} else {
		for range 3 {
			g.Shards = append(g.Shards, []string{g.newNode(), g.newNode()})
		}
	}
	g.NoFaults, g.timeout, g.Clients = true, 5*time.Second, []string{"strings", "lists"}
	g.config("all", fmt.Sprint("cluster-node-timeout ", g.timeout.Milliseconds()))
	g.config("all", "proxy-port "+proxyPortText)
	g.config("all", "memory-reserve 256mb")
	if g.rnd.IntN(2) == 0 {
		// An owner sends nothing while its replicas catch up, and the user's proxy-timeout limits that wait.
		g.config("all", "cluster-safe-writes yes")
		g.config("all", fmt.Sprint("proxy-timeout ", drainWithin.Milliseconds()))
	}

	rateKB := 250 + g.rnd.IntN(250)
	sizeKB := func(longest time.Duration) int { return 1 + int(g.upTo(longest).Seconds()*float64(rateKB)) }
	nodes := slices.Clone(g.names)
	g.step(0, "rate", rateKB)
	g.at += 3 * time.Second

	count := 2 + g.rnd.IntN(3)
	jobAfter := g.rnd.IntN(count)
	for i := range count {
		delay, entry, group := g.upTo(g.timeout), g.one(nodes...), g.rnd.IntN(3)
		switch g.rnd.IntN(6) {
		case 0, 1:
			g.step(delay, "writes", entry, group, rateKB*(2+g.rnd.IntN(9)), g.upTo(g.timeout))
		case 2:
			g.step(delay, "value", entry, group, sizeKB(4*g.timeout))
		case 3:
			messages := []int{1, 50, 500}[g.rnd.IntN(3)]
			g.step(delay, "messages", entry, g.one(clientPortText, proxyPortText), messages, 1+sizeKB(g.timeout)/messages)
		case 4:
			g.step(delay, "long-command n1", g.upTo(g.timeout*3/2))
		default:
			g.step(delay, "reconnects", entry, group, 50+g.rnd.IntN(250))
		}
		if i == jobAfter {
			g.operatorJob()
		}
	}
	if g.rnd.IntN(3) == 0 {
		g.step(0, "costly-stop", 4+g.rnd.IntN(5), time.Duration(10+g.rnd.IntN(20))*time.Millisecond, g.one(clientPortText, proxyPortText))
	}
	return g.Schedule
}

// operatorJob adds a slot move, a full sync or a backup.
func (g *generator) operatorJob() {
	delay := g.upTo(g.timeout)
	switch kind := g.rnd.IntN(4); {
	case kind == 0:
		g.step(delay, "archive")
	case kind == 1 || len(g.Shards) == 1:
		g.step(delay, "add", g.newNode(), "n1")
	default:
		g.step(delay, "move", g.one("n3 0", "n1 2"), g.one("", "import"))
	}
}

// overloadState is what a run without faults keeps track of.
type overloadState struct {
	bytesPerSecond int           // of each node's link; 0: no limit
	loads          int           // clients of load.go that have not finished
	requests       []sentRequest // by the number in their marker
	costly         *costlyLoad   // nil: the run has none
}

// sentRequest counts how often nodes have passed a request on.
type sentRequest struct {
	g      *group
	sends  int
	sentAt time.Duration // when it was first sent
	extra  int           // 1 if its second attempt has followed a SLOW reply
}

// limitRates gives all present and future nodes a slow link.
func (r *run) limitRates(args []string) {
	r.bytesPerSecond = number(args[0]) << 10
	for _, n := range r.nodes {
		n.host.Limit(r.bytesPerSecond)
	}
}

// founders returns the nodes with which the cluster was formed.
func (r *run) founders() []*node { return r.nodes[:len(slices.Concat(r.Shards...))] }

// patience returns how long the operator waits for a reply or a result.
func (r *run) patience() time.Duration {
	if r.NoFaults {
		return drainWithin
	}
	return operatorPatience
}

const markerPrefix = "<request "

var slowReply = []byte(string(engine.Declined) + outage.CodeSlow.With("").Text + "\r\n")

// newMarker returns an argument by which countRequests recognizes a request.
func (r *run) newMarker(g *group) string {
	r.requests = append(r.requests, sentRequest{g: g})
	return fmt.Sprint(markerPrefix, len(r.requests)-1, ">")
}

// countRequests fails the run if nodes pass a request on twice, unless its slot moves. Then it may be sent to the
// new owner, and before that on a private link, if the slot's owner has replied SLOW between the first two attempts.
// The owner may also reply SLOW right after a long command, to keep the write behind those that have waited for it.
func (r *run) countRequests(from *memnet.Process, data []byte) {
	if len(r.requests) == 0 || from == r.office {
		return
	}
	if bytes.Contains(data, slowReply) {
		for _, g := range r.groups {
			if (len(g.moves) > 0 || r.now() < g.owner.claimsUntil) && g.owner.process != nil && g.owner.process.net == from {
				g.divertedAt = r.now()
			}
		}
	}
	for _, rest := range bytes.Split(data, []byte(markerPrefix))[1:] {
		digits, _, whole := bytes.Cut(rest, []byte(">"))
		if !whole {
			continue
		}
		request := &r.requests[number(string(digits))]
		request.sends++
		switch {
		case request.sends == 1:
			request.sentAt = r.now()
		case request.sends == 2 && request.g.divertedAt > request.sentAt:
			request.extra = 1
		}
		if request.sends > 1+len(request.g.moves)+request.extra {
			r.fail(checkOverload, "request %s for group %d was sent %d times", digits, request.g.index, request.sends)
		}
	}
}

// auditOverload waits for the end of the load, and checks that it has done no harm.
func (r *run) auditOverload() {
	drained := r.await(drainWithin, func() bool { return r.loads+r.pending+r.longCommands == 0 && r.settled() })
	if !drained {
		r.fail(checkOverload, "%s after the load, %d clients and %d jobs still wait. %s", drainWithin, r.loads, r.pending, r.unsettled())
	}
	r.awaitReplicas()
	r.note("", "the backlog has drained")

	for _, n := range r.filter((*node).replica) {
		if n.syncAttempts != 1 {
			r.fail(checkOverload, "%s has connected to its primary %d times", n, n.syncAttempts)
		}
	}
	r.checkPrompt()
	if r.costly != nil {
		r.stopUnderCostlyWrites(r.costly)
	}
}

// awaitReplicas waits until each replica has what its primary has now.
func (r *run) awaitReplicas() {
	for _, n := range r.filter((*node).replica) {
		target := r.primaryOf(n).state.Repl.Offset
		caughtUp := r.await(drainWithin, func() bool { return n.state.Repl.Offset >= target })
		if !caughtUp {
			r.fail(checkOverload, "%s does not catch up with its primary", n)
		}
	}
}

// checkPrompt checks that every proxy port serves every group without delay.
func (r *run) checkPrompt() {
	for _, n := range r.members() {
		conn := r.dialLoad(n, proxyPortText)
		for _, g := range r.groups {
			began := r.now()
			conn.call(probe(g)...)
			if took := r.now() - began; took > clientTimeout {
				r.fail(checkOverload, "after the load, a write through %s takes %s", n, seconds(took))
			}
		}
		conn.Close()
	}
}
