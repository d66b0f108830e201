package fault

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	toolclient "github.com/skeindb/skein/internal/base/client"
)

// explainAfter is how long a node may refuse clients before its status must show why.
const explainAfter = 3 * time.Second

// A refusal is a series of error replies with one code, without a success in between.
type refusal struct{ since, checkedAt time.Duration }

// explanations has, for each error code that a fault may cause, the lines of INFO or CLUSTER
// INFO of which one must be there while it lasts. Codes without lines need no status.
var explanations = map[string][]string{
	"CLUSTERDOWN": {"cluster_state:fail"},
	"LOADING":     {"loading:1", "cluster_state:fail"},
	"MISCONF":     {"aof_last_write_status:err", "aof_last_bgrewrite_status:err", "rdb_last_bgsave_status:err"},
	"NOREPLICAS":  nil,
	"TRYAGAIN":    nil,
	"UNBLOCKED":   nil,
	"NOGROUP":     nil,
	"BUSYGROUP":   nil,
}

// checkRefusal judges an error reply to a client.
func (r *run) checkRefusal(g *group, w *write, p *process, problem string) {
	n := w.node
	problem = strings.TrimPrefix(problem, "EXECABORT Transaction discarded because of: ")
	code, _, _ := strings.Cut(problem, " ")
	if strings.HasPrefix(problem, "ERR Script attempted") && strings.Contains(problem, "while the cluster is down") {
		code = "CLUSTERDOWN"
	}
	lines, known := explanations[code]
	if !known || r.NoFaults {
		r.fail(checkRefusal, "%s answered %v with an error that no fault explains: %s", n, w.command, problem)
	}
	if strings.HasPrefix(problem, "CLUSTERDOWN The cluster is down") {
		if w.command[0] == "EXISTS" && !r.safe && p.cfg.ClusterAllowReadsWhenDown.Get() && p.changedAt < w.sent-time.Second {
			r.fail(checkServes, "%s refused a read, although it has cluster-allow-reads-when-down yes: %s", n, problem)
		}
		began := p.openedAt // a primary waits for 2 s after its start, and a pause may have interrupted that
		if p.pausedAt > began && p.pausedAt-began < 2*time.Second {
			began = p.resumedAt
		}
		if len(r.nodes) == 1 && p.opened && w.sent-began > explainAfter && r.diskAt < w.sent-time.Second {
			r.fail(checkServes, "%s is the only node, so nobody can have replaced it, but it refused %v: %s", n, w.command, problem)
		}
	}
	if strings.HasSuffix(code, "GROUP") {
		return // the consumer group is created on demand
	}
	series := p.refusals[code]
	if series == nil {
		series = &refusal{since: r.now(), checkedAt: r.now()}
		p.refusals[code] = series
		r.note(n.name, "refuses clients: %s", problem)
	}
	if lines != nil && problem != "CLUSTERDOWN Hash slot not served" && r.now()-series.checkedAt > explainAfter {
		series.checkedAt = r.now()
		go r.checkExplanation(g, n, p, code)
	}
}

// checkExplanation fails if a node refuses a write again and again for a second while its
// status shows no reason.
func (r *run) checkExplanation(g *group, n *node, p *process, code string) {
	began, problem := r.now(), ""
	for range 5 {
		replies, err := r.commands(n, []string{"SELECT", strconv.Itoa(g.db)}, []string{"CLUSTER", "INFO"}, []string{"INFO", "persistence"}, probe(g))
		if err != nil || n.process != p {
			return
		}
		status := toolclient.Fields(replies[1].Text() + replies[2].Text())
		shown := func(line string) bool { name, value, _ := strings.Cut(line, ":"); return status[name] == value }
		if n.server.Bus().View().Safe.Given(g.slot) {
			return // the node works, and the reply says that this slot has been given away
		}
		if problem = firstError(replies[3:]); !strings.HasPrefix(problem, code) || slices.ContainsFunc(explanations[code], shown) {
			return
		}
		time.Sleep(250 * time.Millisecond)
	}
	if p.resumedAt < began {
		r.fail(checkRefusal, "%s keeps answering %q, but its status has none of %v", n, problem, explanations[code])
	}
}

