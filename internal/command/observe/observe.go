// Package observe reports how a node is doing: INFO, SLOWLOG, LATENCY, MEMORY, and /metrics
// for monitoring systems. It changes nothing but its own records. It asks other parts
// (replication, persistence, the bus, connections) about themselves through the functions
// in Options.
//
// Read observe.go, info.go, sections.go, sampler.go, slowlog.go, latency.go,
// memory.go, usage.go, metrics.go, noteworthy.go, system.go. Methods may be called
// from any goroutine.
package observe

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
)

// Options are the parts to look at. A nil function means that the part does not exist; INFO
// then shows what redis-server shows in that case.
type Options struct {
	Config *config.Config
	Engine *engine.Engine
	Heap   *mem.Heap
	RunID  string
	Build  string // of Skein, for mem_allocator and redis_build_id
	Commit string
	// Simulated says that the node has no process of its own whose memory could be sampled.
	Simulated bool

	Net          func() Net // connections
	Certificates func() Certificates

	// Sections written by the parts they are about, as lines "name:value\r\n".
	Persistence func() string
	Replication func() string
	Slots       func() string // of section Cluster

	// ClusterInfo is the text of CLUSTER INFO, for the metrics; nil in
	// standalone mode.
	ClusterInfo func() string

	Repl    func() Repl    // counters of replication for section Stats
	Buffers func() Buffers // memory other than data
	Counted func() int64   // the memory that maxmemory limits; nil: only the data
	Links   func() int     // bus connections
	// Moves returns how many connections MIGRATE keeps, and whether writes wait for a
	// hand-over of slots. It may be nil.
	Moves func() (kept int, paused bool)
	// Container returns how much memory the process's control group may use and how much of
	// it data may take, 0 without a limit. It may be nil.
	Container func() (limit, room int64)

	Events func() map[string]int64 // number of the journal's events, by kind

	EndsIn func() (left time.Duration, under bool) // for a shutdown that waits for replicas

	Functions func() (libraries, functions int, bytes int64)
	Scripts   func() (kept int, bytes, evicted int64)
	// Compiled returns the bytes of the compiled code of scripts and of libraries.
	Compiled func() (scripts, libraries int64)
}

// Net are totals of client connections.
type Net struct {
	Connections                     int64 // open now
	Accepted, Rejected              int64
	BytesIn, BytesOut, Reads, Sends int64
	Rings                           int   // io_uring instances in use
	RingCalls, RingMoves            int64 // their system calls, and the reads and sends made by them
	InputCuts, OutputCuts           int64 // connections closed because a buffer passed its limit
}

// Certificates are those that TLS uses. One without a serial number does not exist.
type Certificates struct{ Server, Client, CA Certificate }

// Certificate is what INFO shows of a certificate.
type Certificate struct {
	Serial string // hexadecimal
	Ends   time.Time
}

// Repl are totals of replication.
type Repl struct {
	Full, PartialOK, PartialErr int64
	CutOff                      int64 // replicas, at their output limit
	BytesIn, BytesOut           int64
}

// Buffers is memory that holds no data of the keyspace.
type Buffers struct {
	Spare                         int64 // part of the backlog that does not count towards maxmemory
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
	sample   sampler
	notes    noteworthy
	netBase  atomic.Pointer[Net] // totals at the last CONFIG RESETSTAT
}

// New returns an observer. The engine can be set later, with Attach, because it needs
// Recorder when it is made.
func New(o Options) *Observer {
	ob := &Observer{o: o, Slow: NewSlowLog(), Requests: NewSlowLog(), Replies: NewSlowLog(), Latency: NewLatency()}
	ob.baseline = o.Heap.Used()
	ob.peak.Store(ob.baseline)
	ob.netBase.Store(&Net{})
	return ob
}

// Attach sets the engine. Call it before the first command.
func (ob *Observer) Attach(e *engine.Engine) { ob.o.Engine, ob.start = e, e.Started() }

// ResetStat zeroes what CONFIG RESETSTAT must zero besides the engine's counters.
func (ob *Observer) ResetStat() {
	n := ob.rawNet()
	ob.netBase.Store(&n)
	ob.peak.Store(ob.used(ob.buffers()))
	ob.sample.reset()
	ob.o.Engine.Env.CrossSlot.Store(0)
}

func (ob *Observer) rawNet() Net {
	if ob.o.Net == nil {
		return Net{}
	}
	return ob.o.Net()
}

// net returns the totals since the last CONFIG RESETSTAT.
func (ob *Observer) net() Net {
	n, base := ob.rawNet(), ob.netBase.Load()
	n.Accepted -= base.Accepted
	n.Rejected -= base.Rejected
	n.BytesIn -= base.BytesIn
	n.BytesOut -= base.BytesOut
	n.Reads -= base.Reads
	n.Sends -= base.Sends
	n.RingCalls -= base.RingCalls
	n.InputCuts -= base.InputCuts
	n.OutputCuts -= base.OutputCuts
	n.RingMoves -= base.RingMoves
	return n
}

func (ob *Observer) buffers() Buffers {
	if ob.o.Buffers == nil {
		return Buffers{}
	}
	return ob.o.Buffers()
}

func (ob *Observer) repl() Repl {
	if ob.o.Repl == nil {
		return Repl{}
	}
	return ob.o.Repl()
}
