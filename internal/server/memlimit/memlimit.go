// Package memlimit keeps a node within its memory limits: maxmemory and maxmemory-clients, the
// limit of its control group, and a limited address space. It decides what counts as used and when
// the engine evicts, and it returns unused memory to the system.
//
// Read memlimit.go, container.go, cgroup.go, holes.go, headroom.go, snapshot.go, replicas.go, addressspace.go, goheap.go, processors.go, cpuquota.go.
package memlimit

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/server/netio"
)

// Limiter applies the memory limits of one node. Set it up with New, Attach and Refresh before the
// node starts. After that any goroutine may call its methods, but only one may call Tick.
type Limiter struct {
	// DropCursors frees some bytes of search cursors, but leaves those of up to keep bytes. Set it before the node starts.
	DropCursors func(bytes, keep int64)

	cfg    *config.Config
	log    *slog.Logger
	clock  *clock.Clock
	heap   *mem.Heap
	engine *engine.Engine
	net    *netio.Server

	limits       atomic.Pointer[memoryLimits]
	applying     sync.Mutex   // held by ApplyMaxMemory
	capacity     atomic.Int64 // of the heap, at the last ApplyMaxMemory
	sampled      atomic.Int64 // see SetSampled
	forReplicas  atomic.Int64 // see SetReplicaBuffers
	container    container
	holes        Holes
	output       outputGuard
	snapshotWait atomic.Int64  // nanoseconds that writers have waited for a snapshot
	collapseDebt time.Duration // belongs to the caller of CollapsePages
	goSpace      int64         // bytes of address space for Go's heap; 0: not limited
}

// New returns the Limiter of a node whose data is in heap.
func New(cfg *config.Config, log *slog.Logger, clock *clock.Clock, heap *mem.Heap) *Limiter {
	l := &Limiter{cfg: cfg, log: log, clock: clock, heap: heap}
	l.holes.l, l.holes.wake = l, func() {}
	return l
}

// Attach gives the Limiter the other users of memory.
func (l *Limiter) Attach(e *engine.Engine, clients *netio.Server) {
	l.engine, l.net = e, clients
	e.Env.Headroom = l.freeHeadroom
}

// Refresh reads the limits from the configuration. Eviction cannot be undone, so call it only
// once a CONFIG SET has succeeded as a whole.
func (l *Limiter) Refresh() {
	c := l.cfg
	own := map[int]evict.Policy{}
	for db, p := range c.DatabaseMaxMemoryPolicy.Get() {
		own[db] = evictionPolicy(p)
	}
	l.limits.Store(&memoryLimits{max: c.MaxMemory.Get(), policy: evictionPolicy(c.MaxMemoryPolicy.Get()), own: own,
		clients: c.MaxMemoryClients.Get(), replicaIgnores: c.ReplicaIgnoreMaxMemory.Get()})
}

// Tick does the periodic work. The cron calls it ten times a second.
func (l *Limiter) Tick() {
	if l.heap.Capacity() != l.capacity.Load() {
		l.ApplyMaxMemory()
	}
	l.LimitClients()
	l.LimitOutput()
	l.holes.tick()
}

// SetSampled records the bytes of the backlog, the cluster bus and scripts that count as used.
func (l *Limiter) SetSampled(bytes int64) { l.sampled.Store(bytes) }

// CountedBacklog returns the most of the backlog that counts towards maxmemory. Our default backlog
// is ten times as large as Redis's, and with a small maxmemory it would evict every key.
func (l *Limiter) CountedBacklog() int64 { return max(1<<20, l.limits.Load().max/4) }

// memoryLimits are the settings that eviction goes by, as of the last successful CONFIG SET.
type memoryLimits struct {
	max, clients   int64
	policy         evict.Policy
	own            map[int]evict.Policy
	replicaIgnores bool
}

// Used returns the memory that maxmemory limits: the data, scripts, and the buffers of
// clients, of the backlog and of the bus. It leaves out what clients, replicas and the append-only
// file have yet to receive. That has limits of its own, and may grow with every evicted key.
func (l *Limiter) Used() int64 { return l.heap.Used() + l.bufferMemory() }

// bufferMemory returns the part of Used that is on Go's heap.
func (l *Limiter) bufferMemory() int64 { return l.net.Input() + l.otherBuffers() }

func (l *Limiter) otherBuffers() int64 {
	return l.engine.FixedMemory() + l.engine.HeldBySessions() + l.sampled.Load()
}

