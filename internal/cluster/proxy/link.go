package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/acl"
)

// identity is the state of a client that its commands depend on.
type identity struct {
	user     string
	db       int
	resp3    bool
	noTouch  bool
	standing acl.Standing
}

type linkKey struct {
	node model.NodeID
	identity
	lane int // of a shared link, or one of the following
}

const (
	privateLane = -1
	feedLane    = -2
	relayLane   = -3
)

// linkName is the name of a link in CLIENT LIST. A relay has the name of its client.
const linkName = "skein-proxy"

// keepBuffer is the largest buffer that is kept for reuse.
const keepBuffer = 64 << 10

// link is a connection on which this node forwards commands. Replies come in the order of the groups.
type link struct {
	p         *Proxy
	key       linkKey
	ctx       context.Context
	close     context.CancelCauseFunc
	wake      chan struct{} // for the writer
	peer      atomic.Pointer[peer]
	connected chan struct{} // closed once peer is set
	retired   atomic.Bool   // its login has ended, or it is about to be closed as unused

	mu      sync.Mutex
	out     []byte   // the requests of unsent
	callers []byte   // and their clients
	unsent  []*group // the writer has not taken them yet
	sent    []*group // the reader has not taken them yet
	stopped bool     // both have ended

	waiting atomic.Int32 // groups without their replies
	moved   atomic.Bool  // bytes have arrived, or a wait has begun, since the last check
	stalled atomic.Bool  // a group has waited for longer than patience
	limited atomic.Bool  // it is private, but proxy-timeout applies to its present call
	silent  time.Duration
}

// peer is the other end of a link.
type peer struct {
	session string // its client ID
	runID   string
	current bool     // it is newer than release 0.4.0
	raw     net.Conn // without the login's protection of messages
}

// group is the calls that one client sends to one node at a time.
type group struct {
	link  *link
	calls []*call
	flags string // see CLUSTER FORWARD GROUP
	done  *sync.WaitGroup
}

var (
	errFailed = errors.New("it has failed")
	errSilent = errors.New("it has not answered within proxy-timeout")

	errNothingWritten = errors.New("it can no longer confirm what it has read")
)

// refusedError says that a node is there, and does not accept the link.
type refusedError struct{ error }

func newLink(p *Proxy, key linkKey) *link {
	l := &link{p: p, key: key, wake: make(chan struct{}, 1), connected: make(chan struct{})}
	l.ctx, l.close = context.WithCancelCause(p.ctx)
	return l
}

func (l *link) open() bool { return l.ctx.Err() == nil }

func (l *link) usable() bool { return l.open() && !l.retired.Load() }

// current reports whether the other node is known to be newer than release 0.4.0.
func (l *link) current() bool { return l.peer.Load() != nil && l.peer.Load().current }

func (l *link) awaitCurrent() bool {
	select {
	case <-l.connected:
	case <-l.ctx.Done():
	}
	return l.current()
}