// probe returns a write whose result nobody checks.
func probe(g *group) []string { return []string{"SET", g.tag + "probe", "1"} }

// dismisses reports whether n may close a connection after this error reply, so that a Sentinel client
// looks for the primary again (docs/reference/cluster.md).
func dismisses(n *node, problem string) bool {
	v := n.state.View
	return v != nil && v.SoleOwner() != nil && v.Voters.Mode.Auto() && (strings.HasPrefix(problem, "MOVED") || strings.HasPrefix(problem, "CLUSTERDOWN"))
}

// checkSilence judges a request that got no reply.
func (r *run) checkSilence(w *write, p *process, err error) {
	if r.NoFaults {
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			r.fail(checkOverload, "%s closed the connection after %v", w.node, w.command)
		}
		return
	}

	const aftermath = 12 * time.Second // of a fault or an action; writes wait during a failover or a shutdown
	if p == w.node.process && r.pending == 0 && max(r.stepAt, r.helpedAt) < w.sent-aftermath && r.calmSince(w.sent-aftermath) {
		if r.grantCluster(w.node) {
			return
		}
		how := "closed the connection"
		if errors.Is(err, os.ErrDeadlineExceeded) {
			how = "did not answer"
		}
		r.fail(checkRefusal, "%s %s after %v, although no fault was in effect", w.node, how, w.command)
	}
}

// wake describes a pause of the whole cluster.
type wake struct {
	pausedAt time.Duration
	pending  bool // the cluster was settled when all of its nodes were paused
	checking bool // checkWake is running
}

func (r *run) pauseNodes(args []string) {
	settled := r.settled() && r.pending == 0 && r.calmSince(r.now()-2*r.longestTimeout()) && r.stepAt < r.now()-r.longestTimeout()
	for _, n := range r.selected(args[0]) {
		r.pause(n)
	}
	r.wake.pausedAt, r.wake.pending = r.now(), settled && !r.safe && !slices.ContainsFunc(r.nodes, (*node).running) // a lease that has run out takes an election
}

func (r *run) resumeNodes(args []string) {
	for _, n := range r.selected(args[0]) {
		r.resume(n)
	}
	if r.wake.pending && r.stepAt == r.wake.pausedAt && !slices.ContainsFunc(r.nodes, (*node).paused) {
		r.wake.checking = true
		go r.checkWake()
	}
	r.wake.pending = false
}

// checkWake checks a cluster whose nodes were all paused and resumed together. Nobody can have
// been replaced, so it must serve within a second, on the links that it had.
func (r *run) checkWake() {
	defer func() { r.wake.checking = false }()
	dials := func() (total int) {
		for _, n := range r.filter((*node).up) {
			total += n.net.Dials(busPort)
		}
		return total
	}
	woke, before := r.now(), dials()
	time.Sleep(time.Second)
	// The primary of the only shard closes its clients' connections when it finds itself without a majority.
	if n := r.groups[0].owner; n.up() && n.console != nil && n.state.View != nil && n.state.View.SoleOwner() != nil && n.state.View.Voters.Mode.Auto() {
		n.console.Close()
		n.console = nil
	}
	for ; r.now() < woke+2*time.Second; time.Sleep(200 * time.Millisecond) {
		if problem := r.notServing(); problem != "" && r.stepAt <= woke {
			r.fail(checkServes, "%s after all nodes were resumed together, %s", seconds(r.now()-woke), problem)
		}
	}
	// A link on which a ping was under way may be replaced. A node that is gone is dialled again and again.
	gone := slices.ContainsFunc(r.nodes, func(n *node) bool { return n.retired })
	if made := dials() - before; made > len(r.nodes) && !gone && r.stepAt <= woke {
		r.fail(checkServes, "the nodes replaced %d healthy bus links after all of them were resumed together", made)
	}
}
