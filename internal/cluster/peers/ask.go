package peers

import (
	"context"
	"fmt"
	"sync"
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
	credentials nodelogin.Credentials
}

type pool struct {
	turns chan struct{} // has an element for every request under way
	idle  chan *client.Conn
	users int       // under Peers.mu
	used  time.Time // likewise
}

// Ask runs a command on a member, until ctx ends. An error reply is also returned as an error. The command
// must be safe to repeat: if an idle connection fails, which the node may have closed long ago, Ask tries another.
func (p *Peers) Ask(ctx context.Context, id model.NodeID, rights Rights, args ...string) (resp.Reply, error) {
	return p.exchange(ctx, id, rights, func(c *client.Conn) (resp.Reply, error) { return c.Send(args...) })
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

func (p *Peers) exchange(ctx context.Context, id model.NodeID, rights Rights, send func(*client.Conn) (resp.Reply, error)) (reply resp.Reply, err error) {
	n := p.o.View().Node(id)
	if n == nil {
		return reply, nodelogin.ErrNotMember
	}
	pl, leave := p.enter(poolKey{id, n.Addr, rights, p.Credentials(ctx)})
	defer leave()
	select {
	case pl.turns <- struct{}{}:
		defer func() { <-pl.turns }()
	case <-ctx.Done():
		return reply, fmt.Errorf("all %d connections to it are busy: %w", maxConns, ctx.Err())
	}
	for reused := true; reused; {
		var c *client.Conn
		select {
		case c = <-pl.idle:
		default:
			reused = false
			if c, err = p.Open(ctx, id, rights); err != nil {
				return reply, err
			}
		}
		stop := context.AfterFunc(ctx, func() { c.Close() })
		if reply, err = send(c); !stop() {
			return reply, ctx.Err()
		} else if err == nil {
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
