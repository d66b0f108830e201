package byslot

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// Node is what a migration needs to know about a member of the cluster.
type Node struct {
	Host, Port string // its client port, TCP or TLS, whichever nodes use to connect to each other
	Primary    bool
	Shard      string
	Redis      bool   // it is a Redis 8.0 or later
	Refusal    string // the error reply if slots must not move to it now
}

// Cluster is what a Mover needs from the cluster. All methods except Owners answer from the view that
// new commands see.
type Cluster interface {
	MyID() string
	Node(id string) (n Node, ok bool)
	// Replicas returns the replicas of this node that are not suspected to have failed.
	Replicas() []string
	// Secret returns the cluster's internal secret. It is a password: never log or show it.
	Secret() string
	// Owner returns the id of the owner of a slot, "" for none.
	Owner(slot int) string
	// Owners returns the different owners of slots, with "" among them if a slot has none.
	// It uses the view that all running commands have reached.
	Owners(slots *Slots) []string
	// Open reports whether a slot is being moved key by key, or whether such a move has
	// left keys here (importing) or perhaps at another node (migrating).
	Open(slot int) (importing, migrating bool)
	// Divided reports whether a slot is Open only because such a move was called off.
	Divided(slot int) bool
	// Recovering reports whether this primary has restarted and may lack data that a replica has.
	Recovering() bool
	// Marked reports whether CLUSTER SETSLOT has opened any slot.
	Marked() (importing, migrating bool)
	// Leave says that slots of this node are about to be taken together with their data.
	Leave(slots *Slots)
	// Revoke says that slots of this node stay here, though another node may still take
	// them.
	Revoke(slots *Slots, from string)
	// Outbid makes sure that slots of this node stay here even if the primary whom successor has
	// replaced returns with a saved claim to them. It returns false if that is not possible yet.
	Outbid(slots *Slots, successor string) bool
	// Take makes this node the owner of slots that from has owned so far, durably. When it
	// returns the slots are served, though Owners may show that only later. After the time
	// until it fails. The caller holds no slot locks. ErrUnsure means that the node is
	// stopping, and only its next start will show whether it owns the slots.
	Take(slots *Slots, from string, until time.Time) error

	// With safe writes, slots change owner through the following methods (package safewrites, moves.go).
	// move is the name of a job. Repeat Await, at the target, and Give, at the source, while they return a
	// reason in pending. After ErrUnsure the slots may have been given.
	Offer(move string, over bool)
	Await(move string, slots *Slots, from string) (pending string, err error)
	Give(move string, slots *Slots, to string) (pending string, err error)
	// Coming returns the moves of whole slots that this node awaits or has taken.
	Coming() map[string]Coming
}

// Coming describes slots that are moving to this node. Once Taken is set, this node owns them or is
// about to.
type Coming struct {
	Slots Slots
	Taken bool
}

// ErrUnsure is an error of Cluster.Take.
var ErrUnsure = errors.New("byslot: the node ends while it takes slots")

// Tail reads the change log from a cut on (changelog.Tail). Any goroutine may call Lag and Lost.
type Tail interface {
	Next(max int64) (p []byte, ok bool)
	Wake() <-chan struct{}
	Pos() int64 // offset after what Next returned
	End() int64 // offset of the stream's end
	Lag() int64
	Lost() bool // it has fallen too far behind
	Close()
}

// Replication is what a Mover needs from replication.
type Replication interface {
	// OpenTail makes a cut of the data, calls begin at that point, and returns a reader of
	// the changes that follow.
	OpenTail(begin func() error) (Tail, error)
	// Append writes a command that concerns no key to the replication stream.
	Append(cmd []byte)
	// AwaitReplicas returns true when this node's replicas have everything that is in the
	// stream now, or false when the time is over or ctx is done.
	AwaitReplicas(ctx context.Context, limit time.Duration) bool
	// AwaitMembers is AwaitReplicas for safe writes: it waits for the in-sync set and for this
	// node's disk.
	AwaitMembers(ctx context.Context, limit time.Duration) bool
	// KnowImports reports whether every replica is a Skein or a Valkey 9.
	KnowImports() bool
	// UnawareReplica reports whether a replica that could succeed this node is neither a Skein nor a
	// Valkey 9. It ignores the given replicas.
	UnawareReplica(besides []string) bool
}

