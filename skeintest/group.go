package skeintest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/model"
)

// group is what the nodes of a test share.
type group struct {
	t       testing.TB
	began   time.Time
	clock   clock.Clock // of keys and clients
	between clock.Clock // of links, time-outs and elections; behind by what Advance skips
	nodes   []*Node     // does not change once they run

	mu      sync.Mutex
	cut     map[*Node]bool // those that reach only each other
	changed chan struct{}  // closed and replaced when cut changes
	wires   map[*wire]struct{}
}

const (
	step     = 100 * time.Millisecond // how far the clock moves while the test waits for the nodes
	patience = time.Minute            // real time that something which must happen may take
	lived    = time.Minute            // how much of Advance the nodes live through at most
)

// rounding is added to what Advance is told: keys expire by whole milliseconds, which are read
// with an error of one.
const rounding = 2 * time.Millisecond

func newGroup(t testing.TB) *group {
	w := &group{t: t, cut: map[*Node]bool{}, changed: make(chan struct{}), wires: map[*wire]struct{}{}}
	w.began = w.clock.Now()
	t.TempDir() // is removed after the cleanup below
	t.Cleanup(w.end)
	return w
}

// add makes a node that does not run yet.
func (w *group) add(settings Settings) *Node {
	w.t.Helper()
	n := &Node{w: w, i: len(w.nodes), id: newID(), shard: newID(), settings: settings}
	n.dir = filepath.Join(w.t.TempDir(), strconv.Itoa(n.i))
	n.faults.clock = &w.clock
	err := os.Mkdir(n.dir, 0o700)
	if err == nil {
		n.clients, err = newPort()
	}
	if err == nil {
		n.bus, err = newPort()
	}
	if err == nil {
		n.proxy, err = newPort()
	}
	if err != nil {
		w.t.Fatalf("skeintest: %v", err)
	}
	w.nodes = append(w.nodes, n)
	return n
}

func (w *group) end() {
	if w.t.Failed() {
		if story := w.story(); story != "" {
			w.t.Log("what the nodes did, with the time since the beginning:\n" + story)
		}
	}
	var wg sync.WaitGroup
	for _, n := range w.nodes {
		wg.Go(func() {
			if err := n.end(); err != nil {
				w.t.Errorf("skeintest: %v: %v", n, err)
			}
		})
	}
	wg.Wait()
	for _, n := range w.nodes {
		for _, p := range []*port{n.clients, n.bus, n.proxy} {
			if p != nil {
				p.free()
			}
		}
	}
}

// told is how many events of a story are kept, the last ones.
const told = 200

// story tells what happened on all nodes, in order, with their names instead of their ids.
func (w *group) story() string {
	type line struct {
		journal.Event
		n *Node
	}
	var lines []line
	var names []string
	for _, n := range w.nodes {
		names = append(names, n.id.String(), "node "+strconv.Itoa(n.i))
		events := n.past
		if s := n.server(); s != nil {
			events = append(slices.Clip(events), s.Events().After(0, journal.Most)...)
		}
		for _, e := range events {
			lines = append(lines, line{e, n})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.At.Compare(b.At) })
	named := strings.NewReplacer(names...)
	var b strings.Builder
	if n := len(lines) - told; n > 0 {
		fmt.Fprintf(&b, "(%d events before)\n", n)
		lines = lines[n:]
	}
	for _, l := range lines {
		about := ""
		if l.Node != "" && l.Node != l.n.id.String() {
			about = " [" + l.Node + "]"
		}
		fmt.Fprintf(&b, "%9.3fs %v: %s\n", l.At.Sub(w.began).Seconds(), l.n, named.Replace(l.Text+about))
	}
	return b.String()
}

func (w *group) clustered() bool { return w.nodes[0].settings["cluster-enabled"] == "yes" }

// start starts nodes at the same time, since they ask each other before they serve, and moves
// the clock meanwhile.
func (w *group) start(nodes ...*Node) error {
	ended := make(chan error, len(nodes))
	for _, n := range nodes {
		go func() { ended <- n.start() }()
	}
	var first error // the others are often the same
	for end, left := time.Now().Add(patience), len(nodes); left > 0; {
		select {
		case err := <-ended:
			left--
			first = cmp.Or(first, err)
			continue
		default:
		}
		if time.Now().After(end) {
			w.t.Fatalf("skeintest: nodes do not start within %v", patience)
		}
		// A node that has begun to talk to the others waits for them. It does not need the
		// clock before.
		if !w.clustered() || slices.ContainsFunc(nodes, func(n *Node) bool { s := n.server(); return s == nil || !s.BusSettled() }) {
			time.Sleep(20 * time.Microsecond)
		} else {
			w.step(step)
		}
	}
	return first
}

// await moves the clock in small steps until done returns true.
func (w *group) await(what string, done func() bool) {
	w.t.Helper()
	w.settle()
	for end := time.Now().Add(patience); !done(); w.step(step) {
		if time.Now().After(end) {
			w.t.Fatalf("skeintest: not within %v: %s", patience, what)
		}
	}
}

