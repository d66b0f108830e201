package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
		return n == v.Myself() || !peers.Reachable(n) || (!n.RunsSkein() && n.Slots.Empty())
	})
}

// Spread saves the changes made here so far, and gives them to the nodes that which selects. One that gives
// no sign of life for patience gets them later.
func (c *Catalog) Spread(ctx context.Context, which func(model.NodeID) bool) {
	c.withOthers(ctx, func(ctx context.Context, n *model.NodeView) error {
		if which(n.ID) {
			c.tell(ctx, n, errand{hungAfter: patience})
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
			r := c.tell(ctx, n, errand{news: news, newsOnly: true, hungAfter: patience})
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

// Agree exchanges a Data kind with all primaries, beginning with the entries that were just made here. The cluster has the
// entries that it returns and, if withOwn is set, this node's. The error says that a primary which has slots, and is not
// known to have failed, may have others.
func (c *Catalog) Agree(ctx context.Context, kind string, made Entries) (_ Entries, withOwn bool, _ error) {
	if c.Standing() == Outside {
		c.settle()
	}
	v, all := c.o.View(), Table{}
	primaries := slices.DeleteFunc(slices.Clone(v.Nodes), func(n *model.NodeView) bool {
		return n == v.Myself() || n.Flags.Has(model.FlagFail) || (n.Slots.Empty() && !(isPrimary(n) && peers.Reachable(n) && n.RunsSkein()))
	})
	withOwn = isPrimary(v.Myself()) || len(primaries) == 0
	news := Table{}
	if len(made) > 0 && c.Standing() > Joining {
		news[kind] = made
	}

	only := func(k *Kind, _ int) bool { return k.Name == kind }
	for last := false; ; last = true {
		mine := Table{kind: c.Kind(kind).dataEntries()}
		results := peers.Each(primaries, func(n *model.NodeView) result {
			if !n.Slots.Empty() {
				return c.exchange(ctx, n, errand{which: only, news: news})
			}
			ctx, cancel := context.WithTimeout(ctx, round)
			defer cancel()
			return result{Message: c.exchange(ctx, n, errand{which: only, news: news}).Message}
		})
		var err error
		for _, r := range results {
			if len(r.Sums) > 0 || !withOwn {
				all = all.Merge(r.Entries)
			}
			err = cmp.Or(err, r.err)
		}
		news = mine.Lacks(all)
		if last || err != nil || len(news) == 0 { // otherwise one primary may lack what another has
			noneCounts := !slices.ContainsFunc(results, func(r result) bool { return r.Standing > Joining })
			return all[kind], withOwn || noneCounts, err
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
				r := c.exchange(ctx, n, errand{which: func(k *Kind, _ int) bool { return k.Data == nil }, hungAfter: patience})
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

// tell exchanges the kinds of which this node has entries. Of the others, n tells it. Without news, it sends what n is owed.
// newsOnly holds only for a node that is in touch.
func (c *Catalog) tell(ctx context.Context, n *model.NodeView, job errand) (r result) {
	c.contacts.mu.Lock()
	with := c.contact(n)
	occasion, unagreed := with.occasion(n), c.unagreed(with)
	job.news = with.takeOwed(job.news)
	job.newsOnly = job.newsOnly && with.inTouch(n)
	c.contacts.mu.Unlock()
	if job.newsOnly && len(job.news) == 0 {
		return r
	}

	withData := isPrimary(n) && isPrimary(c.o.View().Myself()) && !job.newsOnly
	job.which = func(k *Kind, n int) bool { return n > 0 && (k.Data == nil || (withData && !k.Data.Replaying())) }
	job.wantsListed = len(unagreed) > 0 && !job.newsOnly
	if c.hasAny(job.which) {
		r = c.exchange(ctx, n, job)
		if r.err == nil && r.Standing == Outside {
			r.err = errors.New("it knows no node with slots")
		}
	}

	switch {
	case r.err != nil:
		c.noteFailure(n, with, r.err)
	case !job.newsOnly:
		c.contacts.mu.Lock()
		with.reached, with.compared, with.retry = true, occasion, backoff{}
		if n.Catalog {
			with.agree(unagreed, r.Message)
		}
		c.contacts.mu.Unlock()
	}
	return r
}

func (c *Catalog) hasAny(which func(k *Kind, n int) bool) bool {
	return slices.ContainsFunc(c.kinds, func(k *Kind) bool { return which(k, c.size(k)) })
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
		c.contacts.follow(v)
		c.contacts.mu.Lock()
		for i, n := range nodes {
			with := c.contact(n)
			with.hasTurn = with.hasTurn || (newRound && (i == turn%len(nodes) || c.Standing() == Joining))
			due := with.hasTurn || (with.due(n) && !c.o.Clock.Now().Before(with.retry.until))
			if due && n.Answers && !with.busy {
				job := errand{newsOnly: !with.hasTurn}
				with.busy, with.hasTurn = true, false
				wg.Go(func() {
					c.tell(ctx, n, job)
					c.contacts.mu.Lock()
					defer c.contacts.mu.Unlock()
					with.busy = false
					if with.due(n) {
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
			c.forgetTombstones()
			c.recheck.Store(true)
		}
	}
}
