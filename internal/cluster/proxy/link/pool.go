// Package link carries the commands of proxy clients to the owners of their slots. It has the wire format, the states of
// a call, and the time limits that both ends obey. Package proxy sends the calls, and package owner runs them.
//
// A link is a connection to the owner's client port with the rights of a client's user. Most calls share a few
// links; one that blocks, searches or watches keys borrows a private one. The pool of package peers cannot replace
// links: it has one request on a connection, and repeats that after a failure.
//
// # Can a write run twice, out of order, or late?
//
//   - Not twice. A call leaves again only after a refusal that has a target in the table of outage/refusal.go
//     (Call.depart). If its link breaks and it may have written, it is lost instead, and its client is closed (broken.go).
//   - Not out of order within a slot. A client has at most one group of calls under way to a node (group.go). Once the
//     owner declines a call, it declines the rest of the group.
//   - Not after this node has given it up. The owner enforces a time limit and a lease (fence.go), and the client of a
//     lost write is closed only when those have run out (contact.go). Calls without the treatment Fenced have no limit.
//   - After its client has timed out, only until the owner hears of that (giveup.go).
//     That needs the treatment Droppable, which blocking commands, split writes and those without a reply lack.
//
// Package proxy sets the treatments (Client.prepare). The owner asks its Fence under the locks of a command, before
// that begins, so a declined command has had no effect.
//
// Read call.go, group.go, link.go, broken.go, fence.go, protocol.go, callers.go.
//
// A link has a reader and at most one writer. No lock is held while waiting, and Pool.mu is taken before Link.mu.
package link

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
)

// Options are what a Pool needs from its node.
type Options struct {
	Config *config.Config
	Log    *slog.Logger
	RunID  string
	Events Events
	Table  func() *command.Table
	View   func() *model.View

	Peers    *peers.Peers
	Tune     func(net.Conn) net.Conn  // prepares a connection from Peers for long and heavy use
	DialSelf func() (net.Conn, error) // its other end reports Inside
	KillSelf func(client int64)       // keeps the session at that end from beginning another command
}

// Events is told what links find beside replies. Its methods do not block.
type Events interface {
	// Invalidate passes on the message for a caching client.
	Invalidate(client int64, message []Reply)
	// LinkEnded says that an owner may have forgotten the caching clients of a shared link.
	LinkEnded()
	// Missed says that more time has passed at an owner than here.
	Missed(time.Duration)
}

// Pool has a node's links, and the leases for those of other nodes. It is safe for concurrent use.
type Pool struct {
	o    Options
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup
	born time.Time

	mu     sync.RWMutex
	links  map[*Link]struct{}
	shared map[Key]*Link
	idle   map[Key][]*Link // private links that nobody has borrowed

	grants   lease.Grants
	gaveUp   lease.Clients // of this node, for the links to itself
	contacts sync.Map      // model.NodeID → *contact
	readers  sync.Pool     // of *bufio.Reader
	checks   int
}

// NewPool returns a Pool that works until ctx ends.
func NewPool(ctx context.Context, o Options) *Pool {
	p := &Pool{o: o, born: time.Now(), links: map[*Link]struct{}{}, shared: map[Key]*Link{}, idle: map[Key][]*Link{}}
	p.ctx, p.stop = context.WithCancel(ctx)
	return p
}

// Context ends with the pool.
func (p *Pool) Context() context.Context { return p.ctx }

// Now reads this node's clock for leases. A test that moves the node's time does not move it.
func (p *Pool) Now() lease.Reading { return time.Since(p.born) }

func (p *Pool) timeout() time.Duration { return p.o.Config.ProxyWait() }

// Close closes all links, and waits for the goroutines from Go.
func (p *Pool) Close() {
	p.mu.Lock()
	p.stop()
	p.mu.Unlock()
	p.wg.Wait()
}

// Go runs f on a goroutine. After Close, nothing that f does can wait. The caller does not hold mu.
func (p *Pool) Go(f func()) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.ctx.Err() != nil {
		go f()
	} else {
		p.wg.Go(f)
	}
}

// Link returns a link for a key, which may still be connecting. A private one is borrowed until release.
func (p *Pool) Link(key Key) *Link {
	p.mu.RLock()
	l := p.shared[key]
	p.mu.RUnlock()
	if l != nil && l.Usable() {
		return l
	}
	p.mu.Lock()
	l = p.shared[key]
	if idle := p.idle[key]; len(idle) > 0 {
		l, p.idle[key] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	if l != nil && l.Usable() {
		p.mu.Unlock()
		return l
	}
	l = newLink(p, key)
	if key.Lane >= 0 {
		p.shared[key] = l
	}
	p.links[l] = struct{}{}
	p.mu.Unlock()
	p.Go(l.run)
	return l
}

// Release returns a private link, which has no state at its other end.
func (p *Pool) Release(l *Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.limited.Store(false)
	if l.Usable() {
		p.idle[l.key] = append(p.idle[l.key], l)
	}
}

// forget removes a link that is closed.
func (p *Pool) forget(l *Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
	if p.shared[l.key] == l {
		delete(p.shared, l.key)
	}
	if l.key.Lane >= 0 {
		p.o.Events.LinkEnded()
	}
	p.idle[l.key] = slices.DeleteFunc(p.idle[l.key], func(o *Link) bool { return o == l })
	if len(p.idle[l.key]) == 0 {
		delete(p.idle, l.key)
	}
}

// Request returns a command of the proxy's own.
func (p *Pool) Request(args ...string) Request {
	argv := Words(args...)
	return Request{p.o.Table().Written(argv), argv}
}

const (
	CheckEvery = 100 * time.Millisecond // see Pool.Check
	KeepIdle   = 30 * time.Second       // a link that nobody uses
	EndedTime  = time.Second            // for which a link stays open after its login has ended
)

// Check closes the links that are stuck or unused, at both ends. One goroutine calls it every CheckEvery.
func (p *Pool) Check() {
	p.mu.RLock()
	v := p.o.View()
	for l := range p.links {
		l.check(v)
	}
	for _, idle := range p.idle {
		if len(idle) > 0 && idle[0].silent > KeepIdle {
			idle[0].Close()
		}
	}
	p.mu.RUnlock()

	if p.checks%int(lease.RenewEvery/CheckEvery) == 0 {
		p.grants.Sweep(p.Now(), lease.RenewEvery)
		p.checkContacts(v)
	}
	p.checks++
}

// Keep counts some shared links as used. The goroutine of Check calls it.
func (p *Pool) Keep(wanted func(Key) bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for key, l := range p.shared {
		if wanted(key) && l.Usable() && l.waiting.Load() == 0 {
			l.silent = 0
		}
	}
}
