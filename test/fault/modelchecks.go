package fault

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
)

// The checks of models.go follow the table in docs/reference/outages.md. Those about time apply while the run is in one
// of the table's states. The others apply to all runs.

// checkClients says that a client of the proxy port sees what that table promises.
const checkClients = "clients"

const (
	noticeTime = 250 * time.Millisecond // from a client's close until the owner knows, on links without a rate limit
	// oneStall is the wait for a dead replica, after the wait of a write that was under way.
	oneStall = outage.RestartTime + engine.RejoinTime + time.Second
	promptly = time.Second
)

// models is the state of those checks.
type models struct {
	port       string // "" if the run has no models
	writes     map[string]*modelWrite
	troubledAt time.Duration // when a node was last cut off, frozen or slow
	crashedAt  time.Duration // when the first node crashed
	state      tableState
}

// tableState says which kinds of steps a run has had.
type tableState uint8

const (
	onlyBusy      tableState = iota // long commands and load
	replicasDead                    // crashes of replicas
	primariesDead                   // and of primaries
	anything
)

// noteForModels is called before each step.
func (r *run) noteForModels(step Step) {
	m := &r.models
	switch {
	case step.Verb == "crash" && (m.state != onlyBusy || r.lastFault.Verb == ""):
		m.state, m.crashedAt = max(m.state, replicasDead), min(m.crashedAt, r.now())
		if slices.ContainsFunc(r.selected(step.Args[0]), func(n *node) bool { return !n.replica() }) {
			m.state = max(m.state, primariesDead)
		}
	case step.Verb == "wait" || step.Verb == "backup":
	case m.state == onlyBusy && (step.Verb == "long-command" || (r.NoFaults && step.Verb != "move" && step.Verb != "shutdown" && step.Verb != "restart")):
	default:
		m.state = anything
	}
}

func (r *run) watchTrouble() {
	troubled := func(n *node) bool { return n.disk.delay > 0 || (n.process != nil && (n.paused() || n.cpuWait > 0)) }
	for ; ; time.Sleep(sampleEvery) {
		if r.cut || r.lag > 0 || slices.ContainsFunc(r.nodes, troubled) {
			r.models.troubledAt = r.now()
		}
	}
}

// untroubled reports whether the nodes have run and reached each other since a time, and long enough before to reconnect.
func (r *run) untroubled(since time.Duration) bool {
	return r.models.troubledAt < since-r.longestTimeout()-lease.Lapse
}

// modelWrite is a script that writes, and then reports to the log that it has.
type modelWrite struct {
	args         []string
	sends, runs  int
	mustRun      bool          // its client has sent it and closed at once, or it keeps its place
	partner      *modelWrite   // in the same pipeline; either both run or none
	gaveUpAt     time.Duration // 0 unless its client has timed out
	entry        *node         // at this node
	entryProcess *process
}

const ranPrefix = "has run "

func (r *run) newWrite(g *group) *modelWrite {
	const script = "redis.call('INCR', KEYS[1]) redis.log(redis.LOG_WARNING, '" + ranPrefix + "' .. ARGV[1]) return 1"
	id := r.newID("write")
	w := &modelWrite{args: []string{"EVAL", script, "1", g.tag + "runs", id}}
	r.models.writes[id] = w
	return w
}

func (w *modelWrite) send() []string {
	w.sends++
	return w.args
}

// noteRun reports whether a log record comes from a modelWrite, and checks that this was allowed to run.
func (r *run) noteRun(record slog.Record) bool {
	id, found := strings.CutPrefix(record.Message, ranPrefix)
	w := r.models.writes[id]
	if !found || w == nil {
		return false
	}
	w.runs++
	if w.runs > w.sends {
		r.fail(checkClients, "%s has run %d times, but was sent %d times", id, w.runs, w.sends)
	}

	limit := noticeTime
	if r.bytesPerSecond > 0 {
		limit = lease.Lapse
	}
	known := w.gaveUpAt != 0 && r.now()-w.gaveUpAt > limit && w.entry.process == w.entryProcess && r.untroubled(w.gaveUpAt-poolTimeout)
	if known {
		r.fail(checkClients, "%s has begun, although its client at %s gave up at %s", id, w.entry, seconds(w.gaveUpAt))
	}
	return true
}

