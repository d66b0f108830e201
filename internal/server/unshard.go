package server

import (
	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/unshard"
)

// newUnshardKeeper reads the rules for unsharded databases. Their file is beside nodes.conf.
func (s *Server) newUnshardKeeper() (*unshard.Keeper, error) {
	return unshard.New(unshard.Options{Engine: s.engine, Clock: s.env.Clock, Log: s.Log.With(journal.Kind("cluster")), FS: s.files(),
		Path: s.Config.Path(s.Config.ClusterConfigFile.Get()) + ".databases", View: s.bus.View, Announce: s.bus.Reconfigure,
		Moving: func() bool { return s.mover.Busy() != "" }})
}
