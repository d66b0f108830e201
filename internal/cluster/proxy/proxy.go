// Package proxy serves the proxy port, where any node of a cluster looks like a standalone server.
//
// A Client runs a command on this node if its slot is here. Otherwise it sends a call over a link, which is
// a connection to the owner's client port with the rights of the client's user. Most calls share a few
// links; one that blocks, searches or watches keys borrows a private one. Whatever is more than a plain command
// reaches this node over a link too, in memory, so that there is one path for it.
//
// Package peers connects a link and logs it in, but its pool cannot replace links. The pool has one request
// on a connection, and repeats it after a failure. A link pipelines the writes of many clients, must know
// which of them have left, and has state at its other end: a user, a database, watched and tracked keys.
//
// Three rules keep a write from running twice or out of order:
//
//   - A write is sent again only if it never left, or if the owner has declined it (engine.Declined). If
//     its link breaks, nobody knows whether it has run, and the client's connection is closed.
//   - A client has at most one group of calls under way to a node. Once the owner declines a call, it
//     declines the rest of the group, so no later command overtakes the one that is sent again.
//   - A write that was given up does not run later. The owner enforces time limits and a lease (fence.go,
//     contact.go), and hears of clients that have timed out (giveup.go). A node that wakes from a stall drops
//     what has waited in its sockets (stall.go).
//
// Read client.go, pipeline.go, calls.go (sending and resending), link.go, protocol.go, owner.go (the other end of
// a link), callers.go (whose command it is), policy.go (how each command is treated), drain.go.
// The files cmd_*.go have the handlers of commands that need several nodes.
//
// A Client belongs to its connection's goroutine, which waits for the replies. While a command blocks on a link, it
// belongs to that command (blocking.go). A link has a reader and at most one writer. No lock of this
// package is held while waiting, and Proxy.mu is taken before link.mu.
package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/cluster/courier"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
)

// Options are what a Proxy needs from its node.
type Options struct {
	Config  *config.Config
	Clock   *clock.Clock // for the timeouts of blocking commands
	Engine  *engine.Engine
	ACL     *acl.ACL
	Peers   *peers.Peers
	Courier *courier.Courier
	RunID   string

	View      func() *model.View // the view that commands go by
	Moving    func() bool        // whether this node takes part in an atomic slot migration
	LogOffset func() int64       // the end of the last write in the change log

	SinceTick func() time.Duration // how long ago the cluster bus last ran

	Tune     func(net.Conn) net.Conn  // prepares a connection from Peers for long and heavy use
	DialSelf func() (net.Conn, error) // its other end reports Inside
}

// Proxy is a node's part in forwarding, in both directions. It is safe for concurrent use.
type Proxy struct {
	o     Options
	ctx   context.Context
	stop  context.CancelFunc
	wg    sync.WaitGroup
	lanes int // shared links for each node and identity; each is served by one processor at a time

	started  sync.Once // by the first client
	policies []policy  // by command.Spec.ID

	mu      sync.RWMutex
	links   map[*link]struct{}
	shared  map[linkKey]*link
	idle    map[linkKey][]*link // private links that nobody has borrowed
	watches map[watchKey]*keyWatch
	viewers map[viewer]struct{}

	born     time.Time
	stalls   lease.Stalls
	grants   lease.Grants
	gaveUp   lease.Clients // of this node, for the links to itself
	refusers refusers
	contacts sync.Map  // model.NodeID → *contact
	readers  sync.Pool // of *bufio.Reader

	idBase     int64
	draining   atomic.Int32              // calls of Drain in force
	resetAt    atomic.Pointer[time.Time] // see NoteReset
	standIns   standIns
	caches     sync.Map                   // client ID → *caching
	cachesDue  atomic.Bool                // a registration may have been lost
	cachesMu   sync.Mutex                 // for checkCaches; taken before caching.mu
	cachesView atomic.Pointer[model.View] // the last that checkCaches has dealt with

	replicas sync.Map // the client IDs of relays that may replicate from this node
}

// viewer is something that holds only while certain nodes are primaries: feeds or a relay.
type viewer interface{ check(*model.View) }

func (p *Proxy) watchView(v viewer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.viewers[v] = struct{}{}
}

func (p *Proxy) unwatchView(v viewer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.viewers, v)
}

// New returns a Proxy that works until ctx ends.
func New(ctx context.Context, o Options) *Proxy {
	p := &Proxy{o: o, lanes: min(max(1, procs.Count()/2), 16), links: map[*link]struct{}{}, shared: map[linkKey]*link{},
		idle: map[linkKey][]*link{}, watches: map[watchKey]*keyWatch{}, viewers: map[viewer]struct{}{}}
	p.idBase, p.standIns.byID = newIDBase(), map[int64]*standIn{}
	p.ctx, p.stop = context.WithCancel(ctx)
	p.born = time.Now()
	p.spawn(p.watchStalls)
	return p
}

