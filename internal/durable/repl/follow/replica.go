// Package follow is the replica's half of replication: it keeps this node in sync with its primary.
//
// A Follower connects, performs the handshake, loads a snapshot or continues, and applies the stream. When its
// link ends, it makes the next one. Package repl replaces the Follower when the node gets another primary.
//
// The package keeps these invariants:
//
//   - Only the current Follower changes the data, the history or the phase. role.Link says which one that is.
//   - The node's log gets the primary's bytes as they came, whole transactions at a time. No offset is acknowledged
//     before it has been applied.
//   - After a write that could not be applied, the node counts as lacking writes until a full sync (diverged.go).
//   - The package moves the node between the phases of a replica, and never promotes it. It does not know package
//     feed; Options has the two events that concern the rest of replication.
//
// Read replica.go, follower.go, handshake.go, fullsync.go and apply.go. A full sync over two connections is in
// sidelink.go, ahead.go and overflow.go, and safe writes are in safe.go and reads.go.
//
// # Goroutines and locks
//
// A Follower has one goroutine, and each link another one that acknowledges. Only package repl calls Replace and the
// methods of Follower, one change of role at a time. Any goroutine may call the rest. Replica.changing comes first
// in the order that package repl lists. After those locks come link.wmu, which is held while writing to the primary,
// and replicaReads.mu; no code holds both.
package follow

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// Options are what only this half needs. Fields may be nil only where it says so.
type Options struct {
	// Dial connects to a primary. It obeys ctx. Deadlines of the connection are not used:
	// closing it must end a blocked Read or Write.
	Dial func(ctx context.Context, host string, port int) (io.ReadWriteCloser, error)
	// Retry is the time between attempts to connect; 0: a second.
	Retry time.Duration
	// Storage is nil if a full sync has no effect on the node's files.
	Storage Storage
	// DiskFree returns the room for spools, or 0 if that is unknown. If it is nil, the stream is never kept on disk.
	DiskFree func() int64

	// HistoryChanged is called when the history has a new name, or was dropped. The node's own replicas must then ask again.
	HistoryChanged func()
	// OfferRejected is called on a Follower's goroutine when the target of a FAILOVER has refused the role.
	OfferRejected func(*Follower)
}

// Storage keeps the node's files consistent with its data while a full sync replaces the data.
type Storage interface {
	// KeepSnapshot is given the snapshot of a full sync, if that was received to disk, as its
	// load begins. finish is called when the load has ended, before clients are served.
	KeepSnapshot(received io.Reader) (finish func(loaded bool))
	// Protect is called while the old data is still served. After an error that data stays.
	Protect(ctx context.Context, with Replacement) error
	// BeforeLoad is called before the old data is dropped.
	BeforeLoad(with Replacement)
	// AfterLoad is called when the load has ended. ok says that the data set is complete.
	AfterLoad(ok bool)
}

// Replacement describes the snapshot of a full sync.
type Replacement struct {
	Ancestry changelog.Ancestry // may lack earlier histories if the snapshot is loaded while it arrives
	Keys     int                // -1 if they were not counted
}

// Replica is the replica's half of one node. It lasts through all changes of role, and is idle on a primary.
type Replica struct {
	BytesIn atomic.Int64 // from primaries, since the start or the last CONFIG RESETSTAT

	o     Options
	node  *local.Node
	held  *hold.Replies
	retry time.Duration

	// These are parts of node.
	e     *engine.Engine
	data  *snapshot.Dataset
	log   *changelog.Log
	role  *role.Node
	slog  *slog.Logger
	clock *clock.Clock // the time between nodes

	follower atomic.Pointer[Follower] // the latest one, which may have ended; never nil
	changing sync.Mutex               // held while the primary changes the data set, by its stream or a full sync
	ahead    aheadBytes
	safe     confirming
	reads    replicaReads
}

const tickEvery = local.TickEvery

// errClosed is the error of work that ends because the node stops or changes its role.
var errClosed = errors.New("repl: closed")

// New returns the replica's half of a node that follows nobody.
func New(node *local.Node, held *hold.Replies, o Options) *Replica {
	r := &Replica{
		o: o, node: node, held: held, retry: cmp.Or(o.Retry, retryEvery),
		e: node.Engine, data: node.Data, log: node.Data.Changes, role: node.Role, slog: node.Log, clock: node.Engine.Nodes,
	}
	none := newFollower(r, role.Address{}, Order{})
	close(none.done)
	r.follower.Store(none)
	return r
}

// Order says how a primary is to be followed.
type Order struct {
	// Full asks for the whole data set, even where the stream could be continued.
	Full bool
	// After may be nil. The first link waits until it is closed.
	After <-chan struct{}
}

// Follower returns the latest Follower, which may have ended. It is never nil.
func (r *Replica) Follower() *Follower { return r.follower.Load() }

// Replace makes the node a replica of primary. The caller has cancelled the old Follower, and must start the new one.
func (r *Replica) Replace(primary role.Address, o Order) *Follower {
	old := r.follower.Load()
	sameShard := old.Current() && r.node.Cluster != nil && !o.Full
	if o.Full {
		r.log.SetComplete(false)
	}

	f := newFollower(r, primary, o)
	if at := old.downSince.Time(); sameShard && !at.IsZero() {
		f.downSince.Set(at) // the data is as recent as it was; elections go by that
	}
	r.follower.Store(f)
	f.link.Store(uint64(r.role.Follow(primary)))
	r.safe.silent.Store(false)
	return f
}

// Suspend runs fn while nothing from a primary changes the data set. Unlike in a cut, fn may take
// long, take slot locks and make snapshots.
func (r *Replica) Suspend(fn func() error) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	return fn()
}

// checkImports tells the log whether slots are being migrated to this replica's primary.
func (r *Replica) checkImports() { r.log.SetImporting(r.data.Importing()) }
