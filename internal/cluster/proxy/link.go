package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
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

// link is a connection on which this node forwards commands. Replies come in the order of the groups.
type link struct {
	p         *Proxy
	key       linkKey
	ctx       context.Context
	close     context.CancelCauseFunc
	wake      chan struct{} // for the writer of a shared link
	peer      atomic.Pointer[peer]
	connected chan struct{} // closed once peer is set
	retired   atomic.Bool   // its login has ended, or it is about to be closed as unused

	mu      sync.Mutex
	phase   phase
	out     requests // those of unsent
	callers []byte   // and their clients
	recode  bool     // both must be made again, because a group has left unsent
	unsent  []*group // the writer has not taken them yet
	sent    []*group // the reader has not taken them yet

	flushing sync.Mutex // held while requests are taken and written; before mu
	taken    requests
	head     []byte
	flushed  int64 // bytes that were taken so far

	// Places in the stream of requests, for requestMoved.
	written atomic.Int64
	awaited atomic.Int64 // the end of the groups that the reader has taken, or 0
	arrived int64        // at the other machine

	conn       net.Conn    // once it is connected
	socket     *rawio.Conn // under conn; may be nil
	writer     sync.WaitGroup
	publishers publishers
	unwatch    func() bool // for the blocked command that has borrowed it

	waiting atomic.Int32 // groups without their replies
	moved   atomic.Bool  // bytes have arrived, or a wait has begun, since the last check
	stalled atomic.Int64 // silent, while a group waits; otherwise 0
	limited atomic.Bool  // it is private, but proxy-timeout applies to its present call
	silent  time.Duration
}

// phase is the state of a link's sending side.
type phase uint8

const (
	connecting phase = iota
	resting          // it has no writer, and nothing to write
	writing          // a shared link keeps its writer
	stopped          // it takes no more groups
)

// enter changes the phase. The caller holds mu.
func (l *link) enter(next phase) {
	if l.phase == stopped || next == l.phase || next == connecting || next == resting && len(l.unsent) > 0 {
		panic(fmt.Sprintf("proxy: a link with %d unsent groups goes from phase %d to %d", len(l.unsent), l.phase, next))
	}
	l.phase = next
	if next == writing {
		l.writer.Go(l.write)
	}
}

// group is the calls that one client sends to one node at a time.
type group struct {
	link  *link
	calls []*call
	flags string // see CLUSTER FORWARD GROUP
	done  *sync.WaitGroup
	then  func() // runs on a new goroutine after done; usually nil

	since lease.Reading // of this node, from which the time limits of its calls count
	limit time.Duration // see link.writeLimit
	end   int64         // link.flushed after the write that had it
}

// finish returns the group to its client.
func (g *group) finish() {
	p, then := g.link.p, g.then
	g.done.Done()
	if then != nil {
		p.spawn(then)
	}
}

