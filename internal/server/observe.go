package server

import (
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/observe"
	"github.com/skeindb/skein/internal/server/process"
)

// newObserver makes the observer through which INFO and similar commands read the node's
// state.
func (s *Server) newObserver() *observe.Observer {
	o := observe.Options{
		Config: s.Config, Heap: s.heap, RunID: s.RunID, Build: Release(), Commit: commit(),
		Simulated: s.env.simulated(), Events: s.events,
		Traffic: func() observe.Traffic {
			n, r := s.net.Totals(), &s.repl.Stats
			return observe.Traffic{BytesIn: n.BytesIn, BytesOut: n.BytesOut, Reads: n.ReadCalls, ReplIn: r.BytesIn.Load(), ReplOut: r.BytesOut.Load()}
		},
		SlotsPaused: func() bool { return s.mover != nil && s.mover.Pauses() },
		Container:   s.memory.Cgroup,
		Counted:     s.memory.Used,
		Buffers: func() observe.Buffers {
			total, forReplicas, snapshot := s.repl.Buffered()
			b := observe.Buffers{Backlog: total - forReplicas, Replicas: forReplicas + snapshot, Ahead: s.repl.Ahead(), AOF: s.aof.Buffered()}
			if s.bus != nil {
				_, b.Links = s.bus.LinkMemory()
			}
			b.Spare = max(b.Backlog-s.memory.CountedBacklog(), 0)
			b.Unread = s.net.Queued()
			s.memory.SetSampled(b.Backlog - b.Spare + b.Links + s.functions.MemUsed())
			return b
		},
	}
	return observe.New(o)
}

// registerStats tells the observer which parts have statistics. All parts must exist by now.
func (s *Server) registerStats() {
	s.observer.Register(s.net, s.tls, s.memory, s.saver, s.aof, s.repl, &s.functions, s.migrator, s.bus, stats.SourceFunc(s.collectShutdown))
	if s.mover != nil {
		s.observer.Register(s.mover)
	}
}

// operatorSpecs returns the commands about the node itself.
func (s *Server) operatorSpecs() []*command.Spec {
	var thaw func() // set and used under the global lock
	o := admin.Options{
		Config: s.Config, Engine: s.engine, Log: s.Log, Now: s.env.Clock.Now,
		ResetStat: func() {
			s.observer.ResetStat()
			s.net.ResetStat()
			s.repl.Stats.Reset()
			s.aof.ResetStat()
			if s.bus != nil && s.Config.Valkey() {
				s.bus.ResetStat()
			}
			s.functions.ResetStat()
		},
		Shutdown:   func(how admin.Shutdown, failed func()) { s.shutdown(how, failed) },
		Restart:    s.restart,
		Configured: s.enforceLimits,
		Abort:      s.abortShutdown,
		Freeze: func() {
			if s.bus != nil {
				thaw = s.bus.Stall()
			}
		},
		Thaw: func() {
			if thaw != nil {
				thaw()
			}
		},
		Reload: func(o admin.Reload) error {
			return s.loaded(func() error { return s.saver.Reload(!o.NoSave, !o.NoFlush, o.Merge) })
		},
		LoadAOF:      func() error { return s.loaded(s.aof.Reload) },
		ChangeReplID: func() { s.changes.ChangeID() },
		PauseCron:    s.cronPaused.Store,
		SyncStop:     s.setStop,
		SyncGrace:    s.repl.SetPlaceGrace,
		Fault:        process.Crash,
	}
	if s.bus != nil {
		o.KillLink, o.PacketFilter, o.CloseOnDrop, o.RandomPing = s.bus.KillLinks, s.bus.DropPackets, s.bus.CloseOnDrop, s.bus.SetRandomPing
		o.Dialing = s.bus.SetDialing
		o.NoPause, o.NoTake = s.mover.NoPause.Store, s.mover.NoTake.Store
	}
	specs := admin.Specs(o)
	specs = append(specs, s.observer.Specs()...)
	users := s.acl.Specs()
	users[0].Subs = append(users[0].Subs, s.keeper.Spec())
	specs = append(specs, users...)
	return append(specs, command.IntrospectSpecs()...)
}

// loaded runs fn, which reloads the data set, while a replica takes nothing from its primary.
// It fails at once if data is being loaded already.
func (s *Server) loaded(fn func() error) error {
	if s.engine.Gate(engine.GateLoading) {
		return engine.ErrLoadRunning
	}
	return s.repl.Suspend(fn)
}
