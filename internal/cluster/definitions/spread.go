package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

const (
	round    = time.Second     // between two exchanges when nothing changes
	patience = 2 * time.Second // with a node that hangs, while a client waits

	firstPause = 25 * time.Millisecond // after a failed exchange

	// SlowExchange is the least time that an exchange should be given. A login takes four round trips.
	SlowExchange = 5 * time.Second
)

// others returns the nodes that may have definitions, and are not suspected.
func others(v *model.View) []*model.NodeView {
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(n *model.NodeView) bool {
		return n == v.Myself() || !peers.Reachable(n) || !n.Catalog && !n.Skein && n.Slots.Empty()
	})
}

// Spread saves the changes made here so far, and gives them to the nodes that which selects. One that cannot
// be asked within patience gets them later.
func (c *Catalog) Spread(ctx context.Context, which func(model.NodeID) bool) {
	c.withOthers(ctx, func(ctx context.Context, n *model.NodeView) error {
		if which(n.ID) {
			c.tell(ctx, n, nil)
		}
		return nil
	})
}

// Confirm is Spread to all nodes. The error names one that is up, and has refused or put off the news until patience ran out.
func (c *Catalog) Confirm(ctx context.Context, news Table) error {
	return c.withOthers(ctx, func(ctx context.Context, n *model.NodeView) (err error) {
		for retry := (backoff{}); peers.Reachable(n) && (err == nil || n.Answers); n = c.o.View().Node(n.ID) {
			if r := c.tell(ctx, n, news); r.Refusal != "" {
				err = fmt.Errorf("node %s has not confirmed it: %s", n.ID, r.Refusal)
			} else if r.err == nil || err == nil { // a later error, such as a timeout, does not undo a refusal
				return nil
			}
			retry = retry.after(c.o.Clock.Now(), firstPause)
			select {
			case <-ctx.Done():
				return err
			case <-c.o.Clock.NewTimer(retry.pause).C:
			}
		}
		return nil
	})
}

