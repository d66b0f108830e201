package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/shared"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
)

// newKeeper makes the node's part in sharing users, functions and settings.
func (s *Server) newKeeper() {
	c := s.Config
	path := c.Path(c.ClusterConfigFile.Get()) + ".shared"
	users, functions, settings := s.sharedUsers(), s.sharedFunctions(), s.sharedSettings()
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
			if s.env.simulated() {
				read = func(path string) ([]byte, error) { return disk.ReadFile(s.env.FS, path) }
			}
			text, err := read(path)
			if os.IsNotExist(err) {
				return "", nil
			}
			return string(text), err
		},
		Save: func(text string) error {
			if s.env.simulated() {
				return disk.AtomicWrite(s.env.FS, path, []byte(text), true)
			}
			return config.ReplaceSecret(path, []byte(text))
		},
		Log:   s.Log,
		Clock: s.env.Clock,
		Parts: []*shared.Part{users, functions, settings},
	})
	s.ack.AwaitShared = s.awaitShared
	s.acl.Changed = func(name, rules string, gone bool) {
		s.keeper.Changed(users, name, shared.Entry{Text: rules, Gone: gone})
	}
	s.functions.Sharing = &function.Sharing{
		Changed: func(name string, source []byte) {
			s.keeper.Changed(functions, name, shared.Entry{Text: string(source), Gone: source == nil})
		},
		Replicated: func(name string, source []byte) { s.keeper.Adopt(functions, name, string(source)) },
		Pending:    s.keeper.Pending,
	}
	c.OnChanges(func(changes []config.Change) error {
		for _, ch := range changes {
			s.keeper.Changed(settings, ch.Name, shared.Entry{})
		}
		return nil
	})
}

// awaitShared is ack.Policy.AwaitShared. A change of a function library is safe only when the
// members of the in-sync set also know that it is the newest.
func (s *Server) awaitShared() {
	if s.keeper.Unflushed() {
		members := s.bus.View().Safe.Must
		s.keeper.Flush(s.ctx, func(id string) bool {
			return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID.String() == id })
		})
	}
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
	var configured map[string]string // the users at the start
	return &shared.Part{Name: "user",
		Now:   func() (map[string]string, bool) { return s.acl.Lines(), true },
		Begin: func(users map[string]string) { configured = users },
		Take: func(name string, e shared.Entry) (string, error) {
			now, err := s.acl.SetLine(s.engine, name, e.Text, e.Gone, s.keeper.Pending)
			if errors.Is(err, acl.ErrLater) {
				return "", shared.ErrLater
			}
			if own := acl.Passwords(configured[name]); err == nil && len(own) > 0 && !slices.Equal(own, acl.Passwords(now)) {
				delete(configured, name)
				s.Log.Warn("The cluster's shared users (cluster-acl-sync) override the password in this node's configuration. "+
					"Update the configuration, or change the password everywhere with ACL SETUSER", "user", name, "deleted", e.Gone, "node", e.Node)
			}
			return now, err
		},
	}
}

// sharedFunctions returns the function libraries, which primaries share; replicas get them
// from their primary.
func (s *Server) sharedFunctions() *shared.Part {
	ready := func() bool { return !s.engine.View().Replica && !s.engine.Gate(engine.GateLoading) }
	return &shared.Part{Name: "function", Awaited: true,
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
			var conflict *function.ConflictError
			if errors.Is(err, function.ErrLater) {
				err = shared.ErrLater
			} else if errors.As(err, &conflict) {
				err = &shared.ConflictError{Name: conflict.Library, Err: fmt.Errorf("%w in library %s", err, conflict.Library)}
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
	var passwords map[string]string // in the configuration at the start
	return &shared.Part{Name: "setting", Chosen: true,
		Begin: func(map[string]string) {
			passwords = map[string]string{}
			for _, p := range c.Get("requirepass", "masterauth", "primaryauth") {
				passwords[p.Name] = p.Value
			}
		},
		Now: func() (map[string]string, bool) { return now(), true },
		Take: func(name string, e shared.Entry) (string, error) {
			err := c.Set([]string{name, e.Text}, true)
			s.enforceLimits()
			if own := passwords[name]; err == nil && own != "" && own != e.Text {
				delete(passwords, name)
				s.Log.Warn("The cluster's shared settings (cluster-sync-settings) override a password in this node's configuration. "+
					"Update the configuration, or change the password everywhere with CONFIG SET", "directive", name, "node", e.Node)
			}
			return now()[name], err
		},
	}
}
