// Package feed is the primary's half of replication: it serves the replicas that connect to this node.
//
// Each replica gets the rest of the stream from the change log, or a snapshot first. The package keeps what
// each one has acknowledged, and decides from that who waits: WAIT, min-replicas-to-write, safe writes, writers
// that outrun a replica, and a shutdown. It also runs on a replica, whose own replicas get the bytes, the
// offsets and the replication ID of the top primary.
//
// It keeps these invariants:
//
//   - Only an acknowledgement says what a replica has, never what it was sent (copies.go).
//   - A replica's stream begins exactly at the cut of its snapshot, or at the offset that it has asked for.
//   - The package reads the node's role and never changes it. It changes no data, and does not know package follow.
//
// Read feed.go, psync.go, peer.go, copies.go, transfer.go and wait.go. A full sync over two connections is in
// side.go, the slowing of writers in pace.go and lag.go, the choice of a successor in successors.go, and safe writes
// in safe.go.
//
// # Goroutines and locks
//
// One goroutine feeds each replica, and one makes snapshots while replicas wait for them. Package repl calls Tick,
// TickPace and Pacing from one goroutine. Any goroutine may call the other methods; those whose comments say
// so must not be called under slot locks. Take locks in this order, after those that package repl lists:
//
//	safeWrites.telling   keeps the primary's words to its replicas in order
//	safeWrites.mu        the tracker of the in-sync set
//	Replicas.mu          replicas and what waits for them
//	a leaf               such as the lock of the change log, or of hold.Replies
package feed

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// Options are what only this half needs. Both may be nil.
type Options struct {
	// Members returns this node's replicas in the cluster. It must not block, and is nil on a standalone node.
	Members func() []Member
	// WantsGrace reports whether a replica with another history is refused at first (grace.go). If it is nil, none is.
	WantsGrace func() bool
}

// Replicas serves the replicas of one node.
type Replicas struct {
	Stats Stats

	o    Options
	node *local.Node
	held *hold.Replies

	// These are parts of node.
	e     *engine.Engine
	data  *snapshot.Dataset
	log   *changelog.Log
	slog  *slog.Logger
	clock *clock.Clock // the time between nodes
	ctx   context.Context

	wg         sync.WaitGroup
	born       time.Time    // from which the tracker counts time
	cuts       atomic.Int64 // snapshots begun for replicas
	npeers     atomic.Int32
	placeGrace atomic.Int64  // see SetPlaceGrace
	acked      chan struct{} // bound 1: see Acked
	syncKick   chan struct{} // bound 1: something has changed for the goroutine that makes snapshots
	pacing     bool          // see Pacing; used only by the ticking goroutine
	safe       safeWrites
	pace       pacer
	grace      grace

	mu          sync.Mutex
	peers       []*peer // from PSYNC on, in order of arrival
	dropped     droppedReplicas
	places      map[int64]keptPlace // by the id of the side's session
	waits       waitQueues
	syncing     bool // the goroutine that makes snapshots runs
	lastPing    time.Time
	noPeers     time.Time      // since when there are none
	getackEnd   changelog.Mark // the last GETACK in the stream ends here
	goodReplica int
	sending     *transfer // the snapshot that is being made; nil: none
	made        flow      // how fast the stream grows
	slow        slowReplicas
	lag         lagState
}

// Stats counts synchronisations since the start, or the last CONFIG RESETSTAT.
type Stats struct {
	Full, PartialOK, PartialErr atomic.Int64
	BytesOut                    atomic.Int64 // to replicas
	CutOff                      atomic.Int64 // replicas, at their output limit
}

// Reset zeroes the counters.
func (s *Stats) Reset() {
	s.Full.Store(0)
	s.CutOff.Store(0)
	s.BytesOut.Store(0)
	s.PartialOK.Store(0)
	s.PartialErr.Store(0)
}

const tickEvery = local.TickEvery

