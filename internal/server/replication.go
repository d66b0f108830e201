package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/base/logfmt"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/durable/aside"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl"
	"github.com/skeindb/skein/internal/durable/repl/feed"
	"github.com/skeindb/skein/internal/durable/repl/follow"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

// newRepl makes the node's replication.
func (s *Server) newRepl() {
	c := s.Config
	o := repl.Options{Data: s.data, Log: s.Log.With(journal.Kind("replication")), Settings: s.replSettings,
		Storage: replStorage{s}, Observer: roleObserver{s}, Dial: s.dialPrimary, NewSpool: s.newSpool, Stop: s.stopProcess}
	if !s.env.simulated() {
		o.DiskFree = s.diskFree
	}
	if c.ClusterEnabled.Get() {
		o.Cluster = replCluster{s}
		o.Feed.Members = replCluster{s}.members
	} else {
		delay := c.Directive("repl-diskless-sync-delay")
		o.Feed.WantsGrace = func() bool { return len(c.Startup(delay).Lines) == 0 } // whoever writes 0 wants no delay
	}
	s.repl = repl.New(o)
	c.OnChanges(func([]config.Change) error { s.repl.Feed.ForgetSlow(); return nil }, "client-output-buffer-limit", "repl-write-floor")
	c.OnChanges(func([]config.Change) error { s.repl.Refresh(); return nil },
		"min-replicas-to-write", "min-replicas-max-lag", "replica-read-only", "replica-serve-stale-data", "repl-backlog-size", "client-output-buffer-limit")
}

// replCluster implements local.Cluster. Its methods are called only once the bus exists.
type replCluster struct{ s *Server }

func (c replCluster) NodeID() string { return c.s.bus.View().Myself().ID.String() }

func (c replCluster) Message(arg []byte) {
	c.s.mover.Ping(arg)
	c.s.cluster.Ping(arg)
}

func (c replCluster) PrimaryID() string {
	if id := c.s.bus.View().Myself().Primary; !id.IsZero() {
		return id.String()
	}
	return ""
}

// members is feed.Options.Members.
func (c replCluster) members() (all []feed.Member) {
	v := c.s.bus.View()
	for _, n := range v.Nodes {
		if n.Primary == v.Myself().ID {
			all = append(all, feed.Member{ID: n.ID.String(), IP: n.Addr.IP, Ports: [2]int{int(n.Addr.Port), int(n.Addr.TLSPort)}, Skein: n.RunsSkein(),
				Answers: n.Answers && !n.Flags.Any(model.FlagFail|model.FlagPFail),
				Standby: n.Flags.Has(model.FlagNoFailover),
				Unfit:   n.Flags.Has(model.FlagNoFailover) || n.Health.Any(model.HealthCannotServe|model.HealthConfUnsaved)})
		}
	}
	return all
}

// replStorage implements repl.Storage.
type replStorage struct{ s *Server }

func (r replStorage) KeepSnapshot(received io.Reader) func(bool) {
	return r.s.saver.KeepSnapshot(received)
}

func (r replStorage) describe(with follow.Replacement) aside.FullSync {
	return aside.FullSync{Ancestry: with.Ancestry, Keys: with.Keys, Logged: r.s.aof.Current()}
}

func (r replStorage) Protect(ctx context.Context, with follow.Replacement) error {
	return r.s.aside.BeforeFullSync(ctx, r.describe(with))
}

func (r replStorage) BeforeLoad(with follow.Replacement) {
	r.s.aside.Dropping(r.describe(with))
	r.s.aof.SwitchOff()
}

func (r replStorage) Promoted(outdated bool) {
	if outdated {
		r.s.aof.Outdate()
	}
	r.s.resumeAOF()
}

func (r replStorage) AfterLoad(ok bool) {
	r.s.freeBuffers()
	if ok {
		r.s.resumeAOF()
		r.s.saver.Synced()
	}
}

// roleObserver implements repl.RoleObserver.
type roleObserver struct{ s *Server }

