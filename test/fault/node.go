package fault

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/server"
	"github.com/skeindb/skein/internal/server/confcheck"
	"github.com/skeindb/skein/test/fault/memnet"
)

const (
	clientPort     = 6379
	clientPortText = "6379"
	busPort        = clientPort + model.BusOffset
)

// baseConfig comes before the lines of a schedule. Clients log in as app, the operator as default.
const baseConfig = `cluster-enabled yes
bind 0.0.0.0
protected-mode no
tcp-backlog 0
io-uring no
dir /
memory-reserve 64mb
enable-debug-command yes
cluster-node-timeout 2000
user app on >app ~* &* +@all -@admin -@dangerous +keys
`

// A node is a machine with its disk, and the server process that may be running on it.
type node struct {
	name     string
	ip       string
	host     *memnet.Host
	disk     *machineDisk
	config   []Setting // the configuration file
	boots    int
	skew     time.Duration // how far the machine's clock is ahead
	drift    float64       // how much faster it runs: 0.05 is 5%
	id       model.NodeID
	member   bool  // the node belongs to the cluster, and its identity is not lost
	retired  bool  // it never starts again
	restart  bool  // start it when the running process exits
	moved    bool  // its address has changed
	replaces *node // the node that ran on this machine until its nodes.conf was deleted
	startErr error
	hold     *hold // the last one; may be nil
	stop     cleanStop

	*process // nil while the node is down
	observed
	holdings
}

// process is one run of a server.
type process struct {
	server       *server.Server // nil until it is built
	cfg          *config.Config
	net          *memnet.Process
	clock        *clock.Clock
	release      func()        // ends a pause; nil if the process is not paused
	cpuWait      time.Duration // see slowCPU
	claimsUntil  time.Duration // see claimTime
	throttled    bool          // the goroutine of slowCPU runs
	startedAt    time.Duration
	pausedAt     time.Duration
	resumedAt    time.Duration
	changedAt    time.Duration // last CONFIG SET
	opened       bool          // it has been seen to serve the data that it loaded
	openedAt     time.Duration
	wasPrimary   bool          // it has been seen as a primary
	fullSyncAt   time.Duration // when its last full sync ended
	syncAttempts int           // how many links to a primary it has begun
	unsynced     bool          // it has moved to another shard, and has none of its data yet
	// successors has, for each group, the node that replaced it during a long pause, if all nodes knew that.
	successors [groupCount]*node
	refusals   map[string]*refusal
}

func (n *node) String() string { return n.name }

func (n *node) up() bool { return n.process != nil && n.server != nil }

func (n *node) paused() bool { return n.process != nil && n.release != nil }

func (n *node) running() bool { return n.up() && !n.paused() }

func (n *node) timeout() time.Duration {
	return time.Duration(min(n.cfg.ClusterNodeTimeout.Get(), 3_600_000)) * time.Millisecond
}

// node returns the node with a name, or nil.
func (r *run) node(name string) *node {
	if i := slices.IndexFunc(r.nodes, func(n *node) bool { return n.name == name }); i >= 0 {
		return r.nodes[i]
	}
	return nil
}

// filter returns the nodes for which keep returns true.
func (r *run) filter(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return !keep(n) })
}

func (r *run) members() []*node { return r.filter(func(n *node) bool { return n.member }) }

// addNode adds a machine on which nothing runs yet.
func (r *run) addNode(name string) *node {
	n := &node{name: name, disk: &machineDisk{files: disktest.New()}}
	for _, c := range r.Config {
		if selects(c.Nodes, name) {
			n.config = append(n.config, c)
		}
	}
	n.host = r.net.AddHost(r.nextIP(n))
	if r.bytesPerSecond > 0 {
		n.host.Limit(r.bytesPerSecond)
	}
	n.resetTimes()
	r.nodes = append(r.nodes, n)
	return n
}

func (r *run) nextIP(n *node) netip.Addr {
	n.ip = fmt.Sprintf("10.0.0.%d", 101+len(r.byIP))
	r.byIP[n.ip] = n
	return netip.MustParseAddr(n.ip)
}

// resetTimes makes what was observed of the node count as long ago.
func (n *node) resetTimes() {
	n.observed = observed{state: n.state, shard: n.shard, follows: n.follows, seenUp: longAgo, suspectedAt: longAgo, cutOffAt: longAgo, linkedSince: longAgo,
		promotedAt: longAgo, order: order{at: longAgo}}
	n.holdings = holdings{syncedAt: longAgo}
	if n.process != nil {
		n.startedAt, n.openedAt, n.pausedAt, n.resumedAt, n.changedAt, n.fullSyncAt = longAgo, longAgo, longAgo, longAgo, longAgo, longAgo
	}
}