// send queues a group. The link owns it and its calls until g.done is signalled.
func (l *link) send(g *group) {
	g.done.Add(1)
	if l.waiting.Add(1) == 1 {
		l.moved.Store(true)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		l.abandon(g, unsent)
		return
	}
	l.out, l.callers = l.p.appendGroup(l.out, g), appendCallers(l.callers, g)
	if l.unsent = append(l.unsent, g); len(l.unsent) == 1 {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
}

// do sends calls as one group, and waits for their outcome.
func (l *link) do(flags string, calls ...*call) { l.start(flags, calls...).done.Wait() }

func (l *link) start(flags string, calls ...*call) *group {
	for _, c := range calls {
		c.state = underWay
	}
	g := &group{link: l, calls: calls, flags: flags, done: new(sync.WaitGroup)}
	l.send(g)
	return g
}

// run is the life of a link.
func (l *link) run() {
	var unanswered []*group
	conn, peer, err := l.p.connect(l.ctx, l.key, linkName)
	if err == nil {
		l.peer.Store(peer)
		close(l.connected)
		var writer sync.WaitGroup
		writer.Go(func() { l.close(l.write(conn)) })
		unanswered, err = l.read(bufio.NewReaderSize(progress{conn, &l.moved}, 16<<10))
		l.close(err)
		writer.Wait()
	}
	l.close(err)
	l.p.forget(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range append(unanswered, l.sent...) {
		l.abandon(g, unknown)
	}
	for _, g := range l.unsent {
		l.abandon(g, unsent)
	}
	l.stopped, l.out, l.sent, l.unsent = true, nil, nil, nil
}

// abandon ends the calls of a group that have no reply. Reads may be repeated, unless a write may have
// run after them. So may commands on keys, if the owner says that they have changed nothing.
func (l *link) abandon(g *group, outcome state) {
	writes, unchanged := false, context.Cause(l.ctx) == errNothingWritten
	for _, c := range g.calls {
		writes = writes || c.state == underWay && !c.repeatable && !(unchanged && c.onlyOnKeys())
	}
	if !writes {
		outcome = unsent
	}
	for _, c := range g.calls {
		if c.state == underWay {
			c.state, c.link, c.err = outcome, l, context.Cause(l.ctx)
		}
	}
	g.done.Done()
}

func (l *link) write(conn net.Conn) error {
	var buf, head []byte
	for {
		select {
		case <-l.wake:
		case <-l.ctx.Done():
		}
		if l.key.lane >= 0 {
			runtime.Gosched() // other clients are about to add their requests
		}
		if !l.open() {
			return nil
		}
		l.mu.Lock()
		buf, l.out = l.out, buf[:0]
		if head = head[:0]; l.current() {
			head = resp.AppendBulk(append(head, "*4\r\n$7\r\nCLUSTER\r\n$7\r\nFORWARD\r\n$7\r\nCALLERS\r\n"...), l.callers)
		}
		l.callers = l.callers[:0]
		l.sent = append(l.sent, l.unsent...)
		clear(l.unsent)
		l.unsent = l.unsent[:0]
		l.mu.Unlock()
		buf = slices.Insert(buf, 0, head...)
		if _, err := conn.Write(buf); err != nil {
			return err
		}
		if cap(buf) > keepBuffer {
			buf = nil
		}
	}
}

// read passes replies to their calls until the link fails.
func (l *link) read(r *bufio.Reader) (unanswered []*group, err error) {
	for groups := []*group(nil); ; clear(groups) {
		if err := l.p.readInvalidations(r); err != nil {
			return nil, err
		}
		l.mu.Lock()
		groups, l.sent = l.sent, groups[:0]
		l.mu.Unlock()
		if len(groups) == 0 {
			return nil, errMalformed
		}
		for i, g := range groups {
			for _, c := range g.calls {
				if err := c.read(l, r); err != nil {
					return groups[i:], err
				}
				c.link = l
			}
			l.waiting.Add(-1)
			g.done.Done()
		}
	}
}

// progress notes that bytes arrive.
type progress struct {
	net.Conn
	moved *atomic.Bool
}

func (p progress) Read(b []byte) (int, error) {
	defer p.moved.Store(true)
	return p.Conn.Read(b)
}

// check closes the link if its replies cannot be expected, or if it is shared and unused. Only Proxy.supervise calls it.
func (l *link) check(v *model.View) {
	waits := l.waiting.Load() > 0
	if l.silent += checkEvery; l.moved.Swap(false) {
		l.silent = 0
	}
	l.stalled.Store(waits && l.silent >= patience)
	switch n := v.Node(l.key.node); {
	case n == nil || n.Flags.Has(model.FlagFail):
		l.close(errFailed)
	case waits && l.silent > l.p.timeout() && (l.key.lane >= 0 || l.limited.Load() || !peers.Reachable(n)):
		l.close(errSilent)
	case !waits && l.key.lane >= 0 && l.silent > keepIdle:
		if l.retired.Store(true); l.silent > keepIdle+endedTime { // a client may have chosen it just before
			l.close(net.ErrClosed)
		}
	}
}

// connect opens a connection for forwarded commands. It is closed when ctx ends. name is the end of HELLO.
func (p *Proxy) connect(ctx context.Context, key linkKey, name ...string) (conn net.Conn, _ *peer, err error) {
	setup, cancel := context.WithTimeout(ctx, min(p.timeout(), p.o.Config.NodeTimeout()))
	defer cancel()
	v := p.o.View()
	n := v.Node(key.node)
	switch {
	case n == nil:
		err = nodelogin.ErrNotMember
	case n == v.Myself():
		conn, err = p.o.DialSelf()
	default:
		conn, err = p.o.Peers.Dial(setup, n.ID, peers.Internal)
	}
	if err != nil {
		return nil, nil, err
	}
	conn = p.o.Tune(conn)
	raw := conn
	context.AfterFunc(ctx, func() { raw.Close() })
	defer context.AfterFunc(setup, func() { raw.Close() })()
	if n != v.Myself() {
		conn, err = p.o.Peers.LogInAs(setup, raw, n.ID, key.user)
		// A node that does not answer on the bus may have been replaced, or may not know this one yet.
		if n.Answers && !client.Is(err, client.TooManyClients) && (nodelogin.Unauthorized(err) || errors.Is(err, nodelogin.ErrUnsupported)) {
			err = refusedError{fmt.Errorf("cannot log in as user %s: %w", key.user, err)}
		}
		if err != nil {
			return nil, nil, err
		}
	}
	reply, err := resp.NewReader(conn).Do(conn, append(hello(key), name...)...)
	switch {
	case err != nil:
		return nil, nil, err
	case reply.Err() != nil:
		return nil, nil, refusedError{fmt.Errorf("it does not accept forwarded commands: %w", reply.Err())}
	case len(reply.Elems) < 2:
		return nil, nil, errMalformed
	}
	return conn, &peer{reply.Elems[0].Text(), reply.Elems[1].Text(), len(reply.Elems) > 2, raw}, nil
}
