package peers

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/progress"
	"github.com/skeindb/skein/internal/cluster/model"
)

// A request has no time limit while its bytes move. When they stop, the node either hangs or is still working on it. A
// PING on another connection tells which, so a node that hangs is given up early, and a busy one gets more time.

const (
	sampleEvery = 50 * time.Millisecond
	probeAfter  = 300 * time.Millisecond // without a sign of life
	lastTurns   = 3                      // that other goroutines get before a request is given up
)

// SilenceError ends a request of which no byte has moved for too long.
type SilenceError struct {
	For   time.Duration
	Alive bool // the node has answered on other connections meanwhile
}

func (e SilenceError) Error() string {
	if e.Alive {
		return fmt.Sprintf("it is up, but has not replied for %v", e.For)
	}
	return fmt.Sprintf("it has been silent for %v", e.For)
}

func (SilenceError) Unwrap() error { return context.DeadlineExceeded }

// life has the signs of life of one node.
type life struct {
	reads   atomic.Int64 // that have brought bytes, on any connection to it
	probing atomic.Bool
}

func (p *Peers) life(id model.NodeID) *life {
	l, ok := p.lives.Load(id)
	if !ok {
		l, _ = p.lives.LoadOrStore(id, new(life))
	}
	return l.(*life)
}

// SignsOfLife returns a counter to raise whenever bytes arrive from a node on a connection from Dial. On a full
// network, those may be all that arrives in time.
func (p *Peers) SignsOfLife(id model.NodeID) *atomic.Int64 { return &p.life(id).reads }

// forgetLives drops the entries of nodes that have left the cluster.
func (p *Peers) forgetLives() {
	for id := range p.lives.Range {
		if p.o.View().Node(id.(model.NodeID)) == nil {
			p.lives.Delete(id)
		}
	}
}

// heardConn counts its input as signs of life.
type heardConn struct {
	net.Conn
	life *life
}

func (c heardConn) NetConn() net.Conn { return c.Conn }

func (c heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.life.reads.Add(1)
	}
	return n, err
}

// wait watches one request. It counts time in samples, so a pause of this node is not blamed on the other.
type wait struct {
	Request
	p      *Peers
	node   model.NodeID
	life   *life
	pool   *pool
	cancel context.CancelCauseFunc

	mu              sync.Mutex   // held during sample
	timer           *time.Timer  // nil after stop
	conn            *client.Conn // nil while the request waits for one
	mark            progress.Mark
	reads           int64
	silent, unheard time.Duration // without progress of the request, and without any sign of life
}

// watch returns a context that ends with a SilenceError when a request is to be given up. The caller must call stop.
func (p *Peers) watch(ctx context.Context, id model.NodeID, r Request, pl *pool) (context.Context, *wait) {
	w := &wait{Request: r, p: p, node: id, life: p.life(id), pool: pl}
	w.HungAfter = cmp.Or(r.HungAfter, p.o.Config.NodeTimeout())
	w.BusyFor = cmp.Or(r.BusyFor, p.BusyTime())
	if end, limited := ctx.Deadline(); limited {
		w.HungAfter, w.BusyFor = time.Until(end), time.Until(end)
	}
	w.mark.Transfers, w.reads = pl.moves.Load(), w.life.reads.Load()
	ctx, w.cancel = context.WithCancelCause(ctx)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(sampleEvery, w.sample)
	return ctx, w
}

// BusyTime is the default of Request.BusyFor.
func (p *Peers) BusyTime() time.Duration { return 2*p.o.Config.NodeTimeout() + 5*time.Second }

// use notes the connection that carries the request.
func (w *wait) use(c *client.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conn, w.mark = c, progress.Mark{}
}

func (w *wait) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.cancel(nil)
}

func (w *wait) sample() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return
	}

	w.silent += sampleEvery
	w.unheard += sampleEvery
	w.measure()
	for turn := 0; turn < lastTurns && w.overdue(); turn++ {
		runtime.Gosched() // the reply may be here, while its reader waits for a processor
		w.measure()
	}
	if w.overdue() {
		w.cancel(SilenceError{For: w.silent, Alive: w.unheard < min(w.silent, w.HungAfter)})
		return
	}

	if w.unheard >= min(probeAfter, w.HungAfter/4) && w.BusyFor > w.HungAfter {
		w.probe()
	}
	if w.Waiting != nil {
		w.Waiting(w.silent)
	}
	w.timer.Reset(sampleEvery)
}

func (w *wait) overdue() bool { return w.unheard >= w.HungAfter || w.silent >= w.BusyFor }

// measure resets silent and unheard. A request without a connection makes progress while those ahead of it do.
func (w *wait) measure() {
	mark := progress.Mark{Transfers: w.pool.moves.Load()}
	if w.conn != nil {
		mark = w.conn.Mark()
	}
	if mark != w.mark {
		// The first sample on a connection sees a write that even the kernel of a hanging node accepts.
		if w.conn != nil && w.mark != (progress.Mark{}) {
			w.pool.moves.Add(1)
		}
		w.mark, w.silent, w.unheard = mark, 0, 0
	}

	reads := w.life.reads.Load()
	if reads != w.reads && Reachable(w.p.o.View().Node(w.node)) {
		w.unheard = 0
	}
	w.reads = reads
}

// probe asks the node for a sign of life, unless that is under way. Any reply will do.
func (w *wait) probe() {
	underWay := w.life.probing.Swap(true)
	if underWay {
		return
	}
	go func() {
		defer w.life.probing.Store(false)
		limit := w.p.o.Config.NodeTimeout()
		w.p.Do(w.p.ctx, w.node, Request{Lane: probes, HungAfter: limit, BusyFor: limit}, "PING")
	}()
}
