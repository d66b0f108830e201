package memlimit

import "github.com/skeindb/skein/internal/base/stats"

// Collect implements stats.Source.
func (l *Limiter) Collect(s *stats.Set) {
	if s.Begin(stats.Memory) {
		limit, room := l.Cgroup()
		s.Gauge("mem_container_limit", stats.Bytes(limit), "Memory limit of the process's control group, or 0 if there is none.")
		s.Gauge("mem_container_room", stats.Bytes(room), "The part of the container's limit that data and buffers may take.")
		s.Gauge("mem_room_withheld", stats.Bytes(l.holes.lasting.Load()+l.container.excess.Load()), "Memory of mem_container_room that data may not use at present, because of fragmentation that cannot be removed, or buffers that have outgrown their share.")
		s.Counter("mem_defrag_wait_time", stats.Millis(l.holes.delayed.Load()/1e6), "Time for which writes have waited for the defragmenter.")
		s.Counter("mem_snapshot_wait_time", stats.Millis(l.snapshotWait.Load()/1e6), "Time for which writes have waited because a snapshot was written too slowly.")
	}
}