func (r *run) hidesErrors() bool {
	return slices.ContainsFunc(r.Config, func(s Setting) bool { return s.Name == "hide-cluster-errors" })
}

// checkError judges the text of an error reply, or "".
func (c *modelClient) checkError(problem string) {
	revealing := strings.Contains(problem, "NOREPLICAS") || strings.Contains(problem, "CLUSTERDOWN")
	if (problem != "" && c.models.state == onlyBusy) || (revealing && c.hidesErrors() && !strings.HasPrefix(problem, "LOADING")) {
		c.fail(checkClients, "a client of %s got %s", c.home, problem)
	}
}

// othersServe reports whether the other group is in another shard, which the client's node can use.
func (c *modelClient) othersServe() bool {
	view := c.home.state.View
	return c.home.running() && c.other.owner != c.g.owner && c.other.owner.running() && view != nil && view.State == model.StateOK
}

// checkClose counts a closed connection. Each step, and each new primary, may begin another outage.
func (c *modelClient) checkClose(server *process) {
	began := max(c.stepAt, c.layoutAt, c.g.ownedAt, c.other.ownedAt)
	if began != c.closesSince {
		c.closes, c.closesSince = 0, began
	}
	if c.home.process != server || !c.othersServe() || !c.untroubled(c.now()) || c.pending > 0 {
		return
	}
	c.closes++
	if c.closes > 2 {
		c.fail(checkClients, "%s has closed one client %d times since %s, while other shards serve", c.home, c.closes, seconds(began))
	}
}

// inOutage reports whether nodes have crashed, nothing else has happened, and other shards serve.
func (c *modelClient) inOutage() bool {
	return (c.models.state == replicasDead || c.models.state == primariesDead) && c.othersServe()
}

// checkStall judges a read of the other group that has no reply yet.
func (c *modelClient) checkStall(sent time.Duration) {
	if !c.inOutage() {
		return
	}
	over := c.stepAt + oneStall
	if c.models.state == primariesDead {
		over += c.home.cfg.ProxyWait()
	}
	if c.now() > max(over, sent+promptly) {
		c.fail(checkClients, "a read of a healthy shard has waited at %s since %s", c.home, seconds(sent))
	}
}

// checkStale judges a cached value that has changed.
func (c *modelClient) checkStale(changedAt time.Duration) {
	if c.inOutage() && c.now()-changedAt > promptly {
		c.fail(checkClients, "the cache of a client of %s has been stale since %s", c.home, seconds(changedAt))
	}
}

// checkWholeWait judges the failure of a command that has a connection to itself.
func (c *modelClient) checkWholeWait(what, got string) {
	if c.models.state == replicasDead && c.othersServe() && c.now()-c.models.crashedAt < c.home.cfg.ProxyWait() {
		c.fail(checkClients, "%s at %s got %s before proxy-timeout was over", what, c.home, got)
	}
}

// auditModels checks what the clients have left behind, once the cluster has recovered.
func (r *run) auditModels() {
	if r.models.port == "" {
		return
	}
	for _, n := range r.members() {
		problem := ""
		clean := r.await(time.Minute, func() bool {
			problem = r.leftByModels(n)
			return problem == ""
		})
		if !clean {
			r.fail(checkClients, "a minute after the clients have left, %s has %s", n, problem)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.models.writes)) {
		switch w := r.models.writes[id]; {
		case w.runs > 0 || r.models.state != onlyBusy:
		case w.mustRun:
			r.fail(checkClients, "%s has not run, although its client closed at once, or it waited at its own node", id)
		case w.partner != nil && w.partner.runs > 0:
			r.fail(checkClients, "%s has not run, although the other write of its pipeline has", id)
		}
	}
}

func (r *run) leftByModels(n *node) string {
	const mostBytes = 4 << 20
	replies, err := r.commands(n, []string{"CLIENT", "LIST"}, []string{"INFO", "memory"})
	if err != nil {
		return "no answer: " + err.Error()
	}
	if count := strings.Count(replies[0].Text(), " name="+modelName+" "); count > 0 {
		return fmt.Sprint(count, " of their connections")
	}
	_, rest, _ := strings.Cut(replies[1].Text(), "mem_clients_normal:")
	if bytes := number(strings.Fields(rest)[0]); bytes > mostBytes {
		return fmt.Sprint(bytes, " bytes for clients")
	}
	return ""
}
