package memlimit

import "github.com/skeindb/skein/internal/base/stats"

// Collect implements stats.Source.
func (l *Limiter) Collect(s *stats.Set) {
	if s.Begin(stats.Memory) {
		limit, room := l.Cgroup()
		s.Gauge("mem_container_limit", stats.Bytes(limit), "Memory limit of the process's control group, 0: none.")
		s.Gauge("mem_container_room", stats.Bytes(room), "The part of that limit that data may take.")
	}
}
