package repl

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// Settings holds the directives that replication obeys, which may change at any time.
// Fields are named after the directives.
type Settings struct {
	BacklogSize   int64
	BacklogTTL    time.Duration // kept so long without replicas; 0: for ever
	PingPeriod    time.Duration // repl-ping-replica-period
	Timeout       time.Duration // repl-timeout
	Diskless      bool          // repl-diskless-sync; if off, a snapshot is written to a file before it is sent
	DisklessDelay time.Duration // repl-diskless-sync-delay
	TCPDelay      bool          // repl-disable-tcp-nodelay
	DisklessMax   int           // repl-diskless-sync-max-replicas, 0: no effect

	RDBChannel    bool  // repl-rdb-channel
	DualChannel   bool  // dual-channel-replication-enabled
	SyncBuffer    int64 // replica-full-sync-buffer-limit; 0: OutputHard
	SyncDiskLimit int64 // replica-full-sync-disk-limit
	OverflowFrom  int64 // the size of the data from which a primary accepts the offer of a replica's disk

	OutputHard, OutputSoft int64 // client-output-buffer-limit replica
	OutputSoftTime         time.Duration
	OutputPaced            int64 // if set and lower, writers are slowed as if this were OutputHard
	WriteFloor             int64 // repl-write-floor: writers are never slowed below so many bytes a second; 0: never slowed

	MinReplicas       int           // min-replicas-to-write
	SafeReplicas      int           // the same while writes are safe
	SafeTimeout       time.Duration // cluster-safe-replica-timeout; 0: the default
	MinReplicasMaxLag time.Duration

	User, Password string // masteruser, masterauth
	AnnounceIP     string // replica-announce-ip
	AnnouncePort   int    // replica-announce-port, or else the port in use

	ReadOnly    bool // replica-read-only
	ServeStale  bool // replica-serve-stale-data
	LazyFlush   bool // replica-lazy-flush
	SkipModules bool // rdb-module-data skip
	AnyVersion  bool // rdb-version-check relaxed
	AwaitDisks  bool // with safe writes this node confirms only what it has on disk
	// By default a snapshot is received completely, and the old data is served meanwhile.
	// With one of these settings (repl-diskless-load), or without a Spool to receive it
	// in, the old data is dropped first and the snapshot is loaded while it arrives.
	LoadFromSocket, SocketWhenEmpty bool
	// Swap is swapdb: the same if the node has nothing that it could serve or fall back on. Else the old data
	// stays until the new has arrived, and is served meanwhile if it is of the same history.
	Swap bool

	Announced bool // replica-announced
	Priority  int  // replica-priority
	Compress  bool // rdbcompression
	Checksum  bool // rdbchecksum
}

// DefaultSettings returns the documented defaults, except that the backlog has 10 MB and
// a snapshot begins without delay: replicas that come while it is made get the next one.
func DefaultSettings() Settings {
	return Settings{Diskless: true, BacklogSize: 10 << 20, BacklogTTL: time.Hour, PingPeriod: 10 * time.Second, Timeout: time.Minute,
		OutputHard: 256 << 20, OutputSoft: 64 << 20, OutputSoftTime: time.Minute, WriteFloor: 1 << 20, MinReplicasMaxLag: 10 * time.Second,
		ReadOnly: true, ServeStale: true, Announced: true, Priority: 100, Compress: true, Checksum: true}
}

// Spool holds a snapshot or a part of the stream. Reads never overlap with a write;
// several goroutines read at once. Close deletes it.
type Spool interface {
	io.Writer
	io.ReaderAt
	io.Closer
}

// Options are what New needs. Fields may be nil only where it says so.
type Options struct {
	Data     *snapshot.Dataset
	Log      *slog.Logger // nil: silent
	Settings func() Settings

	// Cluster is nil on a standalone node. In a cluster, REPLICAOF and FAILOVER are refused.
	Cluster Cluster
	// Storage is nil if a full sync has no effect on the node's files.
	Storage Storage
	// Observer may be nil. A change of role then only changes the engine's View.Replica.
	Observer RoleObserver

	// Dial connects to a primary. It obeys ctx. Deadlines of the connection are not used:
	// closing it must end a blocked Read or Write.
	Dial func(ctx context.Context, host string, port int) (io.ReadWriteCloser, error)

	// NewSpool creates temporary storage for a snapshot whose size must be known before it is
	// sent. If it is nil, replicas without "capa eof" are refused.
	NewSpool func() (Spool, error)
	// DiskFree returns the room for spools, or 0 if that is unknown. If it is nil, the stream is never kept on disk.
	DiskFree func() int64

	// Stop stops the process at a StopPoint, and returns when it continues. May be nil if no
	// stop point is set.
	Stop func()
}

