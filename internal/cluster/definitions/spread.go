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

	// SlowExchange is the least time that an exchange should be given without progress. A login takes four round trips.
	SlowExchange = 5 * time.Second
)

// others returns the nodes that may have definitions, and are not suspected.
func others(v *model.View) []*model.NodeView {
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(n *model.NodeView) bool {
		return n == v.Myself() || !peers.Reachable(n) || !n.Catalog && !n.Skein && n.Slots.Empty()
	})
}

// Spread saves the changes made here so far, and gives them to the nodes that which selects. One that gives
// no sign of life for patience gets them later.
func (c *Catalog) Spread(ctx context.Context, which func(model.NodeID) bool) {
	c.withOthers(ctx, func(ctx context.Context, n *model.NodeView) error {
		if which(n.ID) {
			c.tell(ctx, n, nil, patience)
		}
		return nil
	})
}

// Confirm is Spread to all nodes. The error names one that is up, and has not replied, or has refused or put off
// the news until patience ran out.
func (c *Catalog) Confirm(ctx context.Context, news Table) error {
	return c.withOthers(ctx, func(ctx context.Context, n *model.NodeView) (err error) {
		retries, cancel := context.WithTimeout(ctx, patience)
		defer cancel()

		for retry := (backoff{}); peers.Reachable(n) && (err == nil || n.Answers); n = c.o.View().Node(n.ID) {
			r := c.tell(ctx, n, news, patience)
			if r.Refusal != "" {
				err = fmt.Errorf("node %s has not confirmed it: %s", n.ID, r.Refusal)
			} else if r.err == nil || err == nil { // a later error, such as a timeout, does not undo a refusal
				return nil
			}
			retry = retry.after(c.o.Clock.Now(), firstPause)
			select {
			case <-retries.Done():
				return err
			case <-c.o.Clock.NewTimer(retry.pause).C:
			}
		}
		return nil
	})
}

func (c *Catalog) withOthers(ctx context.Context, ask func(context.Context, *model.NodeView) error) error {
	c.settle()
	if c.Standing() == Outside {
		return nil
	}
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
		c.settle()
	}
	v, all := c.o.View(), Table{}
	primaries := slices.DeleteFunc(slices.Clone(v.Nodes), func(n *model.NodeView) bool {
		return n == v.Myself() || n.Flags.Has(model.FlagFail) || n.Slots.Empty() && !(isPrimary(n) && peers.Reachable(n) && (n.Catalog || n.Skein))
	})
	own := func() Table { return Table{kind: c.Kind(kind).Data.Entries()} }
	only := func(k *Kind, _ int) bool { return k.Name == kind }
	for news, last := (Table{}), false; ; last = true {
		mine := own()
		results := peers.Each(primaries, func(n *model.NodeView) result {
			if !n.Slots.Empty() {
				return c.exchange(ctx, n, only, news, 0)
			}
			ctx, cancel := context.WithTimeout(ctx, round)
			defer cancel()
			return result{Message: c.exchange(ctx, n, only, news, 0).Message}
		})
		var err error
		for _, r := range results {
			all = all.Merge(r.Entries)
			err = cmp.Or(err, r.err)
		}
		news = mine.Lacks(all)
		if isPrimary(v.Myself()) || len(primaries) == 0 {
			all = all.Merge(own())
		}
		if last || err != nil || len(news) == 0 { // otherwise one primary may lack what another has
			return all[kind], err
		}
	}
}

// CatchUp fetches what a restarted node has missed. It returns when a node that has been running has answered.
// It looks for one for patience, but lets an exchange that has begun finish.
func (c *Catalog) CatchUp(ctx context.Context) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	search, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	v := c.o.View()
	peers.Each(v.Nodes, func(n *model.NodeView) (_ struct{}) {
		for id := n.ID; id != v.Myself().ID && search.Err() == nil; {
			n = c.o.View().Node(id)
			if n == nil {
				break
			}
			if n.Answers {
				r := c.exchange(ctx, n, func(k *Kind, _ int) bool { return k.Data == nil }, nil, patience)
				if r.err == nil && n.Catalog && r.Standing == Member {
					done()
				}
				break
			}
			<-c.o.Clock.NewTimer(10 * time.Millisecond).C
		}
		return
	})
	c.recheck.Store(true)
	c.settle()
}