// Settings are read whenever they are needed.
type Settings struct {
	User, Password string        // with which the nodes of the cluster log in to each other
	Silence        time.Duration // repl-timeout
	NodeTimeout    time.Duration
	Patience       time.Duration // how long a manual failover may pause writes
	LogLen         int           // cluster-slot-migration-log-max-len
	PauseLag       int64         // slot-migration-max-failover-repl-bytes; negative: any
	Safe           bool          // cluster-safe-writes
	SlowWriters    bool          // repl-write-floor is not 0

	// For tasks.
	ArchivedTasks int           // cluster-slot-migration-max-archived-tasks
	HandOverLag   int64         // cluster-slot-migration-handoff-max-lag-bytes
	WritePause    time.Duration // cluster-slot-migration-write-pause-timeout
	DrainTimeout  time.Duration // cluster-slot-migration-sync-buffer-drain-timeout
	InboxLimit    int64         // how many bytes of effects a target keeps during the snapshot; 0: any number
	WaitsReplicas bool          // cluster-migrate-waits-replicas
}

// Options are what New needs.
type Options struct {
	Engine   *engine.Engine
	Log      *slog.Logger
	Settings func() Settings
	Cluster  Cluster
	Repl     Replication

	// KeyDelay slows the snapshot down (rdb.Delay.PerKey). May be nil.
	KeyDelay func() time.Duration
	// Functions returns the sources of the function libraries. It is called under the global lock.
	Functions func() [][]byte
	// Dial connects to the client port of another node.
	Dial func(ctx context.Context, host, port string) (net.Conn, error)
	// LogIn logs in to a node over a new connection, as an internal connection or with the rights of
	// Settings.User. If done is false and err is nil, the node needs Redis's AUTH instead. May be nil.
	LogIn func(ctx context.Context, conn net.Conn, node string, internal bool) (done bool, err error)
	// SyncFile makes everything in the append-only file durable, if there is one. If the
	// file's first base is still being written, it waits for that until ctx ends.
	SyncFile func(ctx context.Context) error
	// BeforeDelete is called before so many keys are deleted that may exist nowhere else. May be nil.
	BeforeDelete func(keys int)
	// BeforeDiscard is called before the keys of an import that broke off are deleted. May be nil.
	BeforeDiscard func(*Slots)
	// LinkDown reports whether this replica is not connected to its primary, or suspects that it has failed. May be nil.
	LinkDown func() bool
	// FollowsSkein reports whether its primary is known to be a Skein. May be nil.
	FollowsSkein func() bool
	// BeforeExport is called before this node begins to send slots. May be nil.
	BeforeExport func()
	// AwaitTargets waits a moment if the Node.Refusal of one of these nodes is about to end. It ignores other words. May be nil.
	AwaitTargets func(c *command.Ctx, ids ...[]byte)
}

// Mover is a node's part in slot migrations. Any goroutine may call its methods, without
// holding slot locks.
type Mover struct {
	o     Options
	start time.Time
	stats Stats

	// DEBUG SLOTMIGRATION sets these to stall a migration until it times out: a source does not pause
	// writes, and a target does not take the granted slots.
	NoPause, NoTake atomic.Bool

	anyLeaving atomic.Bool // false only if leaving is empty; changed under mu

	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu        sync.Mutex // a leaf
	closed    bool       // no new jobs begin
	exports   []*exporter
	imports   []*importer
	tracked   map[string]*tracked
	unclaimed []tracked // see awaitClaim
	leaving   map[string]leaving
	known     map[string]Slots // imports that Valkey replicas know of (replicas.go)
	past      []Job            // finished jobs, the latest first
	task      *task            // the active one, nil if there is none
	archive   []*task          // finished tasks, the latest first
}

// tickEvery is the precision of time limits.
const tickEvery = 100 * time.Millisecond

