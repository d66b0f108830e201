package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/commands"
	"github.com/skeindb/skein/internal/cluster/commands/sentinel"
	"github.com/skeindb/skein/internal/cluster/courier"
	"github.com/skeindb/skein/internal/cluster/fanout"
	"github.com/skeindb/skein/internal/cluster/migration/bykey"
	"github.com/skeindb/skein/internal/cluster/migration/byslot"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/owner"
	"github.com/skeindb/skein/internal/cluster/unshard"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/repl/feed"
)

// newMover makes the node's part in migrations of whole slots.
func (s *Server) newMover() {
	c := s.Config
	primary := func() *model.NodeView {
		v := s.bus.View()
		return v.Node(v.Myself().Primary)
	}
	s.mover = byslot.New(byslot.Options{
		Engine: s.engine, Log: s.Log.With(journal.Kind("slots")), Cluster: slotCluster{s.unsharded, s.bus, s.peers},
		BeforeDelete:  func(keys int) { s.aside.BeforeDelete(s.ctx, keys) },
		BeforeDiscard: func(slots *byslot.Slots) { s.aside.BeforeDiscardImport(s.ctx, slots.Each) },
		BeforeExport:  func() { s.proxy.CloseReplicas() },
		AwaitTargets:  s.unsharded.AwaitTargets,
		LinkDown: func() bool {
			p := primary()
			return !s.repl.Replica.Status().LinkUp || (p != nil && p.Flags.Any(model.FlagFail|model.FlagPFail))
		},
		FollowsSkein: func() bool {
			p := primary()
			return p != nil && p.RunsSkein()
		},
		Settings: func() byslot.Settings {
			return byslot.Settings{User: c.MasterUser.Get(), Password: c.MasterAuth.Get(),
				Silence:     time.Duration(c.ReplTimeout.Get()) * time.Second,
				NodeTimeout: c.NodeTimeout(),
				Patience:    2 * time.Duration(c.ClusterManualFailoverTimeout.Get()) * time.Millisecond,
				SlowWriters: c.ReplWriteFloor.Get() > 0,
				PauseLag:    c.SlotMigrationMaxFailoverReplBytes.Get(),
				LogLen:      int(c.ClusterSlotMigrationLogMaxLen.Get()), Safe: c.ClusterSafeWrites.Get(),
				ArchivedTasks: int(c.ClusterSlotMigrationMaxArchivedTasks.Get()),
				HandOverLag:   c.ClusterSlotMigrationHandoffMaxLagBytes.Get(),
				WritePause:    millis(c.ClusterSlotMigrationWritePauseTimeout.Get()),
				DrainTimeout:  millis(c.ClusterSlotMigrationSyncBufferDrainTimeout.Get()),
				InboxLimit:    s.inboxLimit(), WaitsReplicas: c.ClusterMigrateWaitsReplicas.Get()}
		},
		Dial: s.peers.DialAddr, LogIn: s.logInForMigration,
		Repl: moverRepl{s.repl.Feed, s}, SyncFile: s.syncAOF, KeyDelay: c.SaveDelay, Functions: s.functions.Sources,
	})
	s.data.SlotImports = slotImportSection{s.mover}
	s.data.SlotTask = slotTaskSection{s.mover}
}

// millis converts a directive that may be as large as an int64 allows.
func millis(ms int64) time.Duration { return time.Duration(min(ms, 1<<40)) * time.Millisecond }

// inboxLimit returns how much the target of a slot migration buffers during the snapshot: as much as
// a replica does during a full sync.
func (s *Server) inboxLimit() int64 {
	out := s.Config.ClientOutputBufferLimit.Get()[config.ClassReplica]
	return cmp.Or(s.Config.ReplicaFullSyncBufferLimit.Get(), s.memory.OutputLimit(out.Hard))
}

// moverTasks implements commands.Tasks. The bus is made before the mover.
type moverTasks struct{ s *Server }

func (t moverTasks) ActiveTasks() int       { return t.s.mover.ActiveTasks() }
func (t moverTasks) InTask(slot int) string { return t.s.mover.InTask(slot) }
func (t moverTasks) Imports(slot int) bool  { return t.s.mover.Imports(slot) }

// moverRepl implements byslot.Replication.
type moverRepl struct {
	*feed.Replicas
	s *Server
}

func (r moverRepl) OpenTail(begin func() error) (byslot.Tail, error) {
	t, err := r.Replicas.OpenTail(begin)
	if err != nil {
		return nil, err
	}
	return t, nil
}

func (r moverRepl) AwaitReplicas(ctx context.Context, limit time.Duration) bool {
	return moveReplicas{r.s}.await(ctx, r.s.repl.Offset(), limit)
}

func (r moverRepl) UnawareReplica(besides []string) bool {
	aware, unaware := r.ImportReplicas()
	others := slices.DeleteFunc(r.s.bus.OwnLiveReplicaIDs(), func(id string) bool { return slices.Contains(besides, id) })
	return unaware > 0 && aware < len(others) // one outside the cluster cannot take over
}

// syncAOF is byslot.Options.SyncFile.
func (s *Server) syncAOF(ctx context.Context) error {
	for {
		err := s.aof.Flush()
		if !errors.Is(err, aof.ErrFirstBase) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(cronEvery):
		}
	}
}

