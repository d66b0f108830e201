package fault

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/fault/memnet"
)

// A hand-over of slots takes a few milliseconds, so a step that goes by the clock seldom hits one.
// The step "on" waits until a move reaches a point instead. The points are recognized by what the
// nodes send, just before it leaves, so the server needs no hooks for them.

// The points of a move, in order. docs/dev/fault-test.md says what each means for each kind.
const (
	pointOpened   = "opened"
	pointCopying  = "copying"
	pointCopied   = "copied"
	pointPaused   = "paused"
	pointGranted  = "granted"
	pointTaking   = "taking"
	pointClaimed  = "claimed"
	pointReleased = "released"
)

var (
	points    = []string{pointOpened, pointCopying, pointCopied, pointPaused, pointGranted, pointTaking, pointClaimed, pointReleased}
	keyPoints = []string{pointOpened, pointCopying, pointCopied, pointGranted, pointClaimed, pointReleased}
)

// A signal is a word in a message that marks a point.
type signal struct {
	word  string
	point string
}

var (
	sourceSignals = []signal{{"\nESTABLISH\r", pointOpened}, {"\nRESTORE", pointCopying}, {"\nSNAPSHOT-EOF\r", pointCopied},
		{"\nPAUSED\r", pointPaused}, {"\nFAILOVER-GRANTED\r", pointGranted}, {"\nSTREAM-EOF\r", pointPaused}, {"\nSTREAM-EOF\r", pointGranted}}
	targetSignals = []signal{{"\nSYNC\r", pointOpened}, {"\nTAKING\r", pointTaking}}
)

// A trigger is a step that waits for a point. Its At counts from there.
type trigger struct {
	point string
	Step
}

// triggers is the state of the steps "on".
type triggers struct {
	armed      []trigger
	firing     int  // points whose steps are not all taken yet
	concurrent bool // an action that is queued now does not wait for the operator's current one
	firedAt    time.Duration
	lastMove   *move
	unfired    int
}

func (r *run) arm(args []string) {
	r.armed = append(r.armed, trigger{args[0], Step{duration(args[1]), args[2], args[3:]}})
}

// tap sees what a process is about to send, in that process's goroutine.
func (r *run) tap(from *memnet.Process, data []byte) {
	r.countRequests(from, data)
	m := r.lastMove
	if m == nil || len(m.groups) == 0 {
		return
	}
	if r.firedAt == r.now() { // nothing else may leave before a step without delay is taken
		time.Sleep(time.Nanosecond)
	}
	listen := func(signals []signal) {
		for _, s := range signals {
			if !slices.Contains(m.reached, s.point) && bytes.Contains(data, []byte(s.word)) {
				r.reach(m, s.point)
			}
		}
	}
	switch slot := m.groups[0].slot; {
	case m.source.up() && m.source.net == from:
		v := m.source.server.Bus().View()
		listen(sourceSignals)
		if v.Safe.Given(slot) {
			r.reach(m, pointGranted)
		}
		if !v.Mine.Has(slot) {
			r.reach(m, pointReleased)
		}
	case m.target.up() && m.target.net == from:
		v := m.target.server.Bus().View()
		if listen(targetSignals); v.Mine.Has(slot) {
			r.reach(m, pointClaimed)
		}
	}
}

// reach starts the steps that wait for a point, the first time that a move gets there. Those
// without a delay are taken before it returns.
func (r *run) reach(m *move, point string) {
	if slices.Contains(m.reached, point) {
		return
	}
	m.reached = append(m.reached, point)
	r.note("", "the move from %s to %s is at the point %q", m.source, m.target, point)
	for _, g := range m.groups {
		g.hurry()
	}
	var steps []Step
	r.armed = slices.DeleteFunc(r.armed, func(t trigger) bool {
		if t.point == point {
			steps = append(steps, r.withRoles(t.Step, m))
		}
		return t.point == point
	})
	if len(steps) == 0 {
		return
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	r.firing, r.firedAt = r.firing+1, r.now()
	go r.fire(steps, r.now())
	time.Sleep(time.Nanosecond)
}

func (r *run) fire(steps []Step, from time.Duration) {
	for _, step := range steps {
		time.Sleep(from + step.At - r.now())
		r.sample()
		r.concurrent = true
		r.carryOut(step)
		r.concurrent = false
	}
	r.firing--
}

// withRoles replaces the roles in a step's lists of nodes with the nodes that have them in a move.
func (r *run) withRoles(step Step, m *move) Step {
	roles := map[string][]*node{"source": {m.source}, "target": {m.target},
		"source-replicas": r.replicasOf(m.source), "target-replicas": r.replicasOf(m.target)}
	step.Args = slices.Clone(step.Args)
	for i, arg := range step.Args {
		var names []string
		for word := range strings.SplitSeq(arg, ",") {
			nodes, isRole := roles[word]
			if !isRole {
				names = append(names, word)
			}
			for _, n := range nodes {
				names = append(names, n.name)
			}
		}
		step.Args[i] = cmp.Or(strings.Join(names, ","), "nobody")
	}
	return step
}

// awaitTriggers gives the armed steps time to fire, and returns when all that have fired are taken.
func (r *run) awaitTriggers() {
	r.await(time.Minute, func() bool { return len(r.armed) == 0 || r.pending == 0 })
	r.unfired, r.armed = len(r.armed), nil
	r.await(time.Hour, func() bool { return r.firing == 0 })
}
