// Package health makes a picture of a cluster, or of a server with its replicas, from what
// any client can find out. It asks the nodes for INFO, one of them for CLUSTER NODES, and
// Skein nodes for CLUSTER EVENTS. So it works with every kind of node, both inside a server
// and outside.
//
// Read picture.go (what is known), findings.go and refusals.go (what it means), watch.go, ask.go,
// and history.go with activity.go and lineage.go (the last hour).
package health

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// Options say which nodes to watch.
type Options struct {
	Seeds []string // host:port of the first nodes to ask; they name the others
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
	Auth  func() (user, password string) // nil: no login is needed
	// LogIn, if set, is tried before Auth. It returns the connection to use without sending a password,
	// or nil if the password of Auth may be sent.
	LogIn func(ctx context.Context, conn net.Conn, addr string) (net.Conn, error)
	Every time.Duration // time between two looks of Run; 0: a second
	// Timeout is how long a node may be silent; 0: two seconds.
	Timeout time.Duration
	// Flags are added to the commands that findings recommend, such as "--tls".
	Flags string
	// Brief leaves out events, metrics and running migrations.
	Brief bool
	// NameKeys lets findings contain the names of keys.
	NameKeys bool
	// Name, if set, is the client name of the connections.
	Name string
	// Table, if set, returns the nodes that the first seed knows, or nil. It is used if no node lets the watcher ask for them.
	Table func() client.Table
}

// The last keepEvents events are kept, of which at most keepSlow are slow commands.
const (
	keepEvents  = 2000
	keepSlow    = 200
	askTimeout  = 2 * time.Second
	refreshWait = 300 * time.Millisecond
)

// Watcher asks the nodes again and again. All methods may be called on any goroutine.
type Watcher struct {
	o    Options
	wake chan struct{} // makes Run look before its next tick

	look    sync.Mutex // held during a look; guards the following fields
	at      map[string]*source
	next    time.Time // when the next point is due
	lineage lineage
	seedRun string // run_id of the first seed

	mu      sync.Mutex
	picture *Picture
	events  []Event // sorted by time
	number  int64   // number of the last event
	history history
	seen    time.Time // when the last look ended
	changed chan struct{}
}

// New returns a watcher that has not asked any node yet.
func New(o Options) *Watcher {
	if o.Every == 0 {
		o.Every = time.Second
	}
	return &Watcher{o: o, at: map[string]*source{}, picture: &Picture{}, wake: make(chan struct{}, 1), changed: make(chan struct{})}
}