// Cluster is all that replication asks of the cluster. The cluster's state in a snapshot travels
// in snapshot.Sections.
type Cluster interface {
	// NodeID returns this node's ID.
	NodeID() string
	// PrimaryID returns the ID of the node that this one is to follow, "" if there is none.
	PrimaryID() string
	// Message delivers the argument of a PING in the primary's stream. Skein primaries announce
	// slot migrations that way.
	Message(arg []byte)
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

// RoleObserver is told when the node's role or its primary changes.
type RoleObserver interface {
	// RoleChanged publishes the role, and must see to it that the engine's View shows it. It is
	// called without locks, before a replica takes its first byte and after a promoted node has
	// begun to log changes.
	RoleChanged(replica bool)
	// PrimaryChanged reports the address of the node that this one is to follow, "" for none.
	// The caller may hold any locks but slot locks.
	PrimaryChanged(host string, port int)
}

// Stats counts synchronisations since the start, or the last CONFIG RESETSTAT.
type Stats struct {
	Full, PartialOK, PartialErr atomic.Int64
	BytesIn, BytesOut           atomic.Int64 // from the primary, to replicas
	CutOff                      atomic.Int64 // replicas, at their output limit
}

// Reset zeroes the counters.
func (s *Stats) Reset() {
	s.Full.Store(0)
	s.CutOff.Store(0)
	s.BytesIn.Store(0)
	s.BytesOut.Store(0)
	s.PartialOK.Store(0)
	s.PartialErr.Store(0)
}

// Repl is the replication of one node. Its methods may be called from any goroutine.
// Those whose comments say so must not be called under slot locks.
type Repl struct {
	safe  safeWrites
	born  time.Time                     // from which the tracker counts time
	hold  atomic.Pointer[chan struct{}] // closed once the stream may continue; nil: it is not paused
	o     Options
	e     *engine.Engine
	data  *snapshot.Dataset
	log   *changelog.Log
	cuts  atomic.Int64 // snapshots begun for replicas
	slog  *slog.Logger
	clock *clock.Clock  // the time between nodes
	retry time.Duration // retryEvery, or less in tests
	Stats Stats
	pace  pacer
	ahead aheadBytes
	stops stops

	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	role sync.Mutex // held during Follow and Promote
	feed sync.Mutex // held while the primary changes the data set, by its stream or a full sync

	follower atomic.Pointer[follower] // nil: primary
	next     atomic.Pointer[follower] // what REPLICAOF in the running transaction will make of follower, not started; host "": a primary

	mu          sync.Mutex
	closed      bool
	peers       []*peer // from PSYNC on, in order of arrival
	npeers      atomic.Int32
	places      map[int64]keptPlace // by the id of the side's session
	waits       map[*wait]struct{}
	syncing     bool          // the goroutine that makes snapshots runs
	syncKick    chan struct{} // bound 1: something has changed for that goroutine
	lastPing    time.Time
	noPeers     time.Time // since when there are none
	getackEnd   int64     // the last GETACK in the stream ends here
	failover    failoverState
	goodReplica int
	sending     *transfer // the snapshot that is being made; nil: none
	made        flow      // how fast the stream grows
	pacing      bool      // a replica is far behind; used only by the ticking goroutine
	slow        slowReplicas
}

// New returns the replication of a node that is a primary. Start begins the work.
func New(o Options) *Repl {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	e := o.Data.Engine
	if e.Env.Valkey {
		o.Log = slog.New(valkeyWords{o.Log.Handler()})
	}
	now := e.Nodes.Now()
	r := &Repl{o: o, e: e, data: o.Data, log: o.Data.Changes, slog: o.Log, clock: e.Nodes, waits: map[*wait]struct{}{}, places: map[int64]keptPlace{},
		syncKick: make(chan struct{}, 1), lastPing: now, noPeers: now, retry: retryEvery, born: now}
	r.safe.init()
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.log.OnSynced(r.aofSynced)
	r.Refresh()
	return r
}

// Start runs the periodic work until Close.
func (r *Repl) Start() {
	r.wg.Go(func() {
		t := r.clock.NewAlignedTicker(tickEvery)
		defer t.Stop()
		fast := r.clock.NewTicker(paceEvery)
		defer fast.Stop()
		fast.Stop()
		quick := false
		for {
			select {
			case <-r.ctx.Done():
				return
			case now := <-t.C:
				r.tick(now)
			case now := <-fast.C:
				s := r.o.Settings()
				r.tickPace(&s, now)
			}
			if r.pacing != quick {
				if quick = r.pacing; quick {
					fast.Reset(paceEvery)
				} else {
					fast.Stop()
				}
			}
		}
	})
}

// tickEvery is the resolution of time limits and periods. paceEvery is that of the
// writers' rate while a replica is behind, since fast writers fill its limit in a second.
const (
	tickEvery = 100 * time.Millisecond
	paceEvery = 10 * time.Millisecond
)

// Close ends every link and waits for all goroutines that were started. The role does not
// change.
func (r *Repl) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.stop()
	r.safe.roleChanged()
	r.role.Lock()
	if f := r.follower.Load(); f != nil {
		f.end()
	}
	r.role.Unlock()
	for _, p := range r.allPeers() {
		p.close()
	}
	r.wg.Wait()
}

