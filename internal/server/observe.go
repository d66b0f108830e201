package server

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/observe"
)

// newObserver makes the observer through which INFO and similar commands read the node's
// state.
func (s *Server) newObserver() *observe.Observer {
	o := observe.Options{
		Config: s.Config, Heap: s.heap, RunID: s.RunID, Build: Release(), Commit: commit(),
		Simulated: s.env.simulated(), Events: s.events,
		Traffic: func() observe.Traffic {
			n, r := s.net.Totals(), s.repl
			return observe.Traffic{BytesIn: n.BytesIn, BytesOut: n.BytesOut, Reads: n.ReadCalls, ReplIn: r.Replica.BytesIn.Load(), ReplOut: r.Feed.Stats.BytesOut.Load()}
		},
		SlotsPaused: func() bool { return s.mover != nil && s.mover.Pauses() },
		Membership:  s.membership,
		Connections: func() int { return s.net.CountedConnections() },
		FileRoom:    func() int { return s.net.FileRoom() },
		Container:   s.memory.Cgroup,
		Counted:     s.memory.Used,
		Buffers: func() observe.Buffers {
			total, forReplicas, snapshot := s.repl.Feed.Buffered()
			b := observe.Buffers{Backlog: total - forReplicas, Replicas: forReplicas + snapshot, Ahead: s.repl.Replica.Ahead().InMemory, AOF: s.aof.Buffered()}
			if s.bus != nil {
				_, b.Links = s.bus.LinkMemory()
			}
			b.Spare = max(b.Backlog-s.memory.CountedBacklog(), 0)
			b.Excused = s.memory.ExcusedInput()
			b.Unread = s.net.Queued()
			s.memory.SetSampled(b.Backlog - b.Spare + b.Links + s.functions.MemUsed())
			s.memory.SetReplicaBuffers(forReplicas)
			return b
		},
	}
	return observe.New(o)
}

func (s *Server) membership() (m observe.Membership, inCluster bool) {
	if s.bus == nil {
		return m, false
	}
	v := s.bus.Current()
	m.OwnsSlots = !v.Mine.Empty()
	for _, n := range v.Nodes {
		if n.Flags.Has(model.FlagPFail) || n.Flags.Has(model.FlagFail) {
			m.Unreachable++
		}
	}
	return m, true
}

// registerStats tells the observer which parts have statistics. All parts must exist by now.
func (s *Server) registerStats() {
	s.observer.Register(s.net, s.tls, s.memory, s.defrag, s.strings, s.repacker, s.spiller, s.saver, s.aof, s.aside, s.repl, &s.functions, s.migrator, s.cluster, s.search, s.shutdown)
	if s.mover != nil {
		s.observer.Register(s.mover, s.unsharded)
	}
}

// operatorSpecs returns the commands about the node itself.
func (s *Server) operatorSpecs() []*command.Spec {
	o := admin.Options{
		Config: s.Config, Engine: s.engine, Log: s.Log, Now: s.env.Clock.Now,
		ResetStat: func() {
			s.observer.ResetStat()
			s.net.ResetStat()
			s.defrag.ResetStat()
			s.repl.ResetStats()
			s.aof.ResetStat()
			if s.bus != nil && s.Config.Valkey() {
				s.bus.ResetStat()
			}
			s.functions.ResetStat()
		},
		Shutdown:    func(how admin.Shutdown, certain, failed func()) { s.shutdown.Begin(how, certain, failed) },
		Configured:  s.configured,
		PasswordSet: s.acl.ReportDefault,
		Abort:       s.shutdown.Abort,
		Debug:       s.debugSubcommands(),
	}
	if s.logins != nil {
		o.Vet = s.logins.VetSettings
	}
	specs := admin.Specs(o)
	specs = append(specs, s.observer.Specs()...)
	users := s.acl.Specs()
	users[0].Subs = append(users[0].Subs, s.legacy.Spec())
	specs = append(specs, users...)
	return append(specs, command.IntrospectSpecs()...)
}
