package server

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/data/store"
)

// prepareIdleCompression sets up the parts of compress-idle-after that never change. The node has no data yet.
func (s *Server) prepareIdleCompression() {
	s.repacker.IsCache, s.repacker.Clock = s.isCache, s.env.Clock
	if s.Config.DebugCompressAll.Get() {
		s.store.CompressAll()
		command.CompressAll(s.engine.Table)
	}
}

// isCache reports whether the eviction policies cover most keys.
func (s *Server) isCache() bool {
	set, counts := s.evict.Settings(), make([]store.Count, s.store.DBs())
	s.store.Counts(counts, 0, false)

	all, evictable := 0, 0
	for db, n := range counts {
		policy, ok := set.Own[db]
		if !ok {
			policy = evict.Policy{Order: set.Order, Volatile: set.Volatile}
		}
		all += n.Keys
		switch {
		case policy.Order == evict.Nothing:
		case policy.Volatile:
			evictable += n.Volatile
		default:
			evictable += n.Keys
		}
	}
	return 2*evictable > all
}
