package server

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/shared"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
)

// newKeeper makes the node's part in sharing users, functions and settings.
func (s *Server) newKeeper() {
	c := s.Config
	path := c.Path(c.ClusterConfigFile.Get()) + ".shared"
	s.keeper = shared.New(shared.Options{
		On: c.ClusterACLSync.Get,
		Me: func() shared.Me {
			v := s.bus.View()
			me := v.Myself()
			return shared.Me{ID: me.ID.String(), Cluster: v.ClusterID, Member: !v.Mine.Empty() || me.Flags.Has(cluster.FlagReplica)}
		},
		Peers: s.skeinNodes,
		Load: func() (string, error) {
			read := os.ReadFile
			if s.world.simulated() {
				read = func(path string) ([]byte, error) { return disk.ReadFile(s.world.FS, path) }
			}
			text, err := read(path)
			if os.IsNotExist(err) {
				return "", nil
			}
			return string(text), err
		},
		Save: func(text string) error {
			if s.world.simulated() {
				return disk.AtomicWrite(s.world.FS, path, []byte(text), true)
			}
			return config.ReplaceSecret(path, []byte(text))
		},
		Log:   s.Log,
		Clock: s.world.Clock,
		Parts: []*shared.Part{s.sharedUsers(), s.sharedFunctions(), s.sharedSettings()},
	})
	s.acl.Changed, s.functions.Changed = s.keeper.Changed, s.keeper.Changed
	c.OnChanges(func([]config.Change) error {
		s.keeper.Changed()
		return nil
	})
}

// skeinNodes returns the other Skein nodes that can be reached.
func (s *Server) skeinNodes() (peers []shared.Peer) {
	v := s.bus.View()
	for i, n := range v.Nodes {
		const away = cluster.FlagFail | cluster.FlagPFail | cluster.FlagHandshake | cluster.FlagNoAddr
		if i == v.Me || !n.Skein || n.Flags&away != 0 {
			continue
		}
		id := n.ID
		peers = append(peers, shared.Peer{ID: id.String(), Ask: func(ctx context.Context, args ...string) (string, error) {
			return s.bus.Ask(ctx, id, args...)
		}})
	}
	return peers
}

func (s *Server) sharedUsers() *shared.Part {
	return &shared.Part{Name: "user",
		Now: func() (map[string]string, bool) { return s.acl.Lines(), true },
		Take: func(name string, e shared.Entry) (string, error) {
			return s.acl.SetLine(s.engine, name, e.Text, e.Gone)
		},
	}
}

// sharedFunctions returns the function libraries, which primaries share; replicas get them
// from their primary.
func (s *Server) sharedFunctions() *shared.Part {
	ready := func() bool { return !s.engine.View().Replica && !s.engine.Gate(engine.GateLoading) }
	return &shared.Part{Name: "function",
		Now: func() (map[string]string, bool) {
			before, libs := ready(), map[string]string{}
			for _, l := range s.functions.All() {
				libs[l.Name] = string(l.Source)
			}
			return libs, before && ready()
		},
		Take: func(name string, e shared.Entry) (string, error) {
			source := []byte(e.Text)
			if e.Gone {
				source = nil
			}
			err := s.functions.Take(s.engine, name, source)
			if errors.Is(err, function.ErrPaused) {
				err = shared.ErrLater
			}
			return e.Text, err
		},
	}
}

// sharedSettings returns the settings named in cluster-sync-settings.
func (s *Server) sharedSettings() *shared.Part {
	c := s.Config
	now := func() map[string]string {
		values := map[string]string{}
		for _, p := range c.Get(strings.Fields(strings.ToLower(c.ClusterSyncSettings.Get()))...) {
			values[p.Name] = p.Value
		}
		return values
	}
	return &shared.Part{Name: "setting", Chosen: true,
		Now: func() (map[string]string, bool) { return now(), true },
		Take: func(name string, e shared.Entry) (string, error) {
			err := c.Set([]string{name, e.Text}, true)
			return now()[name], err
		},
	}
}
