package configsync

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/cluster/configmerge"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
)

// sharedUsers returns the ACL users.
func (s *node) sharedUsers() *configmerge.Part {
	var configured map[string]string // the users at the start
	return &configmerge.Part{Name: "user",
		Now:   func() (map[string]string, bool) { return s.ACL.Lines(), true },
		Begin: func(users map[string]string) { configured = users },
		Take: func(name string, e configmerge.Entry) (string, error) {
			now, err := s.ACL.SetLine(s.Engine, name, e.Text, e.Gone, s.keeper.Pending)
			if errors.Is(err, acl.ErrLater) {
				return "", configmerge.ErrLater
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
func (s *node) sharedFunctions() *configmerge.Part {
	ready := func() bool { return !s.Engine.View().Replica && !s.Engine.Gate(engine.GateLoading) }
	return &configmerge.Part{Name: "function", Awaited: true,
		Now: func() (map[string]string, bool) {
			before, libs := ready(), map[string]string{}
			for _, l := range s.Functions.All() {
				libs[l.Name] = string(l.Source)
			}
			return libs, before && ready()
		},
		Take: func(name string, e configmerge.Entry) (string, error) {
			source := []byte(e.Text)
			if e.Gone {
				source = nil
			}
			err := s.Functions.Take(s.Engine, name, source)
			var conflict *function.ConflictError
			if errors.Is(err, function.ErrLater) {
				err = configmerge.ErrLater
			} else if errors.As(err, &conflict) {
				err = &configmerge.ConflictError{Name: conflict.Library, Err: fmt.Errorf("%w in library %s", err, conflict.Library)}
			}
			return e.Text, err
		},
	}
}

// sharedSettings returns the settings named in cluster-sync-settings.
func (s *node) sharedSettings() *configmerge.Part {
	c := s.Config
	now := func() map[string]string {
		values := map[string]string{}
		for _, p := range c.Get(strings.Fields(strings.ToLower(c.ClusterSyncSettings.Get()))...) {
			values[p.Name] = p.Value
		}
		return values
	}
	var passwords map[string]string // in the configuration at the start
	return &configmerge.Part{Name: "setting", Chosen: true,
		Begin: func(map[string]string) {
			passwords = map[string]string{}
			for _, p := range c.Get("requirepass", "masterauth", "primaryauth") {
				passwords[p.Name] = p.Value
			}
		},
		Now: func() (map[string]string, bool) { return now(), true },
		Take: func(name string, e configmerge.Entry) (string, error) {
			err := c.Set([]string{name, e.Text}, true)
			s.Configured()
			if own := passwords[name]; err == nil && own != "" && own != e.Text {
				delete(passwords, name)
				s.Log.Warn("The cluster's shared settings (cluster-sync-settings) override a password in this node's configuration. "+
					"Update the configuration, or change the password everywhere with CONFIG SET", "directive", name, "node", e.Node)
			}
			return now()[name], err
		},
	}
}