// Refresh applies changed settings. This also happens ten times a second.
func (r *Repl) Refresh() {
	s := r.o.Settings()
	r.log.SetLimits(s.BacklogSize, s.OutputHard)
	r.e.SetGate(engine.GateReadOnly, s.ReadOnly)
	f := r.follower.Load()
	r.e.SetGate(engine.GateStale, f != nil && !s.ServeStale && f.linkState() != linkConnected)
	r.countGood(&s, r.clock.Now())
}

// HoldStream makes a replica stop taking its primary's stream, or continue. A node that
// is shutting down stops the stream so that its own replicas can get what they lack.
func (r *Repl) HoldStream(on bool) {
	var gate *chan struct{}
	if on {
		c := make(chan struct{})
		gate = &c
	}
	if old := r.hold.Swap(gate); old != nil {
		close(*old)
	}
}

// Suspend runs fn while nothing from a primary changes the data set. Unlike in a cut, fn may take
// long, take slot locks and make snapshots.
func (r *Repl) Suspend(fn func() error) error {
	r.feed.Lock()
	defer r.feed.Unlock()
	return fn()
}

// Offset returns the length of the history: what a primary has logged or a replica has
// applied.
func (r *Repl) Offset() int64 { return r.log.Offset() }

// FollowOptions change how a primary is followed.
type FollowOptions struct {
	// Full asks for the whole data set, even where the stream could be continued.
	Full bool

	failover bool            // PSYNC tells the target to take over
	after    <-chan struct{} // the first link waits for it; may be nil
}

// Follow makes this node a replica of the primary at host and port. It returns when the
// node's clients have been told; the data arrives later. It does nothing if the node
// follows that primary already. Not under slot locks.
func (r *Repl) Follow(host string, port int, o FollowOptions) {
	r.role.Lock()
	defer r.role.Unlock()
	r.followLocked(host, port, o)
}

func (r *Repl) followLocked(host string, port int, o FollowOptions) {
	r.named(host, port)
	old := r.follower.Load()
	if old != nil {
		if old.host == host && old.port == port && !o.Full {
			return
		}
		old.end()
	}
	if o.Full {
		r.log.SetComplete(false)
	}
	f := newFollower(r, host, port, o)
	if old != nil && r.o.Cluster != nil && !o.Full {
		// The shard is the same, so the data is as recent as it was. Elections go by that.
		if at := old.downSince.Time(); !at.IsZero() {
			f.downSince.Set(at)
		}
	}
	r.follower.Store(f)
	r.safe.silent.Store(false)
	if old == nil {
		r.safe.roleChanged()
	}
	if r.o.Cluster == nil && !o.failover { // until the target has taken over, it would redirect them to us
		r.e.SetPrimary(host, port)
	}
	if old == nil {
		r.publishRole(true)
		// After this no client's write can start; those that were running are in the old
		// log.
		r.e.Store.LockGlobal()
		r.log.Follow(r.o.Settings().BacklogSize)
		r.log.UpdateEngine()
		r.e.Store.UnlockGlobal()
		r.e.RecheckBlocked(true)
	}
	r.Refresh()
	r.slog.Info("Connecting to MASTER " + net.JoinHostPort(host, strconv.Itoa(port)))
	f.start()
}

// Promote makes a replica a primary that continues its history under a new name. Data and
// backlog stay. Replicas of this node are disconnected, since they must learn the new
// name, and can then continue. Not under slot locks.
func (r *Repl) Promote() {
	r.role.Lock()
	defer r.role.Unlock()
	r.promoteLocked()
}