// New returns a Mover without jobs. Start starts it.
func New(o Options) *Mover {
	m := &Mover{o: o, start: time.Now(), tracked: map[string]*tracked{}, leaving: map[string]leaving{}, known: map[string]Slots{}}
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Start watches over the jobs until Close.
func (m *Mover) Start() {
	m.wg.Go(func() {
		t := m.o.Engine.Nodes.NewAlignedTicker(tickEvery)
		defer t.Stop()
		for {
			select {
			case <-m.ctx.Done():
				return
			case <-t.C:
				m.tick()
			}
		}
	})
}

// Close ends all jobs and waits for what was started.
func (m *Mover) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.stop()
	for _, x := range m.allExports() {
		x.step(Event{Kind: EvFail, Text: "Shutting down"})
	}
	for _, i := range m.allImports() {
		i.step(Event{Kind: EvFail, Text: "Shutting down"})
	}
	m.wg.Wait()
}

// spawn starts f in a goroutine that Close waits for. If the node is stopping it does
// nothing; the next start then finds what a migration has left.
func (m *Mover) spawn(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.wg.Go(f)
	}
}

func (m *Mover) now() Times {
	t := time.Now()
	return Times{Mono: int64(t.Sub(m.start) / time.Millisecond), Wall: t.UnixMilli()}
}

// anyLag stands for no limit, and can still be doubled.
const anyLag = 1 << 60

func (m *Mover) limits() Limits {
	s := m.o.Settings()
	l := limits(s.Silence.Milliseconds(), s.NodeTimeout.Milliseconds())
	l.Patience = max(s.Patience.Milliseconds(), l.Pause) // the target needs some time for its replicas
	l.MaxPause = l.Patience
	if s.PauseLag < 0 || s.PauseLag > anyLag {
		s.PauseLag = anyLag
	}
	l.PauseLag = max(l.PauseLag, s.PauseLag)
	return l
}

// limitsOf returns the limits for a job. With Redis's messages, Redis's directives apply.
func (m *Mover) limitsOf(j *Job) Limits {
	l := m.limits()
	if j.Redis {
		s := m.o.Settings()
		l.PauseLag, l.Replicas = min(s.HandOverLag, anyLag), l.Silence/2
		if !j.Import {
			l.ValkeyPause, l.Hold = s.WritePause.Milliseconds(), s.WritePause.Milliseconds()
		}
	}
	return l
}

// Busy returns an error reply for CLUSTER SETSLOT while an atomic migration runs, and otherwise "".
// Valkey does not allow both kinds of migration at once.
func (m *Mover) Busy() (errText string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case len(m.imports) > 0:
		return "ERR Slot import in progress."
	case slices.ContainsFunc(m.exports, func(x *exporter) bool { return !x.x.State.Final() }):
		return "ERR Slot export in progress."
	}
	return ""
}

// Pauses reports whether writes to some slots wait for a hand-over.
func (m *Mover) Pauses() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.exports, func(x *exporter) bool { return x.x.Frozen() })
}

func (m *Mover) allExports() []*exporter {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]*exporter(nil), m.exports...)
}

func (m *Mover) allImports() []*importer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]*importer(nil), m.imports...)
}

// The messages of failed jobs. They begin like Valkey's, because tools match them.
const (
	errRoleLost   = errNotOwner + ": this node is no longer a primary"
	errNotOwner   = "Slots are no longer owned by myself"
	errFailedOver = "A failover occurred during slot import"
	errFlushed    = client.Flushed
	errSilent     = "Timed out after too long with no interaction"
	errPauseOver  = "Timed out while writes were paused"
	errUnpaused   = "Unpaused before migration completed"
	errTooSlow    = "Connection lost to target node: it lags too far behind (client-output-buffer-limit)"
)

