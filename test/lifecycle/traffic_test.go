package lifecycle

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/test/proc"
)

// Clients rest for up to this long between requests. Together they keep about one script running.
const maxRest = 25 * time.Millisecond

// The beginnings of errors that clients may get.
var (
	routineErrors  = []string{"NOSCRIPT"}
	demotionErrors = []string{"READONLY", "UNBLOCKED", "LOADING", disconnected}
	outageErrors   = append([]string{"CLUSTERDOWN"}, demotionErrors...)
	moveErrors     = []string{"ASK", "TRYAGAIN"}
)

// traffic runs the clients of all workloads.
type traffic struct {
	t        *testing.T
	seed     uint64                    // of the clients
	entry    func() string             // the address at which a client begins, and returns to after an error
	greeting atomic.Pointer[[]command] // sent on each new connection
	expected []string                  // see event.errors
	evicts   bool                      // see event.evicts
	balanced bool                      // each request goes to a new entry
	graceful bool                      // see event.graceful
	lossless bool                      // see layout.safeWrites
	phase    atomic.Int64              // grows when an outage begins or ends, so it is odd during one

	tls  *proc.TLS // nil: none
	down sync.Map  // the proxy addresses of nodes that have been stopped, whose clients may be disconnected

	apps    []*app
	clients []*client
	rushing atomic.Bool
	stopped atomic.Bool
	running sync.WaitGroup

	mu      sync.Mutex
	seen    map[string]int // errors by code
	longest time.Duration  // see longestWait
}

// An app is a running workload.
type app struct {
	application
	name   string
	t      *testing.T
	failed sync.Once
}

// fail reports the first violation that a client of the workload sees.
func (a *app) fail(err error) {
	a.failed.Do(func() { a.t.Errorf("workload %s, at %s: %v", a.name, time.Now().Format(time.StampMilli), err) })
}

func (tr *traffic) start(w workloadRow, tag string) {
	a := &app{application: w.create(tag), name: w.name, t: tr.t}
	tr.apps = append(tr.apps, a)
	for i := range w.clients {
		c := &client{app: a, index: i, traffic: tr, rand: rand.New(rand.NewPCG(tr.seed, uint64(len(tr.clients)))),
			conns: map[string]*wire.Conn{}, owners: map[int]string{}}
		tr.clients = append(tr.clients, c)
		tr.running.Go(func() {
			defer c.close()
			for !tr.stopped.Load() {
				served := c.served.Load()
				if err := a.step(c); err != nil {
					a.fail(err)
				}
				if !tr.rushing.Load() || c.served.Load() == served {
					time.Sleep(time.Duration(c.rand.Int64N(int64(maxRest))))
				}
			}
		})
	}
}

// rush makes clients rest only after errors, until the returned function is called. An event that
// cannot be repeated often then still meets several running scripts.
func (tr *traffic) rush() (end func()) {
	tr.rushing.Store(true)
	tr.waitProgress(2)
	return func() { tr.rushing.Store(false) }
}

func (tr *traffic) stop() {
	tr.stopped.Store(true)
	tr.running.Wait()
}

// outageSince reports whether there has been an outage at any time since tr.phase had that value.
func (tr *traffic) outageSince(phase int64) bool { return phase%2 == 1 || tr.phase.Load() != phase }

// countError counts an error, and reports whether it is expected.
func (tr *traffic) countError(node, text string) (expected bool) {
	code, _, _ := strings.Cut(text, " ")
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if _, down := tr.down.Load(node); down && code == disconnected {
		tr.seen[code+" from a stopped node"]++
		return true
	}
	tr.seen[code]++
	in := func(list []string) bool {
		return slices.ContainsFunc(list, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
	}
	if tr.balanced && (code == "MOVED" || in(moveErrors)) {
		return false // a proxy port hides where slots are
	}
	return in(routineErrors) || in(tr.expected) || code == "MOVED"
}

func (tr *traffic) noteWait(wait time.Duration) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.longest = max(tr.longest, wait)
}

// longestWait returns the longest time from a client's request to its next success, since the last call.
func (tr *traffic) longestWait() (wait time.Duration) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	wait, tr.longest = tr.longest, 0
	return wait
}

// provoke repeats an action until a client gets an error with the code. An event thus cannot pass
// without having had its effect.
func (tr *traffic) provoke(code string, action func()) {
	tr.t.Helper()
	count := func() int {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		return tr.seen[code]
	}
	before := count()
	proc.Wait(tr.t, patience, "the event to reach the clients", func() string {
		if count() > before {
			return ""
		}
		action()
		return "no client got " + code
	})
}

// waitProgress waits until n more requests of every client have succeeded.
func (tr *traffic) waitProgress(n int64) {
	tr.t.Helper()
	var goals []int64
	for _, c := range tr.clients {
		goals = append(goals, c.served.Load()+n)
	}
	proc.Wait(tr.t, patience, "all clients to be served", func() string {
		for i, c := range tr.clients {
			if c.served.Load() < goals[i] {
				return "workload " + c.app.name + " makes no progress"
			}
		}
		return ""
	})
}