func (r *Repl) promoteLocked() {
	if f := r.follower.Load(); f != nil {
		f.end()
	} else if !r.log.OfReplica() { // else a cluster replica has restarted and has no address of its primary
		return
	}
	r.follower.Store(nil)
	r.safe.roleChanged()
	r.acceptFailedSync()
	r.named("", 0)
	r.e.SetPrimary("", 0)
	s := r.o.Settings()
	// In a cluster, clients of a replica write nothing. So nobody needs to be stopped,
	// and a slow read does not hold up the promotion.
	still := r.o.Cluster == nil || !s.ReadOnly
	if still {
		r.e.Store.LockGlobal()
	}
	r.log.SetKeepAliveBytes(0)
	r.log.Fork(s.BacklogSize)
	r.log.UpdateEngine()
	if still {
		r.e.Store.UnlockGlobal()
	}
	r.mu.Lock()
	r.noPeers = r.clock.Now()
	r.mu.Unlock()
	r.dropPeers()
	r.publishRole(false)
	r.Refresh()
	h := r.log.History()
	r.slog.Info("Setting secondary replication ID to " + h.ID2 + ", valid up to offset: " + strconv.FormatInt(h.Second, 10) + ". New replication ID is " + h.ID)
}

// acceptFailedSync makes the empty data set that a failed full sync has left count as complete.
// The node is about to take writes as a primary, and has to be able to save them.
func (r *Repl) acceptFailedSync() {
	if _, _, _, whole := r.log.State(); whole {
		return
	}
	r.feed.Lock()
	defer r.feed.Unlock()
	if r.e.Store.Incomplete() {
		r.slog.Warn("This replica is promoted after a failed full sync. Its empty data set will replace the files on disk.")
		r.e.EndLoad(true)
		if r.o.Storage != nil {
			r.o.Storage.AfterLoad(true)
		}
	}
}

// named reports the node that this one is to follow.
func (r *Repl) named(host string, port int) {
	if r.o.Observer != nil {
		r.o.Observer.PrimaryChanged(host, port)
	}
}

func (r *Repl) publishRole(replica bool) {
	if r.o.Observer != nil {
		r.o.Observer.RoleChanged(replica)
		return
	}
	v := *r.e.View()
	v.Replica = replica
	r.e.SetView(&v)
}

// Status is the state of a node's replication.
type Status struct {
	Replica    bool
	Host       string // of the primary
	Port       int
	Link       string // as ROLE shows it: connect, connecting, handshake, sync, connected
	LinkUp     bool
	Sync       bool // a full sync is in progress
	Offset     int64
	SinceIO    time.Duration // since the primary last sent something; negative: never
	DownFor    time.Duration // since the link went down; 0 while it is up
	NeverUp    bool          // the link has not been up since Follow; in a cluster, since the node joined its shard
	SyncRead   int64         // bytes of the snapshot received
	SyncTotal  int64         // its size, 0 if unknown
	LoadedKeys int
}

// shown returns the link to the primary that INFO and ROLE tell of, nil for none, and its
// state. In a transaction that has changed the role, that is already the new one.
func (r *Repl) shown() (*follower, Status) {
	f := r.next.Load()
	if f == nil {
		f = r.follower.Load()
	} else if f.host == "" {
		f = nil
	}
	return f, r.statusOf(f)
}

// Status returns the present state.
func (r *Repl) Status() Status { return r.statusOf(r.follower.Load()) }

func (r *Repl) statusOf(f *follower) Status {
	s := Status{Offset: r.log.Offset(), SinceIO: -1}
	if f == nil {
		return s
	}
	now := r.clock.Now()
	st := f.linkState()
	if r.CatchingUp() {
		st = linkSync
	}
	s.Replica, s.Host, s.Port, s.Link = true, f.host, f.port, st.String()
	s.LinkUp, s.Sync = st == linkConnected, st == linkSync
	if at := f.lastIO.Time(); !at.IsZero() && st >= linkSync {
		s.SinceIO = now.Sub(at)
	}
	if !s.LinkUp {
		at := f.downSince.Time()
		if s.NeverUp = at.IsZero(); s.NeverUp {
			at = f.born
		}
		s.DownFor = now.Sub(at)
	}
	s.SyncRead, s.SyncTotal, s.LoadedKeys = f.syncRead.Load(), f.syncTotal.Load(), int(f.loadedKeys.Load())
	return s
}

// Lag says how far a replica is behind.
type Lag struct {
	Name  string
	Bytes int64
	ACK   time.Duration // since its last sign of life
}

