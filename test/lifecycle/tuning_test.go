package lifecycle

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/testkit/testsettings"
	"github.com/skeindb/skein/test/proc"
)

// tuneEvery is the time between two changes of settings, each on one node.
const tuneEvery = 100 * time.Millisecond

// A tuner draws the settings that must not change any data: for each start of a server, and again and again while
// the workloads run. A failed test prints them. A nil tuner leaves the defaults.
type tuner struct {
	t       *testing.T
	without testsettings.Trait
	starts  *rand.Rand // for the test's goroutine
	changes *rand.Rand // for that of keepChanging

	mu      sync.Mutex
	history []string
}

func newTuner(t *testing.T, p proc.Program, e event) *tuner {
	seed := seedOf(t)

	// The events choose the durability, because it decides what a full disk does.
	u := &tuner{t: t, without: testsettings.Durability, starts: rand.New(rand.NewPCG(1, seed)), changes: rand.New(rand.NewPCG(2, seed))}
	if !p.Skein {
		u.without |= testsettings.NotInRedis
	}
	if e.fills {
		u.without |= testsettings.AddsRoom
	}

	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("settings:\n%s", strings.Join(u.history, "\n"))
		}
	})
	return u
}

// seedOf gives each test its own seed, so that the events do not all meet the same data and settings.
func seedOf(t *testing.T) uint64 {
	return testseed.Get(t) ^ uint64(crc32.ChecksumIEEE([]byte(t.Name())))<<32
}

// program returns p with drawn settings. A node's own arguments come later, and so override them.
func (u *tuner) program(p proc.Program) proc.Program {
	if u != nil {
		p.Args = slices.Concat(p.Args, testsettings.Draw(u.starts, u.without).Args())
	}
	return p
}

// noteStart records the settings of nodes whose programs have come from program.
func (u *tuner) noteStart(nodes ...*proc.Node) {
	for _, n := range nodes {
		u.note(n, "starts with "+strings.Join(n.Program.Args, " "))
	}
}

func (u *tuner) note(n *proc.Node, what string) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.history = append(u.history, fmt.Sprint(time.Now().Format(time.StampMilli), " ", n, " ", what))
}

// keepChanging changes the settings of the deployment's nodes until stop is called. It leaves out those that show in
// values: a backup starts from a new snapshot after each change of them, and would never be complete.
func (u *tuner) keepChanging(d *deployment) (stop func()) {
	if u == nil {
		return func() {}
	}

	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(tuneEvery):
				nodes := *d.backends.Load()
				u.change(nodes[u.changes.IntN(len(nodes))], testsettings.DrawChange(u.changes, u.without|testsettings.Recorded))
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
}

// change sends CONFIG SET to a node, which the event may have killed or stalled.
func (u *tuner) change(n *proc.Node, settings testsettings.Set) {
	socket, err := net.DialTimeout("tcp", n.Addr(), time.Second)
	if err != nil {
		return
	}
	conn := wire.New(socket)
	defer conn.Close()
	if _, err := conn.Ask(time.Second, "AUTH", "backup", "secret"); err != nil {
		return
	}

	u.note(n, "gets "+settings.String())
	_, err = conn.Ask(time.Second, append([]string{"CONFIG", "SET"}, settings.Pairs()...)...)
	if wire.HasCode(err, "ERR") { // some directives get LOADING during a load, as in Redis
		u.t.Errorf("%s refuses %v: %v", n, settings, err)
	}
}
