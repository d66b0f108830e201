// Package defsync gives all primaries of a cluster the same definitions of search indexes. Replicas get them from
// their primaries.
//
// A sync reads the definitions of the other primaries, merges them (package registry), and sends each primary what it
// lacks. A node syncs before and after it changes a definition, when a query meets a shard with another version of its
// index, when a client names an index that it does not know, and in the background. A cluster without indexes sends nothing
// in the background.
package defsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/search/catalog"
	"github.com/skeindb/skein/internal/search/registry"
)

// DumpCommand asks a node for its definitions. The argument is a digest. The reply has the encoded definitions, or null if
// they have that digest, and the numbers of the databases that have keys.
const DumpCommand = "ft._dump"

// Syncer is one node's part. It is safe for concurrent use.
type Syncer struct {
	e       *engine.Engine
	catalog *catalog.Catalog
	changed chan struct{}
}

// New returns the Syncer of a cluster node, and sets the catalog's hooks.
func New(e *engine.Engine, cat *catalog.Catalog) *Syncer {
	s := &Syncer{e: e, catalog: cat, changed: make(chan struct{}, 1)}
	cat.Flushed = s.flushed
	cat.Changed = func() {
		select {
		case s.changed <- struct{}{}:
		default:
		}
	}
	return s
}

// peer is a primary during one sync.
type peer struct {
	command.Primary
	has     registry.Set
	usedDBs []resp.Reply
	err     error
}

func (s *Syncer) peers() (all []*peer) {
	for _, p := range s.e.Env.Shards.Primaries() {
		all = append(all, &peer{Primary: p})
	}
	return all
}

// Sync returns the definitions of the cluster. The error says that a primary which has slots, and is not known to have
// failed, may have others. The caller holds no locks.
func (s *Syncer) Sync() (all registry.Set, err error) {
	peers := s.peers()
	all = s.sync(s.catalog.Definitions(), peers)
	for _, p := range peers {
		if p.HasSlots && !p.Failed {
			err = cmp.Or(err, p.err)
		}
	}
	return all, err
}

func (s *Syncer) sync(own registry.Set, peers []*peer) registry.Set {
	all, digest := own, own.Digest()
	each(peers, func(p *peer) error { return p.pull(own, digest) })
	for _, p := range peers {
		all = all.Merge(all.Lacks(p.has))
	}
	s.adopt(all)
	each(peers, func(p *peer) (err error) {
		if news := p.has.Lacks(all); len(news) > 0 {
			_, err = p.Ask(registry.MergeCommand, string(news.Encode()))
		}
		return err
	})
	return all
}

// each calls do for all peers without an error at once.
func each(peers []*peer, do func(*peer) error) {
	var wg sync.WaitGroup
	for _, p := range peers {
		if p.Failed {
			p.err = errors.New("it has failed")
		} else if p.err == nil {
			wg.Go(func() { p.err = do(p) })
		}
	}
	wg.Wait()
}

func (p *peer) pull(own registry.Set, digest string) error {
	reply, err := p.Ask(DumpCommand, digest)
	if err != nil {
		return err
	} else if len(reply.Elems) != 2 {
		return fmt.Errorf("the reply of node %s is malformed", p.ID)
	}
	if p.has, p.usedDBs = own, reply.Elems[1].Elems; !reply.Elems[0].Null {
		p.has, err = registry.Decode(reply.Elems[0].Str)
	}
	return err
}

// Dump runs DumpCommand.
func Dump(c *command.Ctx, definitions registry.Set) {
	if c.Array(2); len(c.Argv) > 1 && string(c.Arg(1)) == definitions.Digest() {
		c.Null()
	} else {
		c.Bulk(definitions.Encode())
	}
	st, list, n := c.DB.Store(), c.Defer(), 0
	for db := range st.DBs() {
		if !st.DB(db).Empty() {
			c.Int(int64(db))
			n++
		}
	}
	c.EndArray(list, n)
}