// tick checks what causes no event: time, role, owners, flushed data.
func (m *Mover) tick() {
	replica := m.o.Engine.View().Replica
	for _, x := range m.allExports() {
		if replica {
			x.step(Event{Kind: EvFail, Text: errRoleLost})
		}
		if n, ok := m.o.Cluster.Node(x.target()); !ok || !n.Primary {
			x.step(Event{Kind: EvFail, Text: "Connection lost to target node: it has failed, or is no longer a primary"})
		}
		x.lookAtStream()
		x.lookAtLag()
		x.lookAtDrain()
		x.lookAtOwner()
		x.step(Event{Kind: EvTick})
		x.announce()
	}
	for _, i := range m.allImports() {
		if replica {
			i.step(Event{Kind: EvFail, Text: errFailedOver})
		}
		if i.flushes != m.o.Engine.Flushes() {
			i.step(Event{Kind: EvFail, Text: errFlushed})
		}
		if m.o.Repl.UnawareReplica(i.redisReplicas) {
			i.step(Event{Kind: EvFail, Text: errUnawareJoined})
		}
		i.lookAtSession()
		i.reportEffort()
		i.step(Event{Kind: EvOwner, Owner: m.owner(&i.slots, i.source, m.o.Cluster.MyID())})
		i.step(Event{Kind: EvTick})
		i.announce()
	}
	m.tickTracked(replica)
	m.tickLeaving(replica)
	m.tickTask(replica)
}

// How often announcements to replicas are repeated. The second value applies while writes are paused.
const (
	announceEvery       = 1000 // ms
	announceEveryPaused = forgetAfter / 2
)

// announceDue reports whether it is time to repeat what was last said at announced, and if
// so updates that time. A manual failover pauses writes so that the log does not grow until
// the replica has all of it. The new primary might never get what is added then, and the
// old one would need a full sync. So nothing is repeated during a pause, unless it is so
// long (CLIENT PAUSE) that the replicas would forget.
func (m *Mover) announceDue(announced *int64) bool {
	every := int64(announceEvery)
	if m.o.Engine.Gates.Load().LogPaused() {
		every = announceEveryPaused
	}
	now := m.now().Mono
	if now-*announced < every {
		return false
	}
	*announced = now
	return true
}

// owner returns who owns the slots, which always change owner together.
func (m *Mover) owner(slots *Slots, source, target string) Owner {
	c := m.o.Cluster
	shard := ""
	if n, ok := c.Node(target); ok {
		shard = n.Shard
	}
	owners := c.Owners(slots)
	if len(owners) != 1 {
		return OwnedByOther
	}
	switch id := owners[0]; {
	case id == source:
		return OwnedBySource
	case id == target:
		return OwnedByTarget
	default:
		if o, ok := c.Node(id); ok && shard != "" && o.Shard == shard { // the target has failed over
			return OwnedByTarget
		}
	}
	return OwnedByOther
}

// keepLocked adds a finished job to the log, which holds at most limit jobs. The caller
// holds m.mu and, under the same lock, removes the job from the active ones, so that it is
// always in one of the two. Afterwards it calls told, without m.mu.
func (m *Mover) keepLocked(j *Job, limit int) {
	m.past = append([]Job{*j}, m.past...)
	m.past = m.past[:min(len(m.past), limit)]
}

func (m *Mover) told(j *Job) {
	m.stats.ended(j.State)
	log := m.o.Log.Info
	if j.State == Failed {
		log = m.o.Log.Warn
	}
	attrs := []any{"name", j.Name, "operation", j.operation(), "slots", j.Slots.String(), "state", j.State.String()}
	if j.Message != "" {
		attrs = append(attrs, "message", j.Message)
	}
	log("Slot migration is over", attrs...)
}

// logWaiting logs why a job waits, if the reason has changed.
func (m *Mover) logWaiting(name, before, now string) {
	if now != before && now != "" {
		m.o.Log.Info("Slot migration is waiting", "name", name, "reason", now)
	}
}

func (j *Job) operation() string {
	if j.Import {
		return "IMPORT"
	}
	return "EXPORT"
}

// jobs returns all jobs: first the active ones, then the finished ones, each with the
// latest first.
func (m *Mover) jobs() (jobs []Job) {
	limit := m.o.Settings().LogLen
	m.mu.Lock()
	defer m.mu.Unlock()
	for n := len(m.exports) - 1; n >= 0; n-- {
		jobs = append(jobs, m.exports[n].x.Job)
	}
	for n := len(m.imports) - 1; n >= 0; n-- {
		jobs = append(jobs, m.imports[n].i.Job)
	}
	for _, t := range m.tracked {
		jobs = append(jobs, t.Job)
	}
	return append(jobs, m.past[:min(len(m.past), limit)]...)
}

func newName() string {
	var b [idLen / 2]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}