// countedInput returns the bytes of input buffers that eviction goes by. A big buffer outlives its request, and would
// count beside the value that it has brought. So what is not due may exceed maxmemory, by at most that limit again, and
// never beyond the room in a container.
func (l *Limiter) countedInput() int64 {
	due, all := l.net.DueInput(), l.net.Input()
	if due >= all {
		return all
	}

	excused := l.MaxMemory()
	if room, _ := l.bounds(); room > 0 {
		aboveMax := room - l.holes.lasting.Load() - l.engine.Env.Transient.Load() - l.MaxMemory()
		excused = min(excused, max(aboveMax, 0))
	}
	return max(due, all-excused)
}

// ExcusedInput returns the part of Used for which no key is evicted.
func (l *Limiter) ExcusedInput() int64 { return max(l.net.Input()-l.countedInput(), 0) }

// MaxMemory returns the maxmemory that is in force, or 0.
func (l *Limiter) MaxMemory() int64 { return l.limits.Load().max }

// NewEvictor returns the evictor that keeps memory under maxmemory. A load cannot evict, so it calls
// awaitShrinking, which may wait while short reports true.
func (l *Limiter) NewEvictor(awaitShrinking func(short func() bool)) *evict.Evictor {
	c := l.cfg
	used := func() int64 {
		if l.heap.Crowded() { // the last resort, when holes.go has failed: an allocation must never fail
			return math.MaxInt64 / 2
		}
		data := l.heap.Booked() - l.engine.Store.HeldBySnapshot() - l.engine.Env.Transient.Load() // evicting more would not free those bytes
		return data + l.countedInput() + l.otherBuffers()
	}
	short := l.nearlyExhausted
	await := func(writer engine.Waiter, replaying bool) (room int64, ok bool) {
		if l.engine.Gates.Closed(gate.Loading) {
			awaitShrinking(short)
		}
		if !l.awaitSnapshot(writer) {
			return 0, false
		}
		return l.holes.await(writer, replaying)
	}
	return &evict.Evictor{Engine: l.engine, Used: used, Await: await, Short: l.holdsWritersBack, Futile: l.snapshotBehind, Settings: func() evict.Settings {
		limits := l.limits.Load()
		p := limits.policy
		set := evict.Settings{Limit: limits.max, Order: p.Order, Volatile: p.Volatile, Own: limits.own, Samples: int(c.MaxMemorySamples.Get()),
			Lazy: c.LazyfreeLazyEviction.Get(), Timed: c.LatencyMonitorThreshold.Get() > 0, Budget: evictionBudget(c.MaxMemoryEvictionTenacity.Get())}
		// With safe writes a replica that evicted would be elected without acknowledged keys.
		v := l.engine.View()
		keepsKeys := v.Replica && (limits.replicaIgnores || v.Cluster && c.ClusterSafeWrites.Get())
		if keepsKeys {
			set.Limit = 0 // the primary deletes what must go
		}
		room, gap := l.bounds()
		if room > 0 {
			if l.footprint() > room+gap/2 {
				set.Budget = 0 // or writers are faster than the keys that go
			}
			room = max(l.besideTransient(room-l.holes.lasting.Load()), room/2)
		}
		if room > 0 && (set.Limit == 0 || set.Limit > room) {
			set.Limit = room
			if keepsKeys {
				set.Order, set.Own = evict.Nothing, nil
			}
		}
		set.Grace = set.Limit / 4 // as in Redis, but not beyond the container's room
		if room > 0 {
			set.Grace = min(set.Grace, room-set.Limit)
		}
		if l.heap.Crowded() {
			set.Budget = 0 // or writers use up the spare before the keys have gone
		}
		return set
	}}
}

// holdsWritersBack reports whether a writer would have to wait for the defragmenter or for a snapshot.
func (l *Limiter) holdsWritersBack() bool {
	room, _ := l.holes.writable()
	return room <= 0 || l.snapshotBehind()
}

// nearlyExhausted reports whether the data exceeds what even a full cache takes of the container or the region.
func (l *Limiter) nearlyExhausted() bool {
	room, gap := l.bounds()
	return room > 0 && l.heap.Booked() > room+gap/8
}

// besideTransient returns what transient bytes leave of the room for data. They may exceed maxmemory, but not the memory
// that there is. In a container, a small share of them fits into the gap, and cursors beyond that go before any key does.
func (l *Limiter) besideTransient(room int64) int64 {
	env := l.engine.Env
	share := command.TransientShare(env.ContainerRoom.Load())
	if share > 0 && env.Transient.Load() > share {
		if over := l.heap.Booked() + l.bufferMemory() - room; over > 0 {
			l.DropCursors(over, share)
		}
	}
	return room - max(env.Transient.Load()-share, 0)
}

