package configmerge

import (
	"context"
	"strings"
	"sync"
	"time"
)

// calls are a node's exchanges with its peers. Each peer has at most one at a time, on a
// goroutine of its own, so a peer that does not answer delays no other.
type calls struct {
	k    *Keeper
	wg   sync.WaitGroup
	room chan struct{} // holds a token for each exchange that is younger than slowCall
	turn int           // index of the peer that was asked last

	mu   sync.Mutex
	busy map[string]*Table // by id of a peer in an exchange: news that has come since; may be nil
}

// At most tellAtOnce exchanges run at a time, not counting those that take longer than slowCall.
const (
	tellAtOnce = 16
	slowCall   = 100 * time.Millisecond
)

func newCalls(k *Keeper) *calls {
	return &calls{k: k, room: make(chan struct{}, tellAtOnce), busy: map[string]*Table{}}
}

// tellAll sends news to all peers.
func (c *calls) tellAll(ctx context.Context, news *Table) {
	text := news.String()
	for _, p := range c.k.opt.Peers() {
		c.mu.Lock()
		if later, busy := c.busy[p.ID]; !busy {
			c.start(ctx, p, text)
		} else {
			if later == nil || later.Cluster != news.Cluster {
				later = &Table{Cluster: news.Cluster}
			}
			later.Merge(news)
			c.busy[p.ID] = later
		}
		c.mu.Unlock()
	}
}

// askNext compares tables with the next peer that is not in an exchange.
func (c *calls) askNext(ctx context.Context) {
	peers := c.k.opt.Peers()
	c.mu.Lock()
	defer c.mu.Unlock()
	for range peers {
		c.turn++
		p := peers[c.turn%len(peers)]
		if _, busy := c.busy[p.ID]; !busy {
			c.start(ctx, p, "")
			return
		}
	}
}

// start begins exchanges with a peer, until there is no more news for it. The caller holds mu.
func (c *calls) start(ctx context.Context, p Peer, news string) {
	c.busy[p.ID] = nil
	c.wg.Go(func() {
		for {
			c.call(ctx, p, news)
			c.mu.Lock()
			later := c.busy[p.ID]
			if c.busy[p.ID] = nil; later == nil {
				delete(c.busy, p.ID)
			}
			c.mu.Unlock()
			if later == nil {
				return
			}
			news = later.String()
		}
	})
}

// call makes one exchange when there is room for it.
func (c *calls) call(ctx context.Context, p Peer, news string) {
	select {
	case c.room <- struct{}{}:
	case <-ctx.Done():
		return
	}
	release := sync.OnceFunc(func() { <-c.room })
	defer release()
	defer c.k.opt.Clock.AfterFunc(slowCall, release).Stop()
	c.k.agree(ctx, p, news)
}

// agree makes this node's table and a peer's the same. It sends the news, if there is any,
// and usually that is enough. If the tables still differ, the peer replies with its own,
// and gets this node's if it lacks something.
func (k *Keeper) agree(ctx context.Context, p Peer, news string) {
	_, mine := k.now()
	args := []string{"ACL", "SYNC", mine}
	if news != "" {
		args = append(args, news)
	}
	theirs, err := p.Ask(ctx, args...)
	if err == nil && theirs != "" {
		err = k.merge(theirs)
		if text, mine := k.now(); err == nil && text != theirs {
			_, err = p.Ask(ctx, "ACL", "SYNC", mine, text)
		}
	}
	if ctx.Err() != nil {
		return
	}
	why := ""
	if err != nil { // only the last part of the text: before it there may be a port, which differs each time
		why = err.Error()
		why = why[strings.LastIndex(why, ": ")+1:]
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.fault[p.ID] == why {
		return
	}
	if k.fault[p.ID] = why; err != nil {
		k.opt.Log.Warn("Cannot synchronize shared users and functions with a node (cluster-acl-sync)", "node", p.ID, "err", err)
		return
	}
	delete(k.fault, p.ID)
	k.opt.Log.Info("Shared users and functions are synchronized with a node again", "node", p.ID)
}
