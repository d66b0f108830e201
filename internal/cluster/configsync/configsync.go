// Package configsync keeps ACL users, function libraries and chosen settings the same on all Skein
// nodes of a cluster. Package configmerge has the protocol, and treats what it shares as text. This
// package gives it the node's peers and file (configsync.go), and reads and applies each kind of
// entry (parts.go).
package configsync

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/configmerge"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
	"github.com/skeindb/skein/internal/durable/ack"
)

// Options are the parts of the node that New connects.
type Options struct {
	Config    *config.Config
	Log       *slog.Logger
	Clock     *clock.Clock
	Engine    *engine.Engine
	Bus       *bus.Bus
	Peers     *peers.Peers
	ACL       *acl.ACL
	Functions *function.Libraries
	Ack       *ack.Policy
	// SimulatedFS has the files of a node on a simulated machine. It is nil on a real one.
	SimulatedFS disk.FS
	// Configured is called after a setting from another node has been applied.
	Configured func()
}

// node is the local side of a Keeper.
type node struct {
	Options
	keeper *configmerge.Keeper
}

// New returns the node's Keeper, and registers it for changes of users, functions and settings. The
// caller starts and runs it. ctx ends when the node stops.
func New(ctx context.Context, o Options) *configmerge.Keeper {
	s := &node{Options: o}
	c := s.Config
	path := c.Path(c.ClusterConfigFile.Get()) + ".shared"
	users, functions, settings := s.sharedUsers(), s.sharedFunctions(), s.sharedSettings()
	s.keeper = configmerge.New(configmerge.Options{
		On: c.ClusterACLSync.Get,
		Me: func() configmerge.Me {
			v := s.Bus.View()
			me := v.Myself()
			return configmerge.Me{ID: me.ID.String(), Cluster: v.ClusterID, Member: !v.Mine.Empty() || me.Flags.Has(model.FlagReplica)}
		},
		Peers: s.skeinNodes,
		Load: func() (string, error) {
			read := os.ReadFile
			if s.SimulatedFS != nil {
				read = func(path string) ([]byte, error) { return disk.ReadFile(s.SimulatedFS, path) }
			}
			text, err := read(path)
			if os.IsNotExist(err) {
				return "", nil
			}
			return string(text), err
		},
		Save: func(text string) error {
			if s.SimulatedFS != nil {
				return disk.AtomicWrite(s.SimulatedFS, path, []byte(text), true)
			}
			return config.ReplaceSecret(path, []byte(text))
		},
		Log:   s.Log,
		Clock: s.Clock,
		Parts: []*configmerge.Part{users, functions, settings},
	})
	s.Ack.AwaitShared = func() { s.awaitShared(ctx) }
	s.ACL.Changed = func(name, rules string, gone bool) {
		s.keeper.Changed(users, name, configmerge.Entry{Text: rules, Gone: gone})
	}
	s.Functions.Sharing = &function.Sharing{
		Changed: func(name string, source []byte) {
			s.keeper.Changed(functions, name, configmerge.Entry{Text: string(source), Gone: source == nil})
		},
		Repeated:   s.keeper.MarkUnflushed,
		Replicated: func(name string, source []byte) { s.keeper.Adopt(functions, name, string(source)) },
		Pending:    s.keeper.Pending,
	}
	c.OnChanges(func(changes []config.Change) error {
		for _, ch := range changes {
			s.keeper.Changed(settings, ch.Name, configmerge.Entry{})
		}
		return nil
	})
	return s.keeper
}

// awaitShared is ack.Policy.AwaitShared. A change of a function library is safe only when the
// members of the in-sync set also know that it is the newest.
func (s *node) awaitShared(ctx context.Context) {
	if s.keeper.Unflushed() {
		members := s.Bus.View().Safe.Must
		s.keeper.Flush(ctx, func(id string) bool {
			return slices.ContainsFunc(members, func(m model.Member) bool { return m.ID.String() == id })
		})
	}
}

// skeinNodes returns the other Skein nodes that can be reached.
func (s *node) skeinNodes() (all []configmerge.Peer) {
	v := s.Bus.View()
	for i, n := range v.Nodes {
		const away = model.FlagFail | model.FlagPFail | model.FlagHandshake | model.FlagNoAddr
		if i == v.Me || !n.Skein || n.Flags&away != 0 {
			continue
		}
		id := n.ID
		all = append(all, configmerge.Peer{ID: id.String(), Ask: func(ctx context.Context, args ...string) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			reply, err := s.Peers.Ask(ctx, id, peers.Replication, args...)
			return reply.Text(), err
		}})
	}
	return all
}
