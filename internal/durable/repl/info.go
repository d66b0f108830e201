package repl

import (
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/durable/role"
)

// Collect implements stats.Source. It must run after the source of client connections, because
// it adds to two of their totals.
func (r *Repl) Collect(s *stats.Set) {
	if s.Begin(stats.Persistence) {
		if st := r.Replica.Status(); st.Replica && r.Role().Phase != role.StartingReplica {
			s.Gauge("skein_change_offset", stats.Int(st.Offset-r.log.KeepAliveBytes()), "Replication offset of the last change to the data.")
		}
	}
	if s.Begin(stats.Stats) {
		st := &r.Feed.Stats
		received := r.Replica.BytesIn.Load()
		s.Counter("total_net_repl_input_bytes", stats.Bytes(received), "Bytes received from the primary.")
		s.Counter("total_net_repl_output_bytes", stats.Bytes(st.BytesOut.Load()), "Bytes sent to replicas.")
		s.Counter("sync_full", stats.Int(st.Full.Load()), "Full syncs that this node has served to replicas.")
		s.Counter("sync_partial_ok", stats.Int(st.PartialOK.Load()), "Requests for a partial sync that this node has accepted.")
		s.Counter("sync_partial_err", stats.Int(st.PartialErr.Load()), "Requests for a partial sync that this node has refused.")
		s.Contribute("total_net_input_bytes", received)
		s.Contribute("client_output_buffer_limit_disconnections", st.CutOff.Load())
	}
	if s.Begin(stats.Replication) {
		now := r.clock.Now()
		r.collectRole(s, now)
		r.Feed.CollectReplicas(s, now)
		s.Text("master_failover_state", r.Role().Failover.String())
		r.Feed.CollectLag(s, now)
		r.collectHistory(s)
	}
}

// collectRole adds the node's role and, on a replica, the state of its link.
func (r *Repl) collectRole(s *stats.Set, now time.Time) {
	safe := r.held.State()
	recovering := r.log.InRecovery() || (safe.On && safe.Behind) // before the role, which changes when this ends
	st := r.Replica.Status()
	if !st.Replica {
		s.Text("role", "master")
		if recovering {
			s.Text("master_recovering", "yes")
		}
		return
	}
	s.Text("role", "slave")
	r.Replica.CollectLink(s, st, now)
}

// collectHistory adds the throttling of writers, the replication IDs and the backlog.
func (r *Repl) collectHistory(s *stats.Set) {
	s.Gauge("repl_sync_buffer_bytes", stats.Bytes(r.Feed.SnapshotHeld()), "Memory of snapshot data that waits for replicas.")
	s.Gauge("repl_sync_disk_bytes", stats.Bytes(r.Replica.Ahead().OnDisk), "Writes that have arrived during a full sync, and wait on this replica's disk.")
	r.Feed.CollectPace(s)

	h := r.log.History()
	length := int64(0)
	if h.Backlog {
		length = h.Next - h.First
	}
	s.Text("master_replid", h.ID)
	s.Text("master_replid2", h.ID2)
	s.Gauge("master_repl_offset", stats.Int(h.Next-1), "Replication offset.")
	s.Gauge("second_repl_offset", stats.Int(h.Second), "Offset up to which the previous replication ID is valid, or -1 if there is none.")
	s.Gauge("repl_backlog_active", stats.Flag(h.Backlog), "1 if there is a backlog.")
	s.Gauge("repl_backlog_size", stats.Bytes(r.node.Settings().BacklogSize), "Size of the backlog.")
	s.Gauge("repl_backlog_first_byte_offset", stats.Int(h.First), "Oldest offset in the backlog.")
	s.Gauge("repl_backlog_histlen", stats.Bytes(length), "Bytes in the backlog.")
}

// ResetStats zeroes the counters, for CONFIG RESETSTAT.
func (r *Repl) ResetStats() {
	r.Feed.Stats.Reset()
	r.Replica.BytesIn.Store(0)
}
