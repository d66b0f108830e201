package server

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/tunables"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/server/process"
	"github.com/skeindb/skein/internal/server/tlsconf"
)

// followConfig applies the configuration's initial values, and later its changes.
func (s *Server) followConfig() {
	s.prepareIdleCompression()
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
		l := tunables.Limits(c)
		l.MaxString, l.ScriptMemory = s.memory.BufferLimit(0), s.memory.BufferLimit(c.ScriptMemory.Get())
		l.ActiveExpire = s.cmdEnv.Limits().ActiveExpire // set by DEBUG SET-ACTIVE-EXPIRE
		s.cmdEnv.SetLimits(l)
		s.store.SetLazyDelete(l.LazyServerDel)
		return nil
	})
	follow(func() error {
		f, err := effects.ParseNotify(c.NotifyKeyspaceEvents.Get().String())
		if err != nil {
			return err
		}
		s.engine.Effects.SetNotify(f)
		return nil
	}, "notify-keyspace-events")
	follow(func() error {
		s.engine.ForcedRounds.Store(c.DebugReplayRounds.Get())
		return nil
	}, "debug-replay-rounds")
	s.enforceLimits()
	c.OnSet(func([]config.Change) error { // before Reopen, which needs it
		if err := s.tls.Reload(); err != nil {
			return fmt.Errorf("Unable to update TLS configuration. Check server logs. %w", err)
		}
		return nil
	}, tlsconf.Directives...)
	c.OnChanges(s.listeners.Reopen, "port", "tls-port", "bind")
	if s.bus != nil {
		c.OnChanges(func([]config.Change) error {
			s.bus.Reconfigure()
			return nil
		}, clusterDirectives(c)...)
		follow(func() error {
			s.bindsLocal.Store(onlyLoopback(c.Bind.Get()))
			return nil
		}, "bind")
		follow(func() error {
			s.engine.SlotStats.SetOn(c.ClusterSlotStatsEnabled.Get()&(config.SlotStatsCPU|config.SlotStatsNet) != 0)
			return nil
		}, "cluster-slot-stats-enabled")
		follow(func() error {
			if most := s.store.MaxDBs(); c.ClusterDatabases.Get() > int64(most) {
				return fmt.Errorf("more than %d databases need a restart", most)
			}
			return nil
		}, "cluster-databases")
	}
	follow(func() error {
		s.engine.Gates.Set(gate.Import, c.ImportMode.Get())
		return nil
	}, "import-mode")
	follow(s.memory.ApplyMaxMemory)
	follow(s.memory.ApplyPolicy, "maxmemory-policy", "database-maxmemory-policy", "lfu-log-factor", "lfu-decay-time")
	follow(func() error {
		if err := s.oom.Apply(c, s.engine.View().Replica); err != nil {
			s.Log.Warn("Failed to change the OOM score", "err", err)
			return process.ErrOOMScore
		}
		return nil
	}, "oom-score-adj", "oom-score-adj-values")
	c.OnChanges(func([]config.Change) error { s.saver.Guard(); return nil }, "save", "stop-writes-on-bgsave-error")
	follow(func() error {
		s.engine.SetVolumes(c.CommandlogRequestLargerThan.Get(), c.CommandlogReplyLargerThan.Get())
		return nil
	}, "commandlog-request-larger-than", "commandlog-reply-larger-than")
}

// enforceLimits applies the settings that delete keys, close connections, drop entries or convert values. That
// cannot be undone, so it waits until a CONFIG SET has succeeded as a whole.
func (s *Server) enforceLimits() {
	c := s.Config
	c.Settled(func() {
		s.memory.Refresh()
		s.store.SetRoomToExpand(0, 0) // until the repacker has seen the new limit
		s.store.SetIdleAfter(c.CompressIdleAfter.Get())
		s.strings.SetEnabled(c.StringCompression.Get())
		s.store.Reach(int(c.ClusterDatabases.Get()) - 1)
		s.engine.Tracking.SetMaxKeys(c.TrackingTableMaxKeys.Get())
		var l netio.Limits
		for class, of := range map[clients.Class]int{clients.ClassNormal: config.ClassNormal, clients.ClassReplica: config.ClassReplica, clients.ClassPubSub: config.ClassPubsub} {
			from := c.ClientOutputBufferLimit.Get()[of]
			l[class] = netio.Limit{Hard: s.memory.OutputLimit(from.Hard), Soft: from.Soft, SoftTime: time.Duration(from.SoftSeconds) * time.Second}
		}
		s.net.SetLimits(l)
		s.cmdEnv.ReplyRoom.Store(s.memory.OutputLimit(0))
		s.cmdEnv.ReplyLimit.Store(l[clients.ClassNormal].Hard)
		s.cmdEnv.SubscriberReplyLimit.Store(l[clients.ClassPubSub].Hard)
		s.observer.Slow.Trim(int(c.SlowlogMaxLen.Get()))
		s.observer.Requests.Trim(int(c.CommandlogLargeRequestMaxLen.Get()))
		s.observer.Replies.Trim(int(c.CommandlogLargeReplyMaxLen.Get()))
		s.memory.LimitClients()
	})
}