// errClosed is the error of work that ends because the node stops.
var errClosed = errors.New("repl: closed")

// New returns the primary's half of a node that has no replicas yet.
func New(node *local.Node, held *hold.Replies, o Options) *Replicas {
	e := node.Engine
	now := e.Nodes.Now()
	r := &Replicas{
		o: o, node: node, held: held,
		e: e, data: node.Data, log: node.Data.Changes, slog: node.Log, clock: e.Nodes, ctx: node.Ctx,
		born: now, lastPing: now, noPeers: now,
		waits: waitQueues{}, places: map[int64]keptPlace{}, syncKick: make(chan struct{}, 1), acked: make(chan struct{}, 1),
	}
	r.safe.links, r.safe.slowest.Name = map[[40]byte]*peer{}, r.nameOf
	e.Env.ShortBacklensReader = r.hasShortBacklensReader
	return r
}

// Close disconnects every replica and waits for all goroutines. The node's context must have ended.
func (r *Replicas) Close() {
	r.DropAll()
	r.wg.Wait()
}

// Promoted disconnects the replicas of a node that has begun a history, since they must learn its name. The backlog
// is kept for them as if they had just left.
func (r *Replicas) Promoted() {
	r.mu.Lock()
	r.noPeers = r.clock.Now()
	r.mu.Unlock()
	r.DropAll()
}

// Stopping starts a snapshot that was delayed for more replicas to come, once a shutdown has begun.
func (r *Replicas) Stopping() { poke(r.syncKick) }

// Tick does the periodic work. Call it every local.TickEvery, in both roles.
func (r *Replicas) Tick(s *local.Settings, now time.Time) {
	r.tickPeers(s, now)
	r.tickSafe()
	r.TickPace(s, now)
	r.tickLag(s)
	r.tickBacklog(s, now)
	r.checkWaits()
}

// Pacing reports whether a replica is far behind. TickPace is then to be called every PaceEvery.
func (r *Replicas) Pacing() bool { return r.pacing }

// PaceEvery is the resolution of the writers' rate, since fast writers fill a replica's limit in a second.
const PaceEvery = 10 * time.Millisecond

// tickBacklog drops a backlog that no replica has needed for long.
func (r *Replicas) tickBacklog(s *local.Settings, now time.Time) {
	if s.BacklogTTL <= 0 || r.node.IsReplica() || !r.log.History().Backlog {
		return
	}
	idle := func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.peers)+len(r.places) == 0 && now.Sub(r.noPeers) >= s.BacklogTTL && !r.log.HasTails()
	}
	if !idle() {
		return
	}
	r.e.Store.LockGlobal()
	defer r.e.Store.UnlockGlobal()
	if r.node.IsReplica() || !idle() {
		return
	}
	r.log.DropBacklog()
	r.log.UpdateEngine()
	r.slog.Info("Replication backlog freed after " + strconv.Itoa(int(s.BacklogTTL/time.Second)) + " seconds without connected replicas.")
}

// Buffered returns how many bytes of the stream are kept, how many of these only for
// replicas that lack them, and how many bytes of a snapshot wait to be sent.
func (r *Replicas) Buffered() (total, forReplicas, unsent int64) {
	unsent = r.SnapshotHeld()
	total, forReplicas = r.log.Buffered()
	return total, forReplicas, unsent
}

// ErrNotPrimary is returned on a replica, which has no changes of its own.
var ErrNotPrimary = errors.New("repl: not a primary")

// OpenTail makes a cut, like that of a snapshot, calls begin there, and returns a reader of the
// changes that follow. The caller holds no slot locks.
func (r *Replicas) OpenTail(begin func() error) (t *changelog.Tail, err error) {
	r.log.Cut(func() {
		if r.node.IsReplica() {
			err = ErrNotPrimary
		} else if err = begin(); err == nil {
			t = r.log.NewTail(r.node.Settings().BacklogSize)
		}
	})
	return t, err
}