var (
	errFailed = errors.New("it has failed")
	errSilent = errors.New("it has not answered within proxy-timeout")
	errBusy   = errors.New("it is up, but has not answered within proxy-timeout")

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

// send queues a group, or writes it if no other is under way. The link owns it and its calls until g.done is signalled.
func (l *link) send(g *group) {
	g.done.Add(1)
	alone := l.waiting.Add(1) == 1
	if alone {
		l.moved.Store(true)
	}
	l.mu.Lock()
	if l.phase == stopped {
		l.mu.Unlock()
		l.abandon(g, unsent)
		return
	}
	l.p.addGroup(&l.out, g)
	l.callers = appendCallers(l.callers, g)
	l.unsent = append(l.unsent, g)
	if alone && l.phase != connecting && l.mayWriteAtOnce() {
		l.flush((*atOnce)(l))
		return
	}
	defer l.mu.Unlock()
	if l.phase == resting {
		l.enter(writing)
	}
	if len(l.unsent) == 1 {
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
	g := &group{link: l, calls: calls, flags: flags, done: new(sync.WaitGroup), since: l.p.now()}
	l.send(g)
	return g
}

// run connects a link, and starts its writer and its reader.
func (l *link) run() {
	conn, far, err := l.p.connect(l.ctx, l.key, linkName, nil)
	if err != nil {
		l.stop(nil, err)
		return
	}
	l.conn, l.socket = conn, rawio.Under(far.raw)
	l.peer.Store(far)
	close(l.connected)
	l.mu.Lock()
	l.enter(writing)
	l.mu.Unlock()
	l.p.spawn(func() { l.stop(l.read()) }) // without the large stack that the login has needed
}

// stop closes the link, and returns all groups to their clients.
func (l *link) stop(unanswered []*group, cause error) {
	l.close(cause)
	l.p.forget(l)
	l.mu.Lock()
	l.enter(stopped)
	unanswered = append(unanswered, l.sent...)
	queued := l.unsent
	l.out, l.sent, l.unsent = requests{}, nil, nil
	l.mu.Unlock()
	l.writer.Wait()
	l.publishers.release(math.MaxInt64)
	if why := context.Cause(l.ctx); len(unanswered) > 0 && l.key.lane >= 0 && l.p.ctx.Err() == nil {
		l.p.o.Engine.Log.Warn("A connection for forwarded commands has ended. Clients whose writes may have run are disconnected",
			"node", l.key.node, "waiting", len(unanswered), "err", why)
	}
	for _, g := range queued {
		l.abandon(g, unsent)
	}
	for _, g := range unanswered {
		if l.mayHaveWritten(g) {
			l.p.spawn(func() { l.giveUp(g) })
		} else {
			l.abandon(g, unsent)
		}
	}
}

// mayHaveWritten reports whether a group's calls without a reply must not be sent again. Reads may be, unless a write
// may have run after them. So may commands on keys, if the owner says that they have changed nothing.
func (l *link) mayHaveWritten(g *group) bool {
	unchanged := context.Cause(l.ctx) == errNothingWritten
	for _, c := range g.calls {
		if c.state == underWay && !c.repeatable && !(unchanged && c.onlyOnKeys()) {
			return true
		}
	}
	return false
}

// giveUp abandons a group that may have written, as soon as its calls can no longer begin.
func (l *link) giveUp(g *group) {
	var all treatment
	for _, c := range g.calls {
		all |= c.treatment
	}
	if far := l.peer.Load(); far.clock != nil && all&fenced != 0 {
		l.p.contact(l.key.node).outlast(far, g.expired)
	}
	l.abandon(g, unknown)
}

// abandon ends the calls of a group that have no reply.
func (l *link) abandon(g *group, outcome state) {
	for _, c := range g.calls {
		if c.state == underWay {
			c.state, c.link, c.err = outcome, l, context.Cause(l.ctx)
		}
	}
	g.finish()
}

// read passes replies to their calls until the link fails.
func (l *link) read() (unanswered []*group, err error) {
	in := &input{conn: l.conn, moved: &l.moved, signs: l.p.o.Peers.SignsOfLife(l.key.node)}
	for err == nil {
		if err = in.await(); err == nil {
			r := l.p.borrowReader(in)
			unanswered, err = l.readReplies(r)
			l.p.returnReader(r)
		}
	}
	return unanswered, err
}

// readReplies is read with a buffer. On a private link, it returns whenever that is empty.
func (l *link) readReplies(r *bufio.Reader) (unanswered []*group, err error) {
	for groups := []*group(nil); ; clear(groups) {
		if err := l.readPushes(r); err != nil {
			return nil, err
		}
		l.mu.Lock()
		groups, l.sent = l.sent, groups[:0]
		l.mu.Unlock()
		if len(groups) == 0 {
			return nil, errMalformed
		}
		l.awaited.Store(groups[len(groups)-1].end)
		for i, g := range groups {
			for _, c := range g.calls {
				if err := c.read(l, r); err != nil {
					return groups[i:], err
				}
				c.link = l
			}
			l.waiting.Add(-1)
			l.publishers.finish(g)
		}
		l.awaited.Store(0)
		if l.key.lane < 0 && r.Buffered() == 0 {
			return nil, nil
		}
	}
}

// readPushes takes the pushes at the front of the input. It returns once a reply has begun to arrive.
func (l *link) readPushes(r *bufio.Reader) error {
	for {
		if next, err := r.Peek(1); err != nil || next[0] != byte(resp.Push) {
			return err
		}
		push, err := appendReply(nil, r)
		if err != nil {
			return err
		}
		switch parts := push.elems(); {
		case len(parts) != 2:
			return errMalformed
		case string(parts[0].text()) == pushHeld:
			l.publishers.needed = parts[1].int()
		case string(parts[0].text()) == pushDelivered:
			l.publishers.release(parts[1].int())
		default:
			l.p.passInvalidation(parts[0].int(), parts[1].elems())
		}
	}
}

// stalledFor returns how long the link has waited for a reply without any progress.
func (l *link) stalledFor() time.Duration { return time.Duration(l.stalled.Load()) }

// whySilent tells a node that is busy from one that may be about to be replaced.
func (l *link) whySilent(n *model.NodeView) error {
	far := l.peer.Load()
	if far != nil && far.clock != nil && peers.Reachable(n) && far.silence() < lease.Lapse {
		return errBusy
	}
	return errSilent
}

// check closes the link if its replies cannot be expected, or if it is shared and unused. Only Proxy.supervise calls it.
func (l *link) check(v *model.View) {
	waits := l.waiting.Load() > 0
	moved := l.moved.Swap(false)
	if waits {
		moved = l.requestMoved() || moved
	}
	l.silent += checkEvery
	if moved {
		l.silent = 0
	}
	if waits {
		l.stalled.Store(int64(l.silent))
	} else {
		l.stalled.Store(0)
	}

	unheard := min(l.silent, l.peer.Load().silence())
	switch n := v.Node(l.key.node); {
	case n == nil || n.Flags.Has(model.FlagFail):
		l.close(errFailed)
	case waits && l.silent > l.p.timeout() && (l.key.lane >= 0 || l.limited.Load() || !peers.Reachable(n)):
		l.close(l.whySilent(n))
	case unheard > l.p.leaseTerm() && (!waits || unheard > l.p.timeout()):
		l.close(errSilent) // the owner closes it too, but that may never be heard here
	case !waits && l.key.lane >= 0 && l.silent > keepIdle:
		if l.retired.Store(true); l.silent > keepIdle+endedTime { // a client may have chosen it just before
			l.close(net.ErrClosed)
		}
	}
}
