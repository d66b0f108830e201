// Package observe reports how a node is doing: INFO, /metrics, SLOWLOG, LATENCY and MEMORY.
//
// Other packages describe their own statistics (see package stats). This one collects them, and
// prints the same values as INFO text or in the Prometheus format. It adds what no other package
// knows: facts about the process, sampled rates, and where the memory goes. It changes nothing
// but its own records.
//
// Read observe.go, info.go, order.go, metrics.go, sections.go, then the commands in slowlog.go,
// latency.go, waits.go, hotkeys.go and memory.go. Methods may be called from any goroutine.
package observe

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
)

// Options are the parts of the node to report on. The functions may be nil.
type Options struct {
	Config *config.Config
	Engine *engine.Engine
	Heap   *mem.Heap
	RunID  string
	Build  string // of Skein, for mem_allocator and redis_build_id
	Commit string
	// Simulated says that the node has no process of its own whose memory could be sampled.
	Simulated bool

	Events *journal.Journal // may be nil

	Traffic func() Traffic // sampled ten times a second
	Buffers func() Buffers // memory other than data
	Counted func() int64   // the memory that maxmemory limits; nil: only the data
	// Container returns the memory limit of the control group, and the part that data may take.
	Container func() (limit, room int64)
	// SlotsPaused reports whether writes wait for a hand-over of slots.
	SlotsPaused func() bool
	Membership  func() (m Membership, inCluster bool)
	Connections func() int // those that maxclients limits
	FileRoom    func() int // how many of those the limit on open files allows; set with Connections
}

// Traffic holds the totals from which the observer computes rates.
type Traffic struct {
	BytesIn, BytesOut, Reads int64 // of client connections
	ReplIn, ReplOut          int64 // bytes of replication
}

// Buffers is memory that holds no data of the keyspace.
type Buffers struct {
	Spare                         int64 // part of the backlog that does not count towards maxmemory
	Excused                       int64 // part of Options.Counted for which no key is evicted
	Backlog, Replicas, AOF, Links int64
	Ahead                         int64 // the primary's stream, until its snapshot is loaded
	Unread                        int64 // replies and messages that are queued for clients
}

// uncounted returns what does not count towards maxmemory.
func (b Buffers) uncounted() int64 { return b.Replicas + b.Ahead + b.AOF + b.Spare + b.Unread }

// used returns the memory use that clients are shown: what counts towards maxmemory, and
// the buffers that do not. Those are left out there because evicted keys are written to
// them, so that eviction would cause more eviction.
func (ob *Observer) used(b Buffers) int64 {
	if ob.o.Counted == nil {
		return ob.o.Heap.Used()
	}
	return ob.o.Counted() + b.uncounted()
}

// Observer reports on one node.
type Observer struct {
	o        Options
	Slow     *SlowLog
	Requests *SlowLog // large requests
	Replies  *SlowLog // large replies
	Latency  *Latency
	start    time.Time
	baseline int64 // used memory at the start
	peak     atomic.Int64
	peakAt   atomic.Int64 // Unix milliseconds
	sample   sampler
	notes    noteworthy
	delays   delayEvents
	hot      hotKeys
	sources  []stats.Source
	pages    sync.Pool // of *infoPage

	process       func() processFacts
	processMemory recent[processMemory]
	clientBuffers recent[clientBuffers]
}

// New returns an observer. The engine can be set later, with Attach, because it needs
// Recorder when it is made.
func New(o Options) *Observer {
	ob := &Observer{o: o, Slow: NewSlowLog(), Requests: NewSlowLog(), Replies: NewSlowLog(), Latency: NewLatency()}
	ob.process = sync.OnceValue(readProcessFacts)
	ob.baseline = o.Heap.Used()
	ob.peak.Store(ob.baseline)
	return ob
}

// Attach sets the engine. Call it before the first command.
func (ob *Observer) Attach(e *engine.Engine) {
	ob.o.Engine, ob.hot.engine, ob.start = e, e, e.Started()
	ob.peakAt.Store(e.Now())
	e.Waits.OnEvent = ob.Recorder().Event
}

// Register adds sources of statistics, which are asked in this order. The engine is one
// already. Call it before the first command.
func (ob *Observer) Register(sources ...stats.Source) { ob.sources = append(ob.sources, sources...) }

// ResetStat zeroes what CONFIG RESETSTAT must zero besides the engine's counters.
func (ob *Observer) ResetStat() {
	ob.peak.Store(ob.used(ob.buffers()))
	ob.peakAt.Store(ob.o.Engine.Now())
	ob.sample.reset()
	ob.Slow.resetTotals()
	ob.o.Engine.Env.CrossSlot.Store(0)
}

func (ob *Observer) buffers() Buffers {
	if ob.o.Buffers == nil {
		return Buffers{}
	}
	return ob.o.Buffers()
}

func (ob *Observer) traffic() Traffic {
	if ob.o.Traffic == nil {
		return Traffic{}
	}
	return ob.o.Traffic()
}
