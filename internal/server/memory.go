package server

import (
	"math"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/turns"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// memoryLimits are the settings that eviction goes by, as of the last successful CONFIG SET.
type memoryLimits struct {
	max, clients   int64
	policy         config.EvictionPolicy
	replicaIgnores bool
}

// counted returns the memory that maxmemory limits: the data, scripts, and the buffers of
// clients, of the backlog and of the bus. It leaves out what clients, replicas and the append-only
// file have yet to receive. That has limits of its own, and may grow with every evicted key.
func (s *Server) counted() int64 { return s.heap.Used() + s.bufferMemory() }

// bufferMemory returns the part of counted that is on Go's heap.
func (s *Server) bufferMemory() int64 {
	return s.engine.FixedMemory() + s.net.Input() + s.engine.HeldBySessions() + s.sampledMemory.Load()
}

// newEvictor returns the evictor that keeps memory under maxmemory.
func (s *Server) newEvictor() *engine.Evictor {
	c := s.Config
	used := func() int64 {
		if s.heap.Crowded() { // by holes: more than any limit, until there is room again
			return math.MaxInt64 / 2
		}
		return s.counted() + s.container.wasted(s.heap)
	}
	return &engine.Evictor{Engine: s.engine, Used: used, Settings: func() engine.Eviction {
		limits := s.memory.Load()
		p := limits.policy
		set := engine.Eviction{Limit: limits.max, Volatile: p.Volatile(), Samples: int(c.MaxMemorySamples.Get()),
			Lazy: c.LazyfreeLazyEviction.Get(), Budget: evictionBudget(c.MaxMemoryEvictionTenacity.Get())}
		// With safe writes a replica that evicted would be elected without acknowledged keys.
		v := s.engine.View()
		keepsKeys := v.Replica && (limits.replicaIgnores || v.Cluster && c.ClusterSafeWrites.Get())
		if keepsKeys {
			set.Limit = 0 // the primary deletes what must go
		}
		room := s.heap.Limit() // what is left for data
		if room > 0 {
			room += s.bufferMemory()
		}
		if r := s.container.room(); r > 0 && (room == 0 || r < room) {
			room = max(r-s.net.Queued(), r/2) // the container counts unread replies too
			if s.container.wasted(s.heap) > 0 {
				set.Budget = 0 // or writers are faster than the keys that go
			}
		}
		if room > 0 && (set.Limit == 0 || set.Limit > room) {
			set.Limit = room
			if keepsKeys {
				p = config.NoEviction
			}
		}
		if s.heap.Crowded() {
			set.Budget = 0 // or writers use up the spare before the keys have gone
		}
		switch p {
		case config.NoEviction:
			set.Order, set.Volatile = engine.EvictNothing, false
		case config.VolatileRandom, config.AllKeysRandom:
			set.Order = engine.EvictRandom
		case config.VolatileTTL:
			set.Order = engine.EvictSoonest
		case config.VolatileLFU, config.AllKeysLFU:
			set.Order = engine.EvictUnused
		default:
			set.Order = engine.EvictIdle
		}
		return set
	}}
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

// limitMemory applies maxmemory.
func (s *Server) limitMemory() error {
	on := s.Config.MaxMemory.Get() > 0 || s.heap.Limit() > 0 || s.container.near.Load()
	s.engine.SetGate(engine.GateCheckOOM, on)
	if !on {
		s.engine.SetGate(engine.GateOOM, false)
	}
	return nil
}

// countAccesses makes records keep what the eviction policy needs: access times or
// counters.
func (s *Server) countAccesses() error {
	c := s.Config
	kind := store.AccessClock
	switch p := c.MaxMemoryPolicy.Get(); {
	case p.LFU():
		kind = store.AccessUses
	case p == config.VolatileLRU || p == config.AllKeysLRU:
		kind = store.AccessIdle
	}
	s.store.SetAccess(kind, c.LFULogFactor.Get(), c.LFUDecayTime.Get())
	return nil
}

// leastClientLimit is the lowest effective value of maxmemory-clients: with less, no client
// could connect to correct the setting.
const leastClientLimit = 128 << 10

// limitClients applies maxmemory-clients: client connections are closed while they together
// take more.
func (s *Server) limitClients() {
	limits := s.memory.Load()
	limit := limits.clients
	if limit < 0 { // a percentage of maxmemory
		limit = int64(float64(limits.max) / 100 * float64(-limit))
	}
	if limit > 0 {
		limit = max(limit, leastClientLimit)
	}
	s.engine.LimitClients(lowerLimit(limit, s.clientMemoryLimit()))
}

// scriptMemory returns how many bytes one script may take.
func (s *Server) scriptMemory() int64 { return s.bufferLimit(s.Config.ScriptMemory.Get()) }

// collapseTime is roughly how much of each second is spent on turning small memory pages
// into huge ones.
const collapseTime = 8 * time.Millisecond

// collapse does that, by turns with the clients.
func (s *Server) collapse() {
	var t *turns.Turns // mostly there is nothing to do
	until := time.Now().Add(collapseTime)
	s.heap.Collapse(func() bool { return time.Now().After(until) }, func() {
		if t == nil {
			t = turns.New()
		}
		t.Pass()
	})
	if t != nil {
		t.End()
	}
}