func (o roleObserver) RoleChanged(st role.State) {
	s := o.s
	s.Config.SetPrimary(st.Primary.Host, st.Primary.Port)
	letter := logfmt.Primary
	if st.Replica() {
		letter = logfmt.Replica
	}
	if sink := logfmt.SinkOf(s.Log); sink != nil { // the log is not another program's
		sink.SetRole(letter)
	}
	if err := s.oom.Apply(s.Config, st.Replica()); err != nil {
		s.Log.Warn("Cannot adjust the OOM score for the new role", "err", err)
	}
}

// startRole gives the node the role that its configuration or its nodes.conf names.
func (s *Server) startRole() {
	if s.bus == nil {
		primary := s.Config.ReplicaOf.Get()
		s.repl.StartAs(primary.Host != "", role.Address(primary))
		return
	}
	v, settings := s.bus.View(), s.clusterSettings()
	var primary role.Address
	if p := v.Node(v.Myself().Primary); p != nil {
		primary = role.Address{Host: p.Addr.IP, Port: int(settings.ReplPort(p.Addr))}
	}
	s.repl.StartAs(v.Myself().Flags.Has(model.FlagReplica), primary)
}

// newSpool returns a temporary file for the snapshot of a full sync.
func (s *Server) newSpool() (local.Spool, error) {
	if s.env.simulated() {
		return s.simulatedSpool()
	}
	f := &spool{room: s.makeRoom}
	err := f.room.Retry(func() (err error) {
		f.File, err = os.CreateTemp(s.Config.Path("."), "temp-repl-*.rdb")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("server: spool of a full sync: %w", err)
	}
	os.Remove(f.Name()) // the file exists until it is closed
	return f, nil
}

// spool is a file for which copies that were set aside give way, as they do for the files of Server.files.
type spool struct {
	*os.File
	room disk.MakeRoom
}

func (f *spool) Write(b []byte) (int, error) { return f.room.Write(f.File, b) }

// ReadFrom hides the method of os.File, by which io.Copy would bypass Write.
func (f *spool) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{f}, r) }

// diskFree returns the bytes that are available in dir, or 0 if the system does not tell.
func (s *Server) diskFree() int64 {
	var fs syscall.Statfs_t
	if syscall.Statfs(s.Config.Path("."), &fs) != nil {
		return 0
	}
	return disk.FreeBytes(&fs)
}

// safeReplicas returns how many replicas a safe write needs: a lone primary takes none, unless
// the settings let it.
func (s *Server) safeReplicas() int {
	if s.Config.ClusterSafeAlone.Get() {
		return 0
	}
	return 1
}

