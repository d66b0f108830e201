// Package legacy speaks to the nodes of releases 0.2.0 to 0.4.0, which have no catalog, and keeps their files up to
// date for a downgrade. They exchange users, functions and settings by ACL SYNC (shared.go), search indexes by FT._DUMP and
// FT._MERGE (indexes.go), and the rules of databases on the bus (databases.go).
package legacy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
)

// Node is this node as older releases see it.
type Node struct {
	Catalog   *definitions.Catalog // nil outside a cluster
	Config    *config.Config
	Log       *slog.Logger
	Peers     *peers.Peers
	Files     definitions.Files
	RuleFiles definitions.Files // they hold no secrets
	View      func() *model.View
}

const sharedSuffix, databasesSuffix = ".shared", ".databases"

// Load returns the entries in the files of older releases.
func (o *Node) Load() (definitions.Table, error) {
	var shared, rules definitions.Table
	text, err := o.Files.Read(sharedSuffix)
	if err == nil && !definitions.HasChecksums(o.Files) { // otherwise it is only a copy, in which damage would go unnoticed
		_, shared, err = o.parseShared(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Log.Warn("Cannot read the file of shared users and functions", "err", err)
	}
	text, err = o.RuleFiles.Read(databasesSuffix)
	if err == nil {
		rules, err = parseRulesFile(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // without its rules, a node would put keys into the wrong slots
		return nil, fmt.Errorf("%s%s: %w. Copy that file from another node of the cluster", o.Config.ClusterConfigFile.Get(), databasesSuffix, err)
	}
	return shared.Merge(rules), nil
}

// Save is definitions.Options.Saved.
func (o *Node) Save(t definitions.Table) error {
	write := func(files definitions.Files, suffix, text string, needed bool) error {
		if old, err := files.Read(suffix); old == text || err != nil && !needed {
			return nil
		}
		return files.Write(suffix, text)
	}
	return errors.Join(write(o.Files, sharedSuffix, o.sharedText(t), o.Config.ClusterACLSync.Get()),
		write(o.RuleFiles, databasesSuffix, withChecksum(RulesText(o.View().ClusterID, t)), len(t[command.DatabaseKind]) > 0))
}

// Exchange is definitions.Options.Exchange for a node without a catalog. Kinds that it cannot exchange count as equal.
func (o *Node) Exchange(ctx context.Context, n *model.NodeView, q definitions.Message) (a definitions.Message, err error) {
	a.Standing = definitions.Member
	if _, asked := q.Sums[command.IndexKind]; asked {
		if a, err = o.exchangeIndexes(ctx, n, q.Entries[command.IndexKind]); len(q.Sums) == 1 {
			return a, err
		}
	}
	if n.Skein && o.Config.ClusterACLSync.Get() { // those releases share only in a cluster with an id
		err = errors.Join(err, o.exchangeShared(ctx, n))
	}
	return a, err
}