// start starts a node's server, unless it is running.
func (r *run) start(n *node) {
	if n.process != nil || n.retired {
		return
	}
	text := baseConfig
	if len(r.Databases) > 0 {
		text += fmt.Sprintln("cluster-databases", slices.Max(r.Databases)+1)
	}
	if r.isWitness(n) {
		text += "cluster-witness yes\n"
	}
	for _, c := range n.config {
		text += c.Name + " " + c.Value + "\n"
	}
	cfg := config.New()
	if err := confcheck.Loader().Load(cfg, config.CommandLine{Options: text}, nil); err != nil {
		r.fail(checkProcess, "the configuration of %s is invalid: %v", n, err)
	}
	p := &process{cfg: cfg, net: n.host.Start(), clock: new(clock.Clock), refusals: map[string]*refusal{},
		startedAt: r.now(), pausedAt: longAgo, resumedAt: longAgo, changedAt: longAgo}
	p.clock.Move(n.skew)
	n.process, n.restart, n.startErr = p, false, nil
	n.state, n.unapplied, n.lacksWrite = server.State{}, 0, false
	n.stop = cleanStop{}
	n.load()
	env := server.Env{
		Clock: p.clock, FS: processFS{n.disk, p.net}, BootID: "boot-" + strconv.Itoa(n.boots), Guest: true, Work: p.sleepInWrite,
		Scratch: processFS{n.disk, p.net}.openScratch,
		Opened:  func(addr string) net.Listener { return p.net.Listen(netip.MustParseAddrPort(addr).Port()) },
		Dial:    func(ctx context.Context, _ *net.Dialer, addr string) (net.Conn, error) { return p.net.Dial(ctx, addr) },
	}
	go func() {
		s, err := server.NewIn(env, cfg, slog.New(&logHandler{r: r, n: n, p: p}))
		if p.net.Wait(); err == nil {
			p.server = s
			if bus := s.Bus(); bus != nil {
				r.identify(n, bus.View().Myself().ID)
			}
			err = s.Run(context.Background(), n.ready)
		}
		p.net.Wait()
		r.exited(n, err)
	}()
}

// identify records the ID with which a node has started.
func (r *run) identify(n *node, id model.NodeID) {
	if n.member && n.id != id {
		r.fail(checkProcess, "%s has lost its node ID, although its nodes.conf was not removed", n)
	}
	n.id = id
	r.names = append(r.names, id.String(), n.name)
}

// exited is called when a server has returned by itself: after SHUTDOWN, or because it cannot start.
func (r *run) exited(n *node, err error) {
	if err != nil {
		r.note(n.name, "exits: %v", err)
		n.startErr = err
		if !n.disk.damaged && r.diskAt < n.startedAt && n.disk.failure == "" {
			r.fail(checkProcess, "%s exits with an error, although no fault has damaged its files: %v", n, err)
		}
	} else {
		r.note(n.name, "has shut down")
		n.noteCleanStop()
		r.shutDown(n)
	}
	n.net.Kill()
	n.process = nil
	if n.restart {
		r.start(n)
	}
}

// kill ends a node's process at once. Its goroutines stay, blocked at their next I/O.
func (r *run) kill(n *node) {
	if n.process == nil {
		return
	}
	r.killed(n)
	n.clock.Hold()
	n.net.Kill()
	n.process, n.restart = nil, false
}

func (r *run) powerOff(n *node) {
	n.host.PowerOff()
	r.kill(n)
	n.disk.powerOff(r.rnd)
	n.aofWritten = n.aofSynced
	n.boots++
}

// retire takes a machine away for good.
func (r *run) retire(n *node) {
	r.powerOff(n)
	n.member, n.retired = false, true
}

func (r *run) pause(n *node) {
	if n.running() {
		r.suspend(n)
		r.stayWith(n)
	}
}

func (r *run) suspend(n *node) {
	n.net.Pause()
	n.release, n.pausedAt = n.clock.Hold(), r.now()
}

func (r *run) resume(n *node) {
	if n.paused() {
		r.noteReplacedInPause(n)
		n.release()
		n.net.Resume()
		n.release, n.resumedAt = nil, r.now()
	}
}

// edit sets a directive in the node's configuration file.
func (n *node) edit(name string, value []string) {
	n.config = slices.DeleteFunc(n.config, func(c Setting) bool { return c.Name == name })
	n.config = append(n.config, Setting{n.name, name, strings.Join(value, " ")})
}