func (s *Server) replSettings() local.Settings {
	c := s.Config
	seconds := func(n int64) time.Duration { return time.Duration(n) * time.Second }
	out := c.ClientOutputBufferLimit.Get()[config.ClassReplica]
	port := c.ReplicaAnnouncePort.Get()
	if port == 0 {
		port = c.Port.Get()
		if p := c.TLSPort.Get(); p != 0 && c.TLSReplication.Get() {
			port = p
		}
	}
	backlog := s.memory.BufferLimit(c.ReplBacklogSize.Get())
	hard, paced := s.memory.ReplicaLimits(out.Hard, backlog)
	return local.Settings{
		BacklogSize: backlog, BacklogTTL: seconds(c.ReplBacklogTTL.Get()),
		PingPeriod: seconds(c.ReplPingReplicaPeriod.Get()), Timeout: seconds(c.ReplTimeout.Get()),
		Diskless: c.ReplDisklessSync.Get(), TCPDelay: c.ReplDisableTCPNodelay.Get(),
		DisklessDelay: seconds(c.ReplDisklessSyncDelay.Get()), DisklessMax: int(c.ReplDisklessSyncMaxReplicas.Get()),
		RDBChannel: c.ReplRDBChannel.Get(), DualChannel: c.DualChannelReplicationEnabled.Get(), SyncBuffer: s.memory.SyncBufferLimit(s.inboxLimit()),
		SyncDiskLimit: c.ReplicaFullSyncDiskLimit.Get(), OverflowFrom: local.DefaultOverflowFrom,
		OutputHard: hard, OutputPaced: paced, OutputSoft: out.Soft, OutputSoftTime: seconds(out.SoftSeconds), WriteFloor: c.ReplWriteFloor.Get(),
		MinReplicas: int(c.MinReplicasToWrite.Get()), SafeReplicas: s.safeReplicas(), AwaitDisks: s.ack.RequireDisk.Load(),
		SafeTimeout: time.Duration(c.ClusterSafeReplicaTimeout.Get()) * time.Millisecond, MinReplicasMaxLag: seconds(c.MinReplicasMaxLag.Get()),
		User: c.MasterUser.Get(), Password: c.MasterAuth.Get(),
		AnnounceIP: c.ReplicaAnnounceIP.Get(), AnnouncePort: int(port),
		ReadOnly: c.ReplicaReadOnly.Get(), ServeStale: c.ReplicaServeStaleData.Get(), LazyFlush: c.ReplicaLazyFlush.Get(),
		SkipModules: c.SkipModules(), AnyVersion: c.AnyRDBVersion(),
		Swap:            c.ReplDisklessLoad.Get() == config.DisklessSwapDB,
		SocketWhenEmpty: c.ReplDisklessLoad.Get() == config.DisklessOnEmptyDB,
		LoadFromSocket:  c.ReplDisklessLoad.Get() == config.DisklessFlushFirst || c.ReplDisklessLoad.Get() == config.DisklessFlushDB,
		Announced:       c.ReplicaAnnounced.Get(), Priority: int(c.ReplicaPriority.Get()), Persistent: len(c.Save.Get()) > 0 || c.AppendOnly.Get(),
		Compress: c.RDBCompression.Get(), Checksum: c.RDBChecksum.Get(),
	}
}

// clusterRepl is the replication as the cluster bus needs it.
type clusterRepl struct {
	*repl.Repl
	changes *changelog.Log
}

func (c clusterRepl) SetEpoch(epoch uint64) { c.changes.SetEpoch(epoch) }
func (c clusterRepl) EndRecovery()          { c.changes.EndRecovery() }
func (c clusterRepl) LeaveHistory()         { c.changes.ChangeID() }
func (c clusterRepl) Complete() bool        { return c.changes.Complete() }
func (c clusterRepl) Stopping() bool        { return c.Role().Stopping }
func (c clusterRepl) Distrust()             { c.changes.SetComplete(false) }
func (c clusterRepl) Doubt()                { c.changes.MarkMissedWrites() }
func (c clusterRepl) Origin() string        { return c.changes.Origin() }
func (c clusterRepl) SetOrigin(o string)    { c.changes.SetOrigin(o) }
func (c clusterRepl) MissedWrites() bool    { return c.changes.MissedWrites() }

func (c clusterRepl) CatchingUp() bool { return c.Replica.CatchingUp() }
func (c clusterRepl) Silence(yes bool) { c.Replica.Silence(yes) }

func (c clusterRepl) SafeReport() (joined []insync.Member, failing [][40]byte, number uint64) {
	return c.Feed.SafeReport()
}
func (c clusterRepl) Generation(id string) uint64 { return changelog.Generation(id) }
func (c clusterRepl) Position() model.Position {
	h, changed := c.changes.LastChange()
	p := model.Position{ID: h.ID, Offset: uint64(h.Next - 1), Changed: uint64(changed), Generation: changelog.Generation(h.ID)}
	if h.Second > 0 {
		p.PrevID, p.Fork = h.ID2, uint64(h.Second-1)
	}
	return p
}
func (c clusterRepl) Link() (up bool, age time.Duration) {
	switch st := c.Replica.Status(); {
	case st.LinkUp:
		return true, max(st.SinceIO, 0)
	case st.NeverUp, !st.Replica: // a demoted primary follows only once its running commands have ended
		return false, -1
	default:
		return false, st.DownFor
	}
}
