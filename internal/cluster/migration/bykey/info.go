package bykey

import "github.com/skeindb/skein/internal/base/stats"

// Collect implements stats.Source.
func (m *Migrator) Collect(s *stats.Set) {
	if s.Begin(stats.Stats) {
		s.Gauge("migrate_cached_sockets", stats.Int(m.Kept()), "Connections that MIGRATE keeps.")
	}
}
