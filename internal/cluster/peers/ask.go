package peers

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
)

const (
	maxConns = 16          // in one pool; further requests wait for one of them
	keepIdle = time.Minute // a pool that nobody uses
)

// poolKey has all that a connection depends on, so none is used after its address or a password has changed.
type poolKey struct {
	node        model.NodeID
	addr        model.Addr
	rights      Rights
	lane        Lane
	credentials nodelogin.Credentials
}

type pool struct {
	turns chan struct{} // has an element for every request under way
	idle  chan *client.Conn
	moves atomic.Int64 // rises while those requests make progress
	users int          // under Peers.mu
	used  time.Time    // likewise
}

// Lane keeps kinds of requests from waiting for each other: each has its own connections.
type Lane uint8

// The lanes.
const (
	General Lane = iota
	Searches
	Messages // of package courier
	probes
)

// Request says how a command is sent, and how long to wait for it. Both limits count only time in which no byte of the
// command or its reply moves (wait.go). If the context has a deadline, that replaces them.
type Request struct {
	Rights Rights
	Lane   Lane
	Caller Caller // for a command whose handler uses Session.AsCaller; otherwise nil

	HungAfter time.Duration // the limit if the node gives no sign of life; 0 means the node timeout
	BusyFor   time.Duration // the limit if it does; 0 means BusyTime

	// Waiting, if set, is told several times a second how long no byte has moved. It must not block.
	Waiting func(silent time.Duration)
}

// Ask is Do with the default lane and limits.
func (p *Peers) Ask(ctx context.Context, id model.NodeID, rights Rights, args ...string) (resp.Reply, error) {
	return p.Do(ctx, id, Request{Rights: rights}, args...)
}

// Each calls ask for all nodes at the same time, and returns the results in the order of the nodes.
func Each[Node, Result any](nodes []Node, ask func(Node) Result) []Result {
	results := make([]Result, len(nodes))
	var wg sync.WaitGroup
	for i := 1; i < len(nodes); i++ {
		wg.Go(func() { results[i] = ask(nodes[i]) })
	}
	if len(nodes) > 0 {
		results[0] = ask(nodes[0]) // on the caller's goroutine
	}
	wg.Wait()
	return results
}

// Do runs a command on a member. An error reply is also returned as an error. The command must be safe to
// repeat: if an idle connection fails, which the node may have closed long ago, Do tries another.
func (p *Peers) Do(ctx context.Context, id model.NodeID, r Request, args ...string) (reply resp.Reply, err error) {
	n := p.o.View().Node(id)
	if n == nil {
		return reply, nodelogin.ErrNotMember
	}
	pl, leave := p.enter(poolKey{id, n.Addr, r.Rights, r.Lane, p.Credentials(ctx)})
	defer leave()
	ctx, w := p.watch(ctx, id, r, pl)
	defer w.stop()

	select {
	case pl.turns <- struct{}{}:
		defer func() { <-pl.turns }()
	case <-ctx.Done():
		return reply, fmt.Errorf("all %d connections to it are busy: %w", maxConns, context.Cause(ctx))
	}

	for reused := true; reused; {
		var c *client.Conn
		select {
		case c = <-pl.idle:
		default:
			reused = false
			c, err = p.Open(ctx, id, r.Rights)
			if err != nil {
				return reply, cmp.Or(context.Cause(ctx), err)
			}
		}

		w.use(c)
		stop := context.AfterFunc(ctx, func() { c.Close() })
		reply, err = r.Caller.send(c, args)
		open := stop()
		if !open {
			return reply, context.Cause(ctx)
		}
		if err == nil {
			pl.moves.Add(1)
			pl.idle <- c
			return reply, reply.Err()
		}
		c.Close()
	}
	return reply, err
}

// enter returns the pool for a key, and keeps it until leave is called.
func (p *Peers) enter(key poolKey) (pl *pool, leave func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pl = p.pools[key]; pl == nil {
		pl = &pool{turns: make(chan struct{}, maxConns), idle: make(chan *client.Conn, maxConns)}
		p.pools[key] = pl
	}
	pl.users++
	return pl, func() {
		p.mu.Lock()
		pl.users, pl.used = pl.users-1, time.Now()
		p.mu.Unlock()
		if p.ctx.Err() != nil {
			p.closeIdle(0)
		}
	}
}

// closeIdle closes the pools that have not been used for the given time.
func (p *Peers) closeIdle(limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, pl := range p.pools {
		if pl.users == 0 && time.Since(pl.used) >= limit {
			for delete(p.pools, key); len(pl.idle) > 0; {
				go (<-pl.idle).Close() // with TLS, that may wait
			}
		}
	}
}