// Run looks at the nodes until ctx ends. While idle returns true, it looks only when a
// point is due.
func (w *Watcher) Run(ctx context.Context, idle func() bool) {
	t := time.NewTicker(w.o.Every)
	defer t.Stop()
	defer w.Close()
	for {
		if !idle() || w.pointDue() {
			w.Look(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		case <-w.wake:
		}
	}
}

func (w *Watcher) pointDue() bool {
	w.look.Lock()
	defer w.look.Unlock()
	return !time.Now().Before(w.next)
}

// Refresh is for a reader who arrives while Run is idle. If the picture is old, it makes Run look
// now, and waits for the result, but only briefly, because a node may hang.
func (w *Watcher) Refresh(ctx context.Context) {
	w.mu.Lock()
	old, changed := time.Since(w.seen) > 2*w.o.Every, w.changed
	w.mu.Unlock()
	if !old {
		return
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
	select {
	case <-changed:
	case <-ctx.Done():
	case <-time.After(refreshWait):
	}
}

// AwaitFirstLook returns when the picture is the result of a look, or ctx has ended.
func (w *Watcher) AwaitFirstLook(ctx context.Context) {
	w.mu.Lock()
	looked, changed := !w.seen.IsZero(), w.changed
	w.mu.Unlock()
	if looked {
		return
	}
	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// Connect opens a connection to a node, with the watcher's login. The caller closes it.
func (w *Watcher) Connect(ctx context.Context, addr string) (*client.Conn, error) {
	s := &source{addr: addr}
	err := s.connect(ctx, &w.o)
	return s.conn, err
}

// Close closes the connections. Run calls it at its end.
func (w *Watcher) Close() {
	w.look.Lock()
	defer w.look.Unlock()
	for _, s := range w.at {
		s.hangUp()
	}
}

// Look asks all nodes once, all at the same time, and returns the picture.
func (w *Watcher) Look(ctx context.Context) *Picture {
	w.look.Lock()
	defer w.look.Unlock()
	now := time.Now()
	p := &Picture{}
	asked := map[string]bool{}
	wanted := w.o.Seeds
	last := w.Picture()
	if slices.ContainsFunc(last.Nodes, func(n *Node) bool { return !n.Replaced }) {
		wanted = nil
		for _, n := range last.Nodes {
			if !n.Replaced {
				wanted = append(wanted, n.Addr)
			}
		}
	}
	// The answers name other nodes, which are asked in a second round.
	for len(wanted) > 0 {
		var round []*source
		for _, addr := range wanted {
			if !asked[addr] {
				asked[addr] = true
				if w.at[addr] == nil {
					w.at[addr] = &source{addr: addr, brief: w.o.Brief}
				}
				round = append(round, w.at[addr])
			}
		}
		var wg sync.WaitGroup
		for _, s := range round {
			s.pointDue = !now.Before(w.next)
			wg.Go(func() { s.ask(ctx, &w.o) })
		}
		wg.Wait()
		w.markOutsiders(last)
		p = &Picture{}
		if wanted = p.build(w.at, asked); !p.Cluster && w.o.Table != nil {
			if table := w.o.Table(); table != nil {
				wanted = p.buildFrom(&source{addr: w.o.Seeds[0], table: table}, w.at, asked)
			}
		}
		last = p
	}
	w.markSeeds(p)
	p.judge(w.o.Flags)
	if !w.o.Brief {
		w.lineage.follow(p, func() [][]string { return w.askShards(p) })
	}
	for addr, s := range w.at {
		if !asked[addr] {
			s.hangUp()
			delete(w.at, addr)
		}
	}
	w.keep(p, now)
	return p
}

// keep stores a picture, and the events that the nodes reported.
func (w *Watcher) keep(p *Picture, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range p.Nodes {
		s := w.at[n.Addr]
		if s == nil {
			continue
		}
		if s.outsider && p.Cluster {
			s.events = nil
		}
		for _, e := range s.events {
			w.number++
			e.Number, e.By = w.number, n.Addr
			if e.Kind != "slow" {
				e.Summary = p.summary(e)
			}
			w.events = append(w.events, e)
		}
		s.events = nil
	}
	slices.SortStableFunc(w.events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	slow := 0
	for _, e := range w.events {
		if e.Kind == "slow" {
			slow++
		}
	}
	w.events = slices.DeleteFunc(w.events, func(e Event) bool {
		if e.Kind != "slow" || slow <= keepSlow {
			return false
		}
		slow--
		return true
	})
	if over := len(w.events) - keepEvents; over > 0 {
		w.events = slices.Delete(w.events, 0, over)
	}
	w.history.mark(p, now)
	if !now.Before(w.next) {
		w.next = now.Add(w.history.record(p, w.at, now) - w.o.Every/2) // so that the nearest tick counts
	}
	w.picture, w.seen = p, time.Now()
	close(w.changed)
	w.changed = make(chan struct{})
}

// Picture returns the last picture.
func (w *Watcher) Picture() *Picture {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.picture
}

// Changed returns a channel that the next look closes.
func (w *Watcher) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// Events returns the events that came after the one with the given number, sorted by time.
func (w *Watcher) Events(after int64) (events []Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.events {
		if e.Number > after {
			events = append(events, e)
		}
	}
	return events
}

// Suggest completes a shell command with Options.Flags and the address of a node.
func (w *Watcher) Suggest(command, addr string) string {
	return client.Suggest(command, w.o.Flags, addr)
}