func evictionPolicy(p config.EvictionPolicy) evict.Policy {
	order := evict.LRU
	switch p {
	case config.NoEviction:
		order = evict.Nothing
	case config.VolatileRandom, config.AllKeysRandom:
		order = evict.Random
	case config.VolatileTTL:
		order = evict.TTL
	case config.VolatileLFU, config.AllKeysLFU:
		order = evict.LFU
	}
	return evict.Policy{Order: order, Volatile: p.Volatile()}
}

// evictionBudget returns how long evictions may delay a command: 50 us for each point of
// maxmemory-eviction-tenacity up to 10, 15 % more for each further point, and no limit (0)
// at 100. Source: the description of the directive.
func evictionBudget(tenacity int64) time.Duration {
	if tenacity >= 100 {
		return 0
	}
	d := float64(50*min(tenacity, 10)) * float64(time.Microsecond)
	for ; tenacity > 10; tenacity-- {
		d *= 1.15
	}
	return max(time.Duration(d), 1)
}

// ApplyMaxMemory applies maxmemory.
func (l *Limiter) ApplyMaxMemory() error {
	l.applying.Lock()
	defer l.applying.Unlock()
	_, room := l.Cgroup()
	capacity := l.heap.Capacity()
	l.capacity.Store(capacity)
	on := l.cfg.MaxMemory.Get() > 0 || capacity > 0 || l.container.near.Load()
	l.heap.SetSlack(slack(lowerLimit(lowerLimit(l.cfg.MaxMemory.Get(), capacity), room)))
	l.engine.Gates.Set(gate.CheckOOM, on)
	if !on {
		l.engine.Gates.Set(gate.OOM, false)
	}
	return nil
}

// slack returns how far below a limit eviction may begin, which saves shared writes (mem.Heap.Booked).
func slack(limit int64) int64 {
	switch {
	case limit == 0:
		return math.MaxInt64
	case limit <= 16<<20:
		return 0
	}
	return limit / 256
}

// ApplyPolicy makes records keep what the eviction policy needs: access times or
// counters.
func (l *Limiter) ApplyPolicy() error {
	c := l.cfg
	own := map[int]store.AccessKind{}
	for db, p := range c.DatabaseMaxMemoryPolicy.Get() {
		own[db] = accessKind(p)
	}
	l.engine.Store.SetAccess(accessKind(c.MaxMemoryPolicy.Get()), own, c.LFULogFactor.Get(), c.LFUDecayTime.Get())
	return nil
}

func accessKind(p config.EvictionPolicy) store.AccessKind {
	switch {
	case p.LFU():
		return store.AccessUses
	case p == config.VolatileLRU || p == config.AllKeysLRU:
		return store.AccessIdle
	case p == config.VolatileLRM || p == config.AllKeysLRM:
		return store.AccessWrite
	}
	return store.AccessClock
}

// leastClientLimit is the lowest effective value of maxmemory-clients: with less, no client
// could connect to correct the setting.
const leastClientLimit = 128 << 10

// LimitClients applies maxmemory-clients: client connections are closed while they together
// take more.
func (l *Limiter) LimitClients() {
	limits := l.limits.Load()
	limit := limits.clients
	if limit < 0 { // a percentage of maxmemory
		limit = int64(float64(limits.max) / 100 * float64(-limit))
	}
	if limit > 0 {
		limit = max(limit, leastClientLimit)
	}
	l.engine.LimitClients(lowerLimit(limit, l.clientMemoryLimit()))
}

// collapseTime is roughly how much of each second is spent on turning small memory pages
// into huge ones.
const collapseTime = 2 * time.Millisecond

// In a virtual machine a single page can take longer, so the excess is taken from the next seconds.
// mostCollapseDebt bounds it, because the time includes waits for a processor.
const mostCollapseDebt = 50 * time.Millisecond

// CollapsePages turns small memory pages into huge ones for about collapseTime, taking turns with
// the clients. That makes free pages resident, so it leaves them alone near a container's limit.
func (l *Limiter) CollapsePages() {
	if limit := l.container.limit.Load(); limit > 0 && l.container.resident.Load() > hardOf(limit)-gapOf(limit) {
		return
	}
	var t *yield.Yielder // mostly there is nothing to do
	until := time.Now().Add(collapseTime - l.collapseDebt)
	defer func() { l.collapseDebt = min(max(time.Since(until), 0), mostCollapseDebt) }()
	l.heap.Collapse(func() bool { return time.Now().After(until) }, func() {
		if t == nil {
			t = yield.New()
		}
		t.Pass()
	})
	if t != nil {
		t.End()
	}
}
