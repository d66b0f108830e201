package server

import (
	"fmt"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/datatypes"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/observe"
	"github.com/skeindb/skein/internal/server/netio"
)

// countedBacklog returns the most of the backlog that counts towards maxmemory. Our default backlog
// is ten times as large as Redis's, and with a small maxmemory it would evict every key.
func (s *Server) countedBacklog() int64 { return max(1<<20, s.memory.Load().max/4) }

// newObserver makes the observer through which INFO and similar commands read the node's
// state.
func (s *Server) newObserver() *observe.Observer {
	o := observe.Options{
		Config: s.Config, Heap: s.heap, RunID: s.RunID, Build: Release(), Commit: commit(),
		Net: func() observe.Net {
			n := s.net.Stats()
			return observe.Net{Connections: n.Connections, Accepted: n.Accepted, Rejected: n.Rejected,
				BytesIn: n.BytesIn, BytesOut: n.BytesOut, Reads: n.ReadCalls, Sends: n.SendCalls,
				Rings: n.Rings, RingCalls: n.RingCalls, RingMoves: n.RingMoves, InputCuts: n.QueryLimitCloses, OutputCuts: n.OutputLimitCloses}
		},
		Certificates: func() observe.Certificates {
			if c := s.certs.Load(); c != nil && s.tlsWanted() {
				return *c
			}
			return observe.Certificates{}
		},
		Persistence: func() string { return s.saver.Info() + s.aof.Info() + s.repl.ChangeInfo() },
		Replication: func() string { return s.repl.Info() },
		KeySizes:    func(world bool) string { return datatypes.KeySizes(s.store, world, s.env.Busy) },
		Functions:   s.functions.Totals,
		Scripts:     s.functions.Scripts,
		Compiled:    s.functions.Compiled,
		Repl:        s.replCounters,
		EndsIn:      s.endsIn,
		Events:      s.events.Counts,
		Moves:       func() (int, bool) { return s.migrator.Kept(), s.mover != nil && s.mover.Pauses() },
		Counted:     s.counted,
		Container:   func() (limit, room int64) { return s.container.limit, s.container.room() },
		Buffers: func() observe.Buffers {
			total, forReplicas, snapshot := s.repl.Buffered()
			b := observe.Buffers{Backlog: total - forReplicas, Replicas: forReplicas + snapshot, Ahead: s.repl.Ahead(), AOF: s.aof.Buffered()}
			if s.bus != nil {
				_, b.Links = s.bus.LinkMemory()
			}
			b.Spare = max(b.Backlog-s.countedBacklog(), 0)
			b.Unread = s.net.Queued()
			s.sampledMemory.Store(b.Backlog - b.Spare + b.Links + s.functions.MemUsed())
			return b
		},
	}
	if s.Config.ClusterEnabled.Get() {
		o.Links = func() int { n, _ := s.bus.LinkMemory(); return n }
		o.Slots = func() string { return s.mover.Info() }
		o.ClusterInfo = func() string { return s.bus.InfoText() }
	}
	o.Simulated = s.world.simulated()
	return observe.New(o)
}

