// Package defsync gives all primaries of a cluster the same definitions of search indexes. Replicas get them from
// their primaries.
//
// A sync reads the definitions of the other primaries, merges them (package indexdefs), and sends each primary what it
// lacks. A node syncs before and after it changes a definition, when a query meets a shard with another version of its
// index, when a client names an index that it does not know, and in the background. A cluster without indexes sends nothing
// in the background. rank.go keeps a joining node from changing the cluster's indexes.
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
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/search/indexing"
)

// DumpCommand asks a node for its definitions. The argument is a digest. The reply has the encoded definitions, or null if
// they have that digest, and the numbers of the databases that have keys. If there is a digest, the node's rank follows.
const DumpCommand = "ft._dump"

// Syncer is one node's part. It is safe for concurrent use.
type Syncer struct {
	e        *engine.Engine
	catalog  *indexing.Catalog
	changed  chan struct{}
	ownSlots func() int

	mu      sync.Mutex
	rank    int
	pending indexdefs.Set // published, and not yet known to the slot owners
}

// New returns the Syncer of a cluster node, and sets the catalog's hooks. ownSlots counts the node's slots.
func New(e *engine.Engine, cat *indexing.Catalog, ownSlots func() int) *Syncer {
	s := &Syncer{e: e, catalog: cat, changed: make(chan struct{}, 1), ownSlots: ownSlots, rank: member}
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
	has     indexdefs.Set
	rank    int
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
func (s *Syncer) Sync() (all indexdefs.Set, err error) {
	peers := s.peers()
	all = s.sync(peers)
	return all, ownersError(peers)
}

func ownersError(peers []*peer) (err error) {
	for _, p := range peers {
		if p.HasSlots && !p.Failed {
			err = cmp.Or(err, p.err)
		}
	}
	return err
}

// ownersAnswered reports whether there are slot owners that have not failed, and all of them have answered.
func ownersAnswered(peers []*peer) bool {
	return ownersError(peers) == nil && slices.ContainsFunc(peers, func(p *peer) bool { return p.HasSlots && !p.Failed })
}

// sync syncs with some peers, which must be all unless this node is a member. drops are new tombstones.
func (s *Syncer) sync(peers []*peer, drops ...*indexdefs.Record) indexdefs.Set {
	s.Publish(drops)
	rank := s.updateRank(s.peers())
	own := s.catalog.Definitions()
	s.mu.Lock()
	pending := s.pending
	s.mu.Unlock()

	digest := own.Digest()
	each(peers, func(p *peer) error {
		err := p.pull(own, digest)
		if err == nil && rank != member && p.rank > 0 && !p.HasSlots {
			return errors.New("it is not yet clear which slots it has")
		}
		return err
	})
	all := combine(own, rank, peers).Merge(slices.Concat(pending, drops))
	var overruled indexdefs.Set
	if rank != member && ownersAnswered(peers) {
		overruled = all.Lacks(own)
	}
	s.adopt(all, overruled)
	for _, owners := range []bool{true, false} { // in this order, because the others discard a change that no slot owner has
		each(peers, func(p *peer) (err error) {
			if news := p.has.Lacks(all); len(news) > 0 && p.HasSlots == owners {
				_, err = p.Ask(indexdefs.MergeCommand, string(news.Encode()))
			}
			return err
		})
	}
	if ownersAnswered(peers) {
		s.settle(all, pending)
	}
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

func (p *peer) pull(own indexdefs.Set, digest string) error {
	reply, err := p.Ask(DumpCommand, digest)
	if err != nil {
		return err
	} else if len(reply.Elems) != 3 {
		return fmt.Errorf("the reply of node %s is malformed", p.ID)
	}
	if p.has, p.usedDBs, p.rank = own, reply.Elems[1].Elems, int(reply.Elems[2].Int); !reply.Elems[0].Null {
		p.has, err = indexdefs.Decode(reply.Elems[0].Str)
	}
	return err
}

// Dump runs DumpCommand. s is nil outside a cluster.
func Dump(c *command.Ctx, cat *indexing.Catalog, s *Syncer) {
	rank, hasDigest := 0, len(c.Argv) > 1
	if s != nil {
		rank = s.updateRank(s.peers())
	}
	c.Array(2 + int(command.BoolInt(hasDigest)))
	if definitions := cat.Definitions(); hasDigest && string(c.Arg(1)) == definitions.Digest() {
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
	if c.EndArray(list, n); hasDigest {
		c.Int(int64(rank))
	}
}

// adopt merges records into this node's definitions and discards others, if it may write now. Otherwise a later sync does.
func (s *Syncer) adopt(records, discard indexdefs.Set) {
	e := s.e
	if len(s.catalog.Definitions().Lacks(records))+len(discard) == 0 || e.View().Replica || !e.Store.LockGlobalUnless(e.ScriptBusy) {
		return
	}
	defer e.Store.UnlockGlobal()
	news := s.catalog.Definitions().Without(discard).Lacks(records)
	if len(news)+len(discard) == 0 || s.catalog.Writable() != nil {
		return
	}
	if err := s.catalog.Adopt(news, discard); err != nil {
		e.Log.Warn("Cannot take over the search indexes of the other primaries", "err", err)
		return
	}
	e.AddDirty(1)
	argv := [][]byte{[]byte(indexdefs.MergeCommand), news.Encode()}
	if len(discard) > 0 {
		argv = append(argv, discard.Encode())
	}
	e.Propagate(0, resp.AppendCommand(nil, argv...))
}

// Run syncs in the background until ctx ends: at once with a primary that is new or has got its first slots, and with one
// other primary each second. A node that is not a member syncs with all of them each time.
func (s *Syncer) Run(ctx context.Context) {
	const tick, ticksPerRound = 50 * time.Millisecond, 20
	var hadSlots map[string]bool // of the primaries that were tried
	for n := 1; ; n++ {
		s.updateRank(s.peers())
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
		peers, haveSlots := s.peers(), map[string]bool{}
		for i, p := range peers {
			if had, known := hadSlots[p.ID]; !known || had != p.HasSlots || n%(ticksPerRound*len(peers)) == ticksPerRound*i {
				due = append(due, p)
			}
			haveSlots[p.ID] = p.HasSlots
		}
		if hadSlots = haveSlots; len(due) > 0 && s.updateRank(peers) == member {
			s.sync(due)
		} else if len(due) > 0 {
			s.sync(peers)
		}
	}
}

// flushed follows a client's FLUSHDB or FLUSHALL. That drops indexes, but it empties only one shard, and the others may
// still need them. So this node takes the definitions back, and drops them everywhere if it was the last shard with keys.
func (s *Syncer) flushed(c *command.Ctx, db int, before indexdefs.Set) {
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
	c.Propagate([]byte(indexdefs.MergeCommand), kept.Encode())
	if len(before.In(db)) > 0 {
		engine.SessionOf(c).AfterLocks(func() { s.dropIfEmpty(kept.In(db), now) })
	}
}

// dropIfEmpty drops those of the indexes whose database is known to be empty on all other primaries.
func (s *Syncer) dropIfEmpty(indexes indexdefs.Set, nowMs int64) {
	peers := s.peers()
	s.sync(peers)
	unused := indexes.Filter(func(r *indexdefs.Record) bool {
		return !slices.ContainsFunc(peers, func(p *peer) bool {
			return p.HasSlots && p.err != nil || slices.ContainsFunc(p.usedDBs, func(db resp.Reply) bool { return db.Int == int64(r.DB) })
		})
	})
	if len(unused) > 0 {
		s.sync(peers, tombstones(unused, nowMs)...)
	}
}

func tombstones(indexes indexdefs.Set, nowMs int64) (all indexdefs.Set) {
	for _, r := range indexes {
		all = append(all, r.Tombstone(nowMs))
	}
	return all
}

// Withdraw drops an index that this node has just created, because another node was first with the name.
func (s *Syncer) Withdraw(r *indexdefs.Record, nowMs int64) {
	s.sync(s.peers(), r.Tombstone(nowMs))
}