// neededLocked returns the offset at which a replica lacks nothing. Its answer to a
// GETACK does not count the GETACK itself. The caller holds r.mu.
func (r *Repl) neededLocked() int64 {
	end := r.log.Offset()
	if end == r.getackEnd {
		end -= int64(len(getackCommand))
	}
	return end
}

// InSync returns how many of the online replicas have everything, how many there are in
// total, and those that lag.
func (r *Repl) InSync() (n, of int, lagging []Lag) {
	r.mu.Lock()
	defer r.mu.Unlock()
	end := r.neededLocked()
	for _, p := range r.peers {
		if !p.countsLocked() {
			continue
		}
		of++
		if at := p.ackOff.Load(); at >= end {
			n++
		} else {
			lagging = append(lagging, Lag{p.nameLocked(), end - at, r.clock.Since(p.ackAt.Time())})
		}
	}
	return n, of, lagging
}

// Place returns the name and the length of the history.
func (r *Repl) Place() (id string, offset int64) {
	h := r.log.History()
	return h.ID, h.Next - 1
}

// Successor returns the node id of a replica that has everything and would obey an order
// in the stream to take over. It returns "" if there is none, or if another replica would
// not understand the order.
func (r *Repl) Successor() (node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	end := r.neededLocked()
	for _, p := range r.peers {
		if !p.countsLocked() {
			continue
		}
		if p.version < takesOrders {
			return ""
		}
		if p.ackOff.Load() >= end && p.nodeID != "" && r.mayLead(p.nodeID) {
			node = p.nodeID
		}
	}
	return node
}

// AskAcks makes the replicas report their progress at once rather than within a second.
func (r *Repl) AskAcks() { r.askAcks(r.log.Offset()) }

// Buffered returns how many bytes of the stream are kept, how many of these only for
// replicas that lack them, and how many bytes of a snapshot wait to be sent.
func (r *Repl) Buffered() (total, forReplicas, unsent int64) {
	unsent = r.snapshotHeld()
	total, forReplicas = r.log.Buffered()
	return total, forReplicas, unsent
}

// Ahead returns the memory in which a replica keeps the stream until its snapshot is loaded.
func (r *Repl) Ahead() int64 { return r.ahead.now.Load() }

// IsReplica reports whether this node is a replica.
func (r *Repl) IsReplica() bool { return r.follower.Load() != nil }

// tick does the periodic work. During DEBUG SLEEP nobody gets a sign of life.
func (r *Repl) tick(now time.Time) {
	if r.e.Gate(engine.GateStall) {
		return
	}
	s := r.o.Settings()
	r.Refresh()
	r.tickPeers(&s, now)
	r.tickSafe()
	r.tickPace(&s, now)
	r.tickBacklog(&s, now)
	r.checkWaits()
	r.tickFailover(now)
}

// tickBacklog drops a backlog that no replica has needed for long.
func (r *Repl) tickBacklog(s *Settings, now time.Time) {
	if s.BacklogTTL <= 0 || r.IsReplica() || !r.log.History().Backlog {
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
	r.role.Lock()
	defer r.role.Unlock()
	if r.IsReplica() {
		return
	}
	r.e.Store.LockGlobal()
	defer r.e.Store.UnlockGlobal()
	if !idle() {
		return
	}
	r.log.DropBacklog()
	r.log.UpdateEngine()
	r.slog.Info("Replication backlog freed after " + strconv.Itoa(int(s.BacklogTTL/time.Second)) + " seconds without connected replicas.")
}

// errClosed is the error of work that ends because the node stops or changes its role.
var errClosed = errors.New("repl: closed")

// nodeID returns this node's ID in its cluster, "" on a standalone node.
func (r *Repl) nodeID() string {
	if r.o.Cluster == nil {
		return ""
	}
	return r.o.Cluster.NodeID()
}

// checkImports tells the log whether slots are being migrated to this replica's primary.
func (r *Repl) checkImports() { r.log.SetImporting(r.data.Importing()) }

// ErrNotPrimary is returned on a replica, which has no changes of its own.
var ErrNotPrimary = errors.New("repl: not a primary")

// OpenTail makes a cut, like that of a snapshot, calls begin there, and returns a reader of the
// changes that follow. The caller holds no slot locks.
func (r *Repl) OpenTail(begin func() error) (t *changelog.Tail, err error) {
	r.log.Cut(func() {
		if r.IsReplica() {
			err = ErrNotPrimary
		} else if err = begin(); err == nil {
			t = r.log.NewTail(r.o.Settings().BacklogSize)
		}
	})
	return t, err
}