// operatorSpecs returns the commands about the node itself.
func (s *Server) operatorSpecs() []*command.Spec {
	var thaw func() // set and used under the world lock
	o := admin.Options{
		Config: s.Config, Engine: s.engine, Log: s.Log, Now: s.world.Clock.Now,
		ResetStat: func() {
			s.observer.ResetStat()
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
		Fault: func() {
			syscall.Kill(syscall.Getpid(), syscall.SIGSEGV)
			select {}
		},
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

// enforceLimits applies the settings that delete keys, close connections or drop entries. That
// cannot be undone, so it waits until a CONFIG SET has succeeded as a whole.
func (s *Server) enforceLimits() {
	c := s.Config
	c.Settled(func() {
		s.memory.Store(&memoryLimits{max: c.MaxMemory.Get(), policy: c.MaxMemoryPolicy.Get(),
			clients: c.MaxMemoryClients.Get(), replicaIgnores: c.ReplicaIgnoreMaxMemory.Get()})
		s.engine.SetTrackingMaxKeys(c.TrackingTableMaxKeys.Get())
		var l netio.Limits
		for class, of := range map[engine.Class]int{engine.ClassNormal: config.ClassNormal, engine.ClassReplica: config.ClassReplica, engine.ClassPubSub: config.ClassPubsub} {
			from := c.ClientOutputBufferLimit.Get()[of]
			l[class] = netio.Limit{Hard: lowerLimit(from.Hard, s.clientMemoryLimit()), Soft: from.Soft, SoftTime: time.Duration(from.SoftSeconds) * time.Second}
		}
		s.net.SetLimits(l)
		s.env.ReplyLimit.Store(l[engine.ClassNormal].Hard)
		s.env.SubscriberReplyLimit.Store(l[engine.ClassPubSub].Hard)
		s.observer.Slow.Trim(int(c.SlowlogMaxLen.Get()))
		s.observer.Requests.Trim(int(c.CommandlogLargeRequestMaxLen.Get()))
		s.observer.Replies.Trim(int(c.CommandlogLargeReplyMaxLen.Get()))
		s.limitClients()
	})
}

// followConfig applies the configuration's initial values, and later its changes.
func (s *Server) followConfig() {
	c := s.Config
	follow := func(apply func() error, names ...string) {
		if err := apply(); err != nil {
			s.Log.Warn("Configuration has no effect", "directives", names, "err", err)
		}
		c.OnChanges(func([]config.Change) error { return apply() }, names...)
	}
	// If no names are given, apply is called for every directive. It is so here, because
	// there is no list of those that are read.
	follow(func() error {
		l := limits(c)
		l.MaxString = s.bufferLimit(0)
		l.ActiveExpire = s.env.Limits().ActiveExpire // set by DEBUG SET-ACTIVE-EXPIRE
		s.env.SetLimits(l)
		s.store.SetLazyDelete(l.LazyServerDel)
		return nil
	})
	follow(func() error {
		f, err := engine.ParseNotify(c.NotifyKeyspaceEvents.Get().String())
		if err != nil {
			return err
		}
		s.engine.SetNotify(f)
		return nil
	}, "notify-keyspace-events")
	s.enforceLimits()
	c.OnSet(func([]config.Change) error { // before relisten, which needs it
		if err := s.reloadTLS(); err != nil {
			return fmt.Errorf("Unable to update TLS configuration. Check server logs. %w", err)
		}
		return nil
	}, tlsDirectives...)
	c.OnChanges(s.relisten, "port", "tls-port", "bind")
	if s.bus != nil {
		c.OnChanges(func([]config.Change) error {
			s.bus.Reconfigure()
			return nil
		}, clusterDirectives(c)...)
		follow(func() error {
			s.engine.CountSlots(c.ClusterSlotStatsEnabled.Get())
			return nil
		}, "cluster-slot-stats-enabled")
	}
	follow(func() error {
		s.engine.SetGate(engine.GateImport, c.ImportMode.Get())
		return nil
	}, "import-mode")
	follow(s.limitMemory)
	follow(s.countAccesses, "maxmemory-policy", "lfu-log-factor", "lfu-decay-time")
	follow(func() error {
		if err := s.oom.apply(c, s.engine.View().Replica); err != nil {
			s.Log.Warn("Failed to change the OOM score", "err", err)
			return errOOMScore
		}
		return nil
	}, "oom-score-adj", "oom-score-adj-values")
	c.OnChanges(func([]config.Change) error { s.saver.Guard(); return nil }, "save", "stop-writes-on-bgsave-error")
	follow(func() error {
		s.engine.SetVolumes(c.CommandlogRequestLargerThan.Get(), c.CommandlogReplyLargerThan.Get())
		return nil
	}, "commandlog-request-larger-than", "commandlog-reply-larger-than")
}