// contacts are what a node knows of its exchanges with the others.
type contacts struct {
	mu     sync.Mutex // a leaf
	byNode map[model.NodeID]*contact
}

type contact struct {
	told    occasion // of the last successful exchange
	reached bool     // by the last attempt
	busy    bool
	retry   backoff
	link    model.LinkID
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

// tell exchanges the kinds of which this node has entries. Of the others, n tells it. Without news, it sends the latest
// to a node that has been in touch. For any other node they may be old, and no longer in force.
func (c *Catalog) tell(ctx context.Context, n *model.NodeView, news Table, hungAfter time.Duration) (r result) {
	occasion := c.occasion(n)
	c.contacts.mu.Lock()
	with := *c.contact(n)
	c.contacts.mu.Unlock()
	inTouch := with.reached && with.told.hasSlots == occasion.hasSlots
	withData := isPrimary(n) && isPrimary(c.o.View().Myself()) && !(inTouch && len(news) > 0)
	if news == nil && inTouch && occasion.news != nil && occasion.news != with.told.news {
		news = *occasion.news
	}
	which := func(k *Kind, n int) bool { return n > 0 && (k.Data == nil || withData) }
	if c.hasAny(which) {
		r = c.exchange(ctx, n, which, news, hungAfter)
		if r.err == nil && r.Standing == Outside {
			r.err = errors.New("it knows no node with slots")
		}
	}
	c.noteExchange(n, occasion, r.err)
	return r
}

func (c *Catalog) hasAny(which func(k *Kind, n int) bool) bool {
	return slices.ContainsFunc(c.kinds, func(k *Kind) bool { return which(k, c.size(k)) })
}

func (c *Catalog) noteExchange(n *model.NodeView, occasion occasion, err error) {
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	with := c.contact(n)
	with.reached = err == nil
	if err == nil {
		with.told = occasion
		with.retry = backoff{}
		return
	}
	with.retry = with.retry.after(c.o.Clock.Now(), firstPause)
	const loggedPause = 64 * firstPause // a new node refuses logins for a moment
	if with.retry.pause == loggedPause {
		c.o.Log.Warn("Cannot exchange definitions with a node", "node", n.ID, "err", err)
	} else if with.retry.pause < round {
		c.o.Clock.AfterFunc(with.retry.pause, c.Wake)
	}
}

// Run exchanges in the background until ctx ends: at once with the nodes that are due, and with one more in each round.
// Start it when the node's data is loaded.
func (c *Catalog) Run(ctx context.Context) {
	c.standing.CompareAndSwap(Starting, Member)
	c.recheck.Store(true)
	rounds := c.o.Clock.NewAlignedTicker(round)
	defer rounds.Stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	for turn, newRound := 0, false; ; {
		c.settle()
		v := c.o.View()
		if !isPrimary(v.Myself()) || !c.hasAny(func(k *Kind, n int) bool { return k.Data != nil && n > 0 }) {
			c.standing.CompareAndSwap(Joining, Member)
		}
		var nodes []*model.NodeView
		if c.Standing() != Outside && c.hasAny(func(_ *Kind, n int) bool { return n > 0 }) {
			nodes = others(v)
		}
		c.contacts.mu.Lock()
		maps.DeleteFunc(c.contacts.byNode, func(id model.NodeID, _ *contact) bool { return v.Node(id) == nil })
		for id, with := range c.contacts.byNode {
			with.reached = with.reached && peers.Reachable(v.Node(id))
		}
		for i, n := range nodes {
			with := c.contact(n)
			due := with.told != c.occasion(n) && !c.o.Clock.Now().Before(with.retry.until) || newRound && (i == turn%len(nodes) || c.Standing() == Joining)
			if due && n.Answers && !with.busy {
				with.busy = true
				wg.Go(func() {
					c.tell(ctx, n, nil, 0)
					c.contacts.mu.Lock()
					defer c.contacts.mu.Unlock()
					with.busy = false
					if with.told != c.occasion(n) {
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
			newRound = true
			turn++
			c.recheck.Store(true)
		}
	}
}
