package follow

import (
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/durable/role"
)

// Status is the state of a node's replication.
type Status struct {
	Replica    bool
	Host       string // of the primary
	Port       int
	Link       string // as ROLE shows it: connect, connecting, handshake, sync, connected
	LinkUp     bool
	Sync       bool // a full sync is in progress
	Offset     int64
	SinceIO    time.Duration // since the primary last sent something; negative: never
	DownFor    time.Duration // since the link went down; 0 while it is up
	NeverUp    bool          // the link has not been up since Follow; in a cluster, since the node joined its shard
	SyncRead   int64         // bytes of the snapshot received
	SyncTotal  int64         // its size, 0 if unknown
	LoadedKeys int
}

// Status returns the present state.
func (r *Replica) Status() Status {
	st, f := r.role.State(), r.follower.Load()
	s := Status{Offset: r.log.Offset(), SinceIO: -1}
	if !st.Replica() {
		return s
	}
	now, phase := r.clock.Now(), st.Phase
	if r.CatchingUp() {
		phase = role.Loaded
	}
	s.Replica, s.Host, s.Port, s.Link = true, st.Primary.Host, st.Primary.Port, phase.LinkText()
	s.LinkUp, s.Sync = phase == role.Streaming, phase.InFullSync()
	if at := f.lastIO.Time(); !at.IsZero() && (s.LinkUp || s.Sync) {
		s.SinceIO = now.Sub(at)
	}
	if !s.LinkUp {
		at := f.downSince.Time()
		s.NeverUp = at.IsZero()
		if s.NeverUp {
			at = f.born
		}
		s.DownFor = now.Sub(at)
	}
	s.SyncRead, s.SyncTotal, s.LoadedKeys = f.syncRead.Load(), f.syncTotal.Load(), int(f.loadedKeys.Load())
	return s
}

// CollectLink adds the state of a replica's link to INFO. st is the result of Status.
func (r *Replica) CollectLink(s *stats.Set, st Status, now time.Time) {
	f := r.follower.Load()
	settings := r.node.Settings()
	s.Text("master_host", st.Host)
	s.Text("master_port", strconv.Itoa(st.Port))
	s.Gauge("master_link_status", stats.State(st.LinkUp, "up", "down"), "Whether the link to the primary is up.")
	io := int64(-1)
	if st.SinceIO >= 0 && st.LinkUp {
		io = int64(st.SinceIO / time.Second)
	}
	s.Gauge("master_last_io_seconds_ago", stats.Seconds(io), "Seconds since the replica last received anything from its primary.")
	s.Gauge("master_sync_in_progress", stats.Flag(st.Sync), "1 during a full sync with the primary.")
	s.Gauge("slave_read_repl_offset", stats.Int(max(st.Offset, f.readTo.Load())), "Offset that this replica has received.")
	s.Gauge("slave_repl_offset", stats.Int(st.Offset), "Offset that this replica has applied.")
	if settings.RDBChannel || settings.DualChannel {
		ahead := r.Ahead()
		buffer := r.e.Env.Say("replica_full_sync_buffer", "replicas_repl_buffer")
		s.Gauge(buffer+"_size", stats.Bytes(ahead.InMemory), "Part of the stream that waits for the snapshot to be loaded.")
		s.Gauge(buffer+"_peak", stats.Bytes(ahead.PeakInMemory), "Largest size of that buffer.")
	}
	if st.Sync {
		left, perc := int64(0), 0.0
		if st.SyncTotal > 0 {
			left, perc = st.SyncTotal-st.SyncRead, float64(st.SyncRead)/float64(st.SyncTotal)*100
		}
		s.Gauge("master_sync_total_bytes", stats.Bytes(st.SyncTotal), "Size of the snapshot, if it is known.")
		s.Gauge("master_sync_read_bytes", stats.Bytes(st.SyncRead), "Bytes of the snapshot received.")
		s.Gauge("master_sync_left_bytes", stats.Bytes(left), "Bytes of the snapshot still to come.")
		s.Gauge("master_sync_perc", stats.Float(perc, 2), "Progress of the transfer, in percent.")
		s.Gauge("master_sync_last_io_seconds_ago", stats.Seconds(now.Sub(f.syncIO.Time())/time.Second), "Time since the replica last received a part of the snapshot.")
	}
	if !st.LinkUp {
		down := int64(-1)
		if !st.NeverUp {
			down = int64(st.DownFor / time.Second)
		}
		s.Gauge("master_link_down_since_seconds", stats.Seconds(down), "Time since the link to the primary went down, or -1 if it was never up.")
		if at := f.streamIO.Time(); !at.IsZero() {
			s.Gauge("master_silent_seconds", stats.Seconds(now.Sub(at)/time.Second), "While the link to the primary is down, the time since the stream last brought data.")
		}
	}
	f.collectFailure(s)
	if failed := f.lastFailure.Load(); failed != nil {
		s.Text("master_last_failed_command", failed.name)
		if wait := failed.retryAt.Sub(now); wait > 0 && !st.LinkUp {
			s.Gauge("master_sync_retry_in_seconds", stats.Seconds(wait/time.Second), "Time until the replica asks for a full sync, after it could not apply a write.")
		}
	}
	s.Gauge("slave_priority", stats.Int(r.priority(&settings, f)), "Priority for promotion by Sentinel, which prefers lower values; 0 means never.")
	s.Gauge("slave_read_only", stats.Flag(settings.ReadOnly), "The directive replica-read-only.")
	s.Gauge("replica_announced", stats.Flag(settings.Announced), "The directive replica-announced.")
}

// Ahead is how many bytes of the stream a replica keeps until its snapshot is loaded.
type Ahead struct{ InMemory, PeakInMemory, OnDisk int64 }

// Ahead returns the present sizes.
func (r *Replica) Ahead() Ahead {
	return Ahead{r.ahead.now.Load(), r.ahead.peak.Load(), r.ahead.onDisk.Load()}
}