// clusterSpecs returns the CLUSTER command with the subcommands of all packages that have
// some.
func (s *Server) clusterSpecs() []*command.Spec {
	specs := commands.Specs(s.cluster, s.events)
	i := slices.IndexFunc(specs, func(c *command.Spec) bool { return c.Name == "cluster" })
	specs[i].Subs = append(specs[i].Subs, s.catalogCommands().Specs()...)
	specs[i].Subs = append(specs[i].Subs, byslot.Specs(s.mover)...)
	specs[i].Subs = append(specs[i].Subs, fanout.Spec(s.shards), peers.Spec(s.acl), owner.Spec(s.newOwner()), courier.Spec(s.courier), unshard.Spec(s.unsharded), bykey.CopiesSpec(s.settler))
	if s.bus != nil {
		specs = append(specs, sentinel.Spec(s.cluster, s.Config))
	}
	return append(specs, byslot.TrimSpec(s.mover))
}

// slotCluster is the cluster as slot migrations need it.
type slotCluster struct {
	unsharded *unshard.Keeper
	b         *bus.Bus
	peers     *peers.Peers
}

func (c slotCluster) MyID() string { return c.b.View().Myself().ID.String() }

func (c slotCluster) Node(id string) (n byslot.Node, ok bool) {
	parsed, ok := model.ParseID(id)
	if !ok {
		return n, false
	}
	v := c.b.View().Node(parsed)
	if v == nil || v.Flags.Has(model.FlagHandshake) {
		return n, false
	}
	port, _ := c.peers.Port(v.Addr, peers.Internal)
	return byslot.Node{Host: v.Addr.IP, Port: port, Shard: v.ShardID.String(), Redis: v.UsesSecret,
		Refusal: c.unsharded.MayMove(v), Primary: v.Flags.Has(model.FlagPrimary) && !v.Flags.Has(model.FlagFail)}, true
}

func (c slotCluster) Replicas() []string { return c.b.OwnLiveReplicaIDs() }
func (c slotCluster) Secret() string     { return string(c.b.View().Secret[:]) }

func (c slotCluster) Owner(slot int) string {
	if n := c.b.View().Owner(slot); n != nil {
		return n.ID.String()
	}
	return ""
}

// Owners uses the view in force. Writers that were stopped for a hand-over continue when
// the target owns the slots, and must not see a view in which this node still does.
func (c slotCluster) Owners(slots *byslot.Slots) (ids []string) {
	v := c.b.InForce()
	var seen []*model.NodeView
	slots.Each(func(slot int) {
		n := v.Owner(slot)
		if slices.Contains(seen, n) {
			return
		}
		seen = append(seen, n)
		if n == nil {
			ids = append(ids, "")
		} else {
			ids = append(ids, n.ID.String())
		}
	})
	return ids
}

func (c slotCluster) Open(slot int) (importing, migrating bool) {
	v := c.b.View()
	return v.ImportingFrom(slot) != nil || c.b.Drains(slot), v.MigratingTo(slot) != nil || v.DividedWith(slot) != nil
}

func (c slotCluster) Divided(slot int) bool {
	v := c.b.View()
	return (v.DividedWith(slot) != nil || c.b.Drains(slot)) && v.MigratingTo(slot) == nil && v.ImportingFrom(slot) == nil
}

func (c slotCluster) Recovering() bool { return c.b.View().Recovery.Active }

func (c slotCluster) Marked() (importing, migrating bool) {
	out, in := c.b.View().Markers()
	return len(in) > 0, len(out) > 0
}

func (c slotCluster) Leave(slots *byslot.Slots) { c.b.LeaveWhole(slots.Each) }

func (c slotCluster) Revoke(slots *byslot.Slots, from string) { c.b.Revoke(from, slots.Each) }

func (c slotCluster) Outbid(slots *byslot.Slots, successor string) bool {
	return c.b.Outbid(successor, slots.Each)
}

func (c slotCluster) Take(slots *byslot.Slots, from string, until time.Time) error {
	return unsure(c.b.TakeSlots(from, until, slots.Each))
}

func (c slotCluster) Offer(move string, over bool) { c.b.OfferSlots(move, over) }

func (c slotCluster) Await(move string, slots *byslot.Slots, from string) (pending string, err error) {
	pending, err = c.b.AwaitSlots(move, from, slots.Each)
	return pending, unsure(err)
}

func (c slotCluster) Give(move string, slots *byslot.Slots, to string) (pending string, err error) {
	pending, err = c.b.GiveSlots(move, to, slots.Each)
	return pending, unsure(err)
}

func unsure(err error) error {
	if errors.Is(err, bus.ErrStopping) {
		return byslot.ErrUnsure
	}
	return err
}

func (c slotCluster) Coming() map[string]byslot.Coming {
	all := map[string]byslot.Coming{}
	for _, h := range c.b.View().Safe.Moves {
		if h.Stage != model.MoveAwaited && h.Stage != model.MoveTaken {
			continue
		}
		var s byslot.Slots
		for slot := range h.Slots.All() {
			s.Add(slot)
		}
		all[h.ID.String()] = byslot.Coming{Slots: s, Taken: h.Stage == model.MoveTaken}
	}
	return all
}