// adopt merges records into this node's definitions, if it may write now. Otherwise a later sync does.
func (s *Syncer) adopt(records registry.Set) {
	e := s.e
	if len(s.catalog.Definitions().Lacks(records)) == 0 || e.View().Replica || !e.Store.LockGlobalUnless(e.ScriptBusy) {
		return
	}
	defer e.Store.UnlockGlobal()
	news := s.catalog.Definitions().Lacks(records)
	if len(news) == 0 || s.catalog.Writable() != nil {
		return
	}
	if err := s.catalog.Merge(news); err != nil {
		e.Log.Warn("Cannot take over the search indexes of the other primaries", "err", err)
		return
	}
	e.AddDirty(1)
	e.Propagate(0, resp.AppendCommand(nil, []byte(registry.MergeCommand), news.Encode()))
}

// Run syncs in the background until ctx ends: at once with a primary that is new or has got its first slots, and with one
// other primary each second.
func (s *Syncer) Run(ctx context.Context) {
	const tick, ticksPerRound = 50 * time.Millisecond, 20
	var hadSlots map[string]bool // of the primaries that were tried
	for n := 1; ; n++ {
		var next <-chan time.Time
		if len(s.catalog.Definitions()) > 0 {
			next = time.After(tick)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
			continue
		case <-next:
		}
		if s.e.View().Replica {
			hadSlots = nil
			continue
		}
		var due []*peer
		peers, hasSlots := s.peers(), map[string]bool{}
		for i, p := range peers {
			if had, known := hadSlots[p.ID]; !known || had != p.HasSlots || n%(ticksPerRound*len(peers)) == ticksPerRound*i {
				due = append(due, p)
			}
			hasSlots[p.ID] = p.HasSlots
		}
		if hadSlots = hasSlots; len(due) > 0 {
			s.sync(s.catalog.Definitions(), due)
		}
	}
}

// flushed follows a client's FLUSHDB or FLUSHALL. That drops indexes, but it empties only one shard, and the others may
// still need them. So this node takes the definitions back, and drops them everywhere if it was the last shard with keys.
func (s *Syncer) flushed(c *command.Ctx, db int, before registry.Set) {
	kept, now := s.catalog.Definitions().Lacks(before), c.Now
	// A node that is alone may have its definitions from a cluster. If it came back, tombstones would drop them there.
	if len(kept) == 0 || len(s.peers()) == 0 {
		return
	}
	if own := s.e.View().Own; slices.Min(own[:]) == math.MaxUint64 { // the only shard
		kept = kept.Merge(tombstones(before.In(db), now))
	}
	s.catalog.Merge(kept) // cannot fail, since the node had these databases
	c.Propagate(c.Argv...)
	c.Propagate([]byte(registry.MergeCommand), kept.Encode())
	if len(before.In(db)) > 0 {
		engine.SessionOf(c).AfterLocks(func() { s.dropIfEmpty(kept.In(db), now) })
	}
}

// dropIfEmpty drops those of the indexes whose database is known to be empty on all other primaries.
func (s *Syncer) dropIfEmpty(indexes registry.Set, nowMs int64) {
	peers := s.peers()
	all := s.sync(s.catalog.Definitions(), peers)
	unused := indexes.Filter(func(r *registry.Record) bool {
		return !slices.ContainsFunc(peers, func(p *peer) bool {
			return p.HasSlots && p.err != nil || slices.ContainsFunc(p.usedDBs, func(db resp.Reply) bool { return db.Int == int64(r.DB) })
		})
	})
	if len(unused) > 0 {
		s.sync(all.Merge(tombstones(unused, nowMs)), peers)
	}
}

func tombstones(indexes registry.Set, nowMs int64) (all registry.Set) {
	for _, r := range indexes {
		all = append(all, r.Tombstone(nowMs))
	}
	return all
}

// Withdraw drops an index that this node has just created, because another node was first with the name.
func (s *Syncer) Withdraw(r *registry.Record, nowMs int64) {
	s.sync(s.catalog.Definitions().Merge(registry.Set{r.Tombstone(nowMs)}), s.peers())
}
