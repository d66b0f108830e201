package byslot

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
)

// Stats are totals since the start.
type Stats struct {
	Succeeded, Failed, Cancelled atomic.Int64
	KeysOut, BytesOut            atomic.Int64 // of the snapshot; of everything sent
	Pulses, ThrottleMicros       atomic.Int64 // how often and how long writers were slowed down
	LastPauseMicros, MaxPause    atomic.Int64 // of hand-overs, as measured by the source
	Inbox, InboxPeak             atomic.Int64 // bytes of effects that the target of a task has not applied yet
}

func (s *Stats) throttle(d time.Duration) {
	s.Pulses.Add(1)
	s.ThrottleMicros.Add(d.Microseconds())
}

func (s *Stats) paused(d time.Duration) {
	n := d.Microseconds()
	s.LastPauseMicros.Store(n)
	raise(&s.MaxPause, n)
}

// raise makes v at least n.
func raise(v *atomic.Int64, n int64) {
	for {
		old := v.Load()
		if n <= old || v.CompareAndSwap(old, n) {
			return
		}
	}
}

func (s *Stats) ended(state State) {
	switch state {
	case Success:
		s.Succeeded.Add(1)
	case Cancelled:
		s.Cancelled.Add(1)
	default:
		s.Failed.Add(1)
	}
}

// Collect implements stats.Source.
func (m *Mover) Collect(s *stats.Set) {
	if !m.o.Engine.Env.Valkey && s.Begin(stats.Memory) {
		var unsent int64
		for _, x := range m.allExports() {
			unsent += x.unsent()
		}
		s.Gauge("mem_cluster_slot_migration_output_buffer", stats.Bytes(unsent), "Bytes that slot migrations have yet to send.")
		s.Gauge("mem_cluster_slot_migration_input_buffer", stats.Bytes(m.stats.Inbox.Load()), "Bytes that a slot import has received and not yet applied.")
		s.Gauge("mem_cluster_slot_migration_input_buffer_peak", stats.Bytes(m.stats.InboxPeak.Load()), "The most bytes that a slot import had received and not yet applied.")
	}
	if !s.Begin(stats.Cluster) {
		return
	}
	m.mu.Lock()
	exports, imports := len(m.exports), len(m.imports)+len(m.tracked)
	var lag int64
	for _, x := range m.exports {
		lag += x.lagging.Load()
	}
	m.mu.Unlock()
	st := &m.stats
	s.Gauge("slot_migration_active_exports", stats.Int(exports), "Running slot migrations of which this node is the source.")
	s.Gauge("slot_migration_active_imports", stats.Int(imports), "Running slot migrations of which this node is the target.")
	s.Counter("slot_migration_succeeded", stats.Int(st.Succeeded.Load()), "Slot migrations that succeeded.")
	s.Counter("slot_migration_failed", stats.Int(st.Failed.Load()), "Slot migrations that failed.")
	s.Counter("slot_migration_cancelled", stats.Int(st.Cancelled.Load()), "Slot migrations that were cancelled.")
	s.Counter("slot_migration_keys_sent", stats.Int(st.KeysOut.Load()), "Keys sent by slot migrations.")
	s.Counter("slot_migration_bytes_sent", stats.Bytes(st.BytesOut.Load()), "Bytes sent by slot migrations.")
	s.Gauge("slot_migration_lag_bytes", stats.Bytes(lag), "Bytes of writes that the targets of slot migrations have not applied yet.")
	s.Counter("slot_migration_throttle_pulses", stats.Int(st.Pulses.Load()), "Times that writers of moving slots were slowed down.")
	s.Counter("slot_migration_throttle_usec", stats.Micros(st.ThrottleMicros.Load()), "Time for which writers of moving slots were slowed down.")
	s.Gauge("slot_migration_last_pause_usec", stats.Micros(st.LastPauseMicros.Load()), "Pause of writes at the last handover of slots.")
	s.Gauge("slot_migration_max_pause_usec", stats.Micros(st.MaxPause.Load()), "Longest pause of writes at a handover of slots.")
}