// Close closes all links, and waits for the goroutines of the package.
func (p *Proxy) Close() {
	p.mu.Lock()
	p.stop()
	p.mu.Unlock()
	p.wg.Wait()
}

// spawn runs f on a goroutine. After Close, nothing that f does can wait. The caller does not hold mu.
func (p *Proxy) spawn(f func()) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.ctx.Err() != nil {
		go f()
	} else {
		p.wg.Go(f)
	}
}

// timeout returns how long a command waits for its shard.
func (p *Proxy) timeout() time.Duration { return p.o.Config.ProxyWait() }

// oneShard reports whether a command may use several slots. A migration copies the writes of some slots
// only, so none may be under way.
func (p *Proxy) oneShard() bool {
	v := p.o.View()
	return v.SoleOwner() != nil && v.Open.Empty() && len(v.Safe.Moves) == 0 && !p.o.Moving()
}

// refuseSwap returns why this node cannot run SWAPDB, or "". Every other node with data or search
// indexes must get the command through replication, and apply it.
func (p *Proxy) refuseSwap() string {
	v := p.o.View()
	me := v.Myself()
	if !p.oneShard() || v.SoleOwner() != me {
		return errNotHere + "SWAPDB with several shards, or while slots migrate"
	}
	if v.State != model.StateOK {
		return "CLUSTERDOWN The cluster is down"
	}
	for _, n := range v.Nodes {
		switch {
		case n == nil || n == me || n.Witness || n.Flags.Has(model.FlagHandshake):
		case n.ShardID != me.ShardID:
			return "ERR SWAPDB needs all nodes in one shard, but node " + n.ID.String() + " is not a replica of the primary"
		case !n.SwapsDBs:
			return "ERR SWAPDB needs Skein 0.4.0 or later on all nodes, but node " + n.ID.String() + " is another server or has not answered"
		}
	}
	return ""
}

// link returns a link for a key, which may still be connecting. A private one is borrowed until release.
func (p *Proxy) link(key linkKey) *link {
	p.mu.RLock()
	l := p.shared[key]
	p.mu.RUnlock()
	if l != nil && l.usable() {
		return l
	}
	p.mu.Lock()
	l = p.shared[key]
	if idle := p.idle[key]; len(idle) > 0 {
		l, p.idle[key] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	if l != nil && l.usable() {
		p.mu.Unlock()
		return l
	}
	if l = newLink(p, key); key.lane >= 0 {
		p.shared[key] = l
	}
	p.links[l] = struct{}{}
	p.mu.Unlock()
	p.spawn(l.run)
	return l
}

// release returns a private link, which has no state at its other end.
func (p *Proxy) release(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.limited.Store(false); l.usable() {
		p.idle[l.key] = append(p.idle[l.key], l)
	}
}

// forget removes a link that is closed.
func (p *Proxy) forget(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.links, l); p.shared[l.key] == l {
		delete(p.shared, l.key)
	}
	if l.key.lane >= 0 {
		p.cachesDue.Store(true)
	}
	if p.idle[l.key] = slices.DeleteFunc(p.idle[l.key], func(o *link) bool { return o == l }); len(p.idle[l.key]) == 0 {
		delete(p.idle, l.key)
	}
}

const (
	checkEvery = 100 * time.Millisecond
	keepIdle   = 30 * time.Second // a link that nobody uses
)

// supervise closes the links that are stuck or unused, and the clients whose feeds or relay lead to the wrong nodes.
func (p *Proxy) supervise() {
	tick := p.o.Clock.Unmoved().NewAlignedTicker(checkEvery)
	defer tick.Stop()
	for ticks := 0; ; ticks++ {
		select {
		case <-p.ctx.Done():
			return
		case <-tick.C:
		}
		p.mu.RLock()
		v := p.o.View()
		for l := range p.links {
			l.check(v)
		}
		for _, idle := range p.idle {
			if len(idle) > 0 && idle[0].silent > keepIdle {
				idle[0].close(net.ErrClosed)
			}
		}
		for viewer := range p.viewers {
			viewer.check(v)
		}
		p.mu.RUnlock()
		p.checkCaches()
		if ticks%int(lease.RenewEvery/checkEvery) == 0 {
			p.grants.Sweep(p.now(), lease.RenewEvery)
			p.checkContacts(v)
		}
		if ticks%10 == 0 {
			p.standIns.sweep(p.o.Engine)
		}
		if ticks%int(keepIdle/checkEvery/2) == 0 {
			p.keepClientsLinks(v)
		}
	}
}

// homeSlot returns a slot of this node's shard, or any slot if that has none.
func homeSlot(v *model.View) int {
	n := v.Myself()
	if primary := v.Node(n.Primary); primary != nil {
		n = primary
	}
	if n.Slots.Empty() {
		return 0
	}
	return n.Slots.Next(0)
}
