package fault

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

// Loads, syncs and saves take no virtual time, so no event would ever meet a node in the middle of one.
// A hold makes a phase last: the goroutine that logs its start sleeps, while the rest of the node runs.

// A phase is a part of a node's life between two clean states.
type phase struct {
	name      string
	line      string // a part of the log line at which it is held
	atPrimary bool   // the node's primary logs that line
}

var phases = []phase{
	{name: "starting", line: "DB loaded from"},
	{name: "connecting", line: "REPLICA sync started"},
	{name: "waiting", line: "Starting BGSAVE for SYNC", atPrimary: true},
	{name: "receiving", line: "sync: receiving"},
	{name: "dropping", line: "sync: Flushing old data"},
	{name: "loading", line: "sync: Loading DB in memory"},
	{name: "rewriting", line: "append only file rewriting started"},
	{name: "stopping", line: "Saving the final RDB snapshot"},
}

func phaseNamed(name string) phase {
	i := slices.IndexFunc(phases, func(p phase) bool { return p.name == name })
	if i < 0 {
		panic("schedule: unknown phase " + name)
	}
	return phases[i]
}

// A hold waits for a node to reach a phase. It is used once.
type hold struct {
	phase
	length  time.Duration
	reached bool
}

// holdStep is the step "hold".
func (r *run) holdStep(n *node, args []string) {
	r.hold(n, r.primaryOf(n), phaseNamed(args[0]), duration(args[1]))
}

// hold keeps n in a phase for some time, when it next gets there.
func (r *run) hold(n, primary *node, p phase, length time.Duration) *hold {
	if p.atPrimary && primary != nil {
		n = primary
	}
	n.hold = &hold{phase: p, length: length}
	r.unfired++
	return n.hold
}

// holdAt sleeps if a line of n's log begins the phase that is to be held.
func (r *run) holdAt(n *node, record slog.Record) {
	h, p := n.hold, n.process
	if h == nil || h.reached || !strings.Contains(record.Message, h.line) {
		return
	}
	h.reached = true
	r.unfired--
	r.note(n.name, "holds the phase %q for %v", h.name, h.length)
	time.Sleep(h.length)
	p.net.Wait()
}

// readyTime is how long a node whose start was held takes to report that it is ready. It serves meanwhile.
const readyTime = 50 * time.Millisecond

// ready is called when a node has started.
func (n *node) ready() {
	if n.hold != nil {
		time.Sleep(readyTime)
	}
}