// awaitReal waits until done returns true, while the clock goes on as usual. After patience
// it gives up.
func (w *group) awaitReal(done func() bool) bool {
	pause := 10 * time.Microsecond
	for end := time.Now().Add(patience); !done(); time.Sleep(pause) {
		if time.Now().After(end) {
			return false
		}
		pause = min(2*pause, time.Millisecond)
	}
	return true
}

// step moves the clock and lets the nodes do what is due.
func (w *group) step(d time.Duration) {
	w.clock.Move(d)
	w.between.Move(d)
	w.settle()
}

func (w *group) advance(d time.Duration) {
	w.t.Helper()
	if d < 0 {
		w.t.Fatalf("skeintest: Advance(%v): time does not go back", d)
	}
	left := d
	if w.clustered() {
		w.settle()
		for left > 0 && d-left < lived && (d-left < 2*time.Second || !w.dealt()) {
			now := min(step, left)
			w.step(now)
			left -= now
		}
	} else if left > time.Second {
		w.clock.Move(time.Second) // idle clients are those that were quiet at two looks
		w.tend()
		left -= time.Second
	}
	w.clock.Move(left + rounding)
	w.tend()
	w.settle()
}

// tend makes all nodes do their periodic work.
func (w *group) tend() {
	for _, n := range w.nodes {
		if s := n.server(); s != nil && !n.paused() {
			s.RunTimers()
		}
	}
	w.waitForSync()
}

// waitForSync returns when the replicas that their primary reaches have everything. So what
// clients were told is written is lost only where a test must expect it.
func (w *group) waitForSync() {
	for _, n := range w.nodes {
		if s := n.server(); s != nil && !n.paused() {
			s.AskReplicas()
		}
	}
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(20 * time.Microsecond) {
		if !slices.ContainsFunc(w.nodes, func(n *Node) bool {
			s := n.server()
			return s != nil && !n.paused() && !s.InSync() && !slices.ContainsFunc(n.Replicas(), (*Node).paused)
		}) {
			return
		}
	}
}

// settle returns when all nodes have done what is due and have taken all messages of the
// others. After a second it returns anyway: a node may be busy.
func (w *group) settle() {
	if !w.clustered() {
		return
	}
	before := int64(-1)
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		for _, n := range w.nodes {
			if s := n.server(); s != nil && !n.paused() {
				s.Bus().Settle()
			}
		}
		sent, delivered := w.traffic()
		if delivered && sent == before {
			return
		}
		if before = sent; !delivered {
			before = -1
			time.Sleep(10 * time.Microsecond) // not Gosched: then the runtime would rarely look at the network
		}
	}
}

// traffic returns how many bytes the nodes have sent each other, and whether all of them
// have been received.
func (w *group) traffic() (sent int64, delivered bool) {
	type ends struct{ dialled, accepted *bus.Traffic }
	links := map[[2]int]ends{}
	for _, n := range w.nodes {
		s := n.server()
		if s == nil || n.paused() {
			continue
		}
		for _, t := range s.Bus().Traffic(nil) {
			sent += t.Sent
			switch {
			case t.Remote == 0:
				if to := w.at(t.To); to != nil && !w.apart(n, to) {
					return sent, false // it is being made
				}
			case t.Local == n.bus.number:
				l := links[[2]int{t.Remote, t.Local}]
				l.accepted = &t
				links[[2]int{t.Remote, t.Local}] = l
			default:
				if to := w.at(t.To); to != nil && !to.paused() {
					l := links[[2]int{t.Local, t.Remote}]
					l.dialled = &t
					links[[2]int{t.Local, t.Remote}] = l
				}
			}
		}
	}
	for _, l := range links {
		if l.accepted == nil || l.dialled != nil && (l.accepted.Taken != l.dialled.Sent || l.dialled.Taken != l.accepted.Sent) {
			return sent, false
		}
	}
	return sent, true
}

// at returns the node with a port, nil for an address of others.
func (w *group) at(addr string) *Node {
	_, port, _ := net.SplitHostPort(addr)
	number, _ := strconv.Atoi(port)
	for _, n := range w.nodes {
		if n.clients.number == number || n.bus.number == number {
			return n
		}
	}
	return nil
}

// converge advances the clock in steps until the nodes have reacted to the last change, but
// by one minute at most.
func (w *group) converge() {
	if w.clustered() {
		w.settle()
		for gone := time.Duration(0); gone < lived && !w.dealt(); gone += step {
			w.step(step)
		}
	}
}

// dealt reports whether every node that runs knows which others it can reach, has its data,
// and serves if all slots have an owner among those, as they have once replicas have taken
// over.
func (w *group) dealt() bool {
	for _, n := range w.nodes {
		if s := n.server(); s != nil && !n.paused() && !w.knows(n, s.Bus().InForce(), s.HasData()) {
			return false
		}
	}
	return true
}

