// Package kinds has a file for each kind of definitions. It reads and changes them in the package that owns them.
package kinds

import (
	"context"
	"log/slog"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/unshard"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
	"github.com/skeindb/skein/internal/search/ft"
)

// Node has the parts of a node that the kinds need.
type Node struct {
	Context    context.Context
	Catalog    *definitions.Catalog
	Config     *config.Config
	Log        *slog.Logger
	Engine     *engine.Engine
	ACL        *acl.ACL
	Functions  *function.Libraries
	Search     *ft.Search
	View       func() *model.View
	Configured func() // is called after a setting has been applied
}

// Register adds all kinds to the node's catalog. Users follow settings, because requirepass changes the default user.
func Register(n Node) {
	n.Catalog.Register(settings(n), users(n), functions(n), indexes(n), droppedIndexes(n), unshard.Kind())
}

// warnOfPassword logs that the catalog has replaced a password that the node has started with.
func (n Node) warnOfPassword(kind, name string) {
	n.Log.Warn("The cluster's definitions override the password in this node's configuration. "+
		"Update the configuration, or change the password on all nodes", kind, name)
}

// These two are twins: names for one password.
const (
	requirePass = "requirepass"
	defaultUser = "default"
)

// fingerprint returns an element of definitions.Lines.
func fingerprint(of string, words ...string) string {
	return definitions.Sum(of + " " + config.JoinArgs(words...))[:16]
}

// fingerprint060 returns a part of definitions.Configured.Lines060.
func fingerprint060(text string) string { return definitions.Sum(text)[:16] }