func (c *Catalog) withOthers(ctx context.Context, ask func(context.Context, *model.NodeView) error) error {
	if c.Merge(nil); c.Standing() == Outside {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer c.Wake()
	return cmp.Or(peers.Each(others(c.o.View()), func(n *model.NodeView) error { return ask(ctx, n) })...)
}

// MarkUnflushed gives the next Flush something to do. The caller may hold any lock.
func (c *Catalog) MarkUnflushed() { c.edits.unflushed.Add(1) }

// Flush is for safe writes, and costs next to nothing unless a Replicated kind has changed. It gives the change to
// the in-sync replicas, because one that has it only in its data would undo it after a failover.
func (c *Catalog) Flush(ctx context.Context) {
	if target := c.edits.unflushed.Load(); c.edits.flushed.Load() < target {
		c.Spread(ctx, func(id model.NodeID) bool {
			return slices.ContainsFunc(c.o.View().Safe.Must, func(m model.Member) bool { return m.ID == id })
		})
		c.edits.flushed.Store(target)
	}
}

// Agree exchanges a Data kind with all primaries, and returns the cluster's entries. The error says that a primary which
// has slots, and is not known to have failed, may have others.
func (c *Catalog) Agree(ctx context.Context, kind string) (Entries, error) {
	if c.Standing() == Outside {
		c.Merge(nil)
	}
	v, all := c.o.View(), Table{}
	primaries := slices.DeleteFunc(slices.Clone(v.Nodes), func(n *model.NodeView) bool {
		return n == v.Myself() || n.Flags.Has(model.FlagFail) || n.Slots.Empty() && !(isPrimary(n) && peers.Reachable(n) && (n.Catalog || n.Skein))
	})
	own := func() Table { return Table{kind: c.Kind(kind).Data.Entries()} }
	for news, last := (Table{}), false; ; last = true {
		mine := own()
		results := peers.Each(primaries, func(n *model.NodeView) result {
			if !n.Slots.Empty() {
				return c.exchange(ctx, n, mine, news)
			}
			ctx, cancel := context.WithTimeout(ctx, round)
			defer cancel()
			return result{Message: c.exchange(ctx, n, mine, news).Message}
		})
		var err error
		for _, r := range results {
			all, err = all.Merge(r.Entries), cmp.Or(err, r.err)
		}
		if news = mine.Lacks(all); isPrimary(v.Myself()) || len(primaries) == 0 {
			all = all.Merge(own())
		}
		if last || err != nil || len(news) == 0 { // otherwise one primary may lack what another has
			return all[kind], err
		}
	}
}

// CatchUp fetches what a restarted node has missed. It returns when a node that has been running has answered, or after patience.
func (c *Catalog) CatchUp(ctx context.Context) {
	ctx, done := context.WithTimeout(ctx, patience)
	defer done()
	v := c.o.View()
	peers.Each(v.Nodes, func(n *model.NodeView) (_ struct{}) {
		for id := n.ID; id != v.Myself().ID && ctx.Err() == nil; {
			if n = c.o.View().Node(id); n == nil {
				break
			} else if n.Answers {
				if r := c.exchange(ctx, n, c.entries(stored), nil); r.err == nil && n.Catalog && r.Standing == Member {
					done()
				}
				break
			}
			<-c.o.Clock.NewTimer(10 * time.Millisecond).C
		}
		return
	})
	c.Merge(nil)
}

// contacts are what a node knows of its exchanges with the others.
type contacts struct {
	mu     sync.Mutex // a leaf
	byNode map[model.NodeID]*contact
}

type contact struct {
	told  occasion // of the last successful exchange
	busy  bool
	retry backoff
	link  model.LinkID
}

// occasion changes when a node is due for an exchange: after a change here, and when it has returned or has another role.
type occasion struct {
	news     *Table
	link     model.LinkID
	hasSlots bool
}

func (c *Catalog) occasion(n *model.NodeView) occasion {
	return occasion{c.edits.news.Load(), n.Link, !n.Slots.Empty()}
}

// contact returns that with n. The caller holds contacts.mu.
func (c *Catalog) contact(n *model.NodeView) *contact {
	if known := c.contacts.byNode[n.ID]; known == nil || known.link != n.Link {
		c.contacts.byNode[n.ID] = &contact{link: n.Link}
	}
	return c.contacts.byNode[n.ID]
}

// tell exchanges the kinds of which this node has entries. Of the others, n tells it. Without news, it sends the latest.
func (c *Catalog) tell(ctx context.Context, n *model.NodeView, news Table) (r result) {
	occasion, primaries := c.occasion(n), isPrimary(n) && isPrimary(c.o.View().Myself())
	if news == nil && occasion.news != nil {
		news = *occasion.news
	}
	if mine := c.entries(func(k *Kind, es Entries) bool { return len(es) > 0 && (k.Data == nil || primaries) }); len(mine) > 0 {
		if r = c.exchange(ctx, n, mine, news); r.err == nil && r.Standing == Outside {
			r.err = errors.New("it knows no node with slots")
		}
	}
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	const loggedPause = 64 * firstPause // a new node refuses logins for a moment
	if with := c.contact(n); r.err == nil {
		with.told, with.retry = occasion, backoff{}
	} else if with.retry = with.retry.after(c.o.Clock.Now(), firstPause); with.retry.pause == loggedPause {
		c.o.Log.Warn("Cannot exchange definitions with a node", "node", n.ID, "err", r.err)
	} else if with.retry.pause < round {
		c.o.Clock.AfterFunc(with.retry.pause, c.Wake)
	}
	return r
}

// Run exchanges in the background until ctx ends: at once with the nodes that are due, and with one more in each round.
// Start it when the node's data is loaded.
func (c *Catalog) Run(ctx context.Context) {
	c.standing.CompareAndSwap(Starting, Member)
	rounds := c.o.Clock.NewAlignedTicker(round)
	defer rounds.Stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	for turn, newRound := 0, false; ; {
		c.Merge(nil)
		v := c.o.View()
		if !isPrimary(v.Myself()) || len(c.entries(func(k *Kind, es Entries) bool { return k.Data != nil && len(es) > 0 })) == 0 {
			c.standing.CompareAndSwap(Joining, Member)
		}
		var nodes []*model.NodeView
		if c.Standing() != Outside && len(c.entries(func(_ *Kind, es Entries) bool { return len(es) > 0 })) > 0 {
			nodes = others(v)
		}
		c.contacts.mu.Lock()
		maps.DeleteFunc(c.contacts.byNode, func(id model.NodeID, _ *contact) bool { return v.Node(id) == nil })
		for i, n := range nodes {
			with := c.contact(n)
			due := with.told != c.occasion(n) && !c.o.Clock.Now().Before(with.retry.until) || newRound && (i == turn%len(nodes) || c.Standing() == Joining)
			if due && n.Answers && !with.busy {
				with.busy = true
				wg.Go(func() {
					c.tell(ctx, n, nil)
					c.contacts.mu.Lock()
					defer c.contacts.mu.Unlock()
					if with.busy = false; with.told != c.occasion(n) {
						c.Wake()
					}
				})
			}
		}
		c.contacts.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
			newRound = false
		case <-rounds.C:
			newRound, turn = true, turn+1
		}
	}
}