func (w *group) knows(n *Node, v *model.View, hasData bool) bool {
	reaches := func(o *Node) bool { return o.server() != nil && !o.paused() && !w.apart(n, o) }
	majority, lost := w.majority(n), false
	gone := model.FlagFail | model.FlagPFail
	if majority {
		gone = model.FlagFail // suspicion becomes certainty
	}
	for _, o := range w.nodes {
		seen := v.Node(o.id)
		switch {
		case seen == nil: // forgotten, by a command of the test
		case reaches(o):
			if seen.Flags.Any(model.FlagFail|model.FlagPFail) || !hasData && v.Myself().Primary == o.id {
				return false
			}
		case !seen.Flags.Any(gone):
			return false
		case !seen.Slots.Empty():
			lost = true
			for _, r := range w.nodes {
				if s := v.Node(r.id); majority && s != nil && s.Primary == o.id && reaches(r) {
					return false // r will take over
				}
			}
		}
	}
	switch {
	case !majority:
		return v.State == model.StateFail
	case lost:
		return true // whether it serves depends on the settings
	}
	return hasData && v.State == model.StateOK && w.safe(n, v)
}

// safe reports whether a primary with safe writes is confirmed by the voters, and each replica that it
// reaches could replace it. It returns true for any other node.
func (w *group) safe(n *Node, v *model.View) bool {
	if !v.Safe.On || v.Safe.Mixed || v.Mine.Empty() {
		return true
	}
	outside := func(r *Node) bool {
		own := r.server().Bus().InForce()
		member := slices.Contains(v.Safe.Must, model.Member{ID: r.id, Life: own.Safe.Life}) && !own.Myself().Health.Any(model.HealthNotInSync)
		return !member && !r.paused() && !w.apart(n, r)
	}
	return v.Safe.Leads && n.server().Bus().WhyLeaseOver(v).IsZero() && !slices.ContainsFunc(n.Replicas(), outside)
}

// majority reports whether n and those that it reaches have most of the votes, by what n
// knows.
func (w *group) majority(n *Node) bool {
	v := n.server().Bus().InForce()
	voters, reached := 0, 0
	for _, o := range w.nodes {
		if s := v.Node(o.id); s == nil || !v.IsVoter(s) {
			continue
		}
		voters++
		if o.server() != nil && !o.paused() && !w.apart(n, o) {
			reached++
		}
	}
	return reached > voters/2 || voters == 0
}

// wire is a connection from one node to another.
type wire struct {
	net.Conn
	w        *group
	from, to *Node
}

func (c *wire) Close() error {
	c.w.mu.Lock()
	delete(c.w.wires, c)
	c.w.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite closes the sending side.
func (c *wire) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// apart reports whether a partition is between two nodes.
func (w *group) apart(a, b *Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[a] != w.cut[b]
}

// dial connects n to another node, once no partition is between them.
func (n *Node) dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	w, to := n.w, n.w.at(addr)
	if to == nil {
		return d.DialContext(ctx, "tcp", addr)
	}
	for {
		w.mu.Lock()
		apart, changed := w.cut[n] != w.cut[to], w.changed
		w.mu.Unlock()
		if apart {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		conn, err := d.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		c := &wire{conn, w, n, to}
		w.mu.Lock()
		apart = w.cut[n] != w.cut[to]
		if !apart {
			w.wires[c] = struct{}{}
		}
		w.mu.Unlock()
		if !apart {
			return c, nil
		}
		conn.Close()
	}
}

// partition cuts these nodes off from all others; none heals.
func (w *group) partition(nodes []*Node) {
	w.waitForSync()
	w.mu.Lock()
	clear(w.cut)
	for _, n := range nodes {
		w.cut[n] = true
	}
	close(w.changed)
	w.changed = make(chan struct{})
	var broken []*wire
	for c := range w.wires {
		if w.cut[c.from] != w.cut[c.to] {
			broken = append(broken, c)
		}
	}
	w.mu.Unlock()
	for _, c := range broken {
		c.Close()
	}
}

// owners returns the node that has each slot, nil for none, by the newest claim that any
// running node knows.
func (w *group) owners() *[model.SlotCount]*Node {
	owners, newest := new([model.SlotCount]*Node), new([model.SlotCount]uint64)
	for _, n := range w.nodes {
		s := n.server()
		if s == nil {
			continue
		}
		v := s.Bus().InForce()
		known := make([]*Node, len(v.Nodes))
		for i, o := range v.Nodes {
			if at := slices.IndexFunc(w.nodes, func(n *Node) bool { return n.id == o.ID }); at >= 0 {
				known[i] = w.nodes[at]
			}
		}
		for slot, i := range v.Owners {
			if i != model.NoSlotOwner && known[i] != nil && (owners[slot] == nil || v.Nodes[i].ConfigEpoch > newest[slot]) {
				owners[slot], newest[slot] = known[i], v.Nodes[i].ConfigEpoch
			}
		}
	}
	return owners
}
