// Package definitions is the catalog of what all nodes of a cluster must agree on apart from slots: users, functions,
// settings, search indexes and the rules of databases.
//
// Each node has a Table with the last change of each definition. Tables merge in any order with the same result, so
// there is no leader, and a node that is down or cannot apply a change keeps it from no other. Nodes exchange them over their
// client ports, because the bus may trust whoever connects. A node whose catalog is empty sends nothing.
//
// Read table.go, kind.go, catalog.go (the node's table, and the rule for joiners), change.go (changes made here), apply.go
// (changes made elsewhere), configured.go (the catalog beside configuration files), exchange.go, spread.go (when
// nodes exchange), commands.go. Package kinds
// has the kinds, and package legacy the exchanges and files of older releases.
//
// Catalog.mu is held while definitions are applied, so it comes before all other locks, but never while waiting for a node.
package definitions

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Files reads and replaces the files beside nodes.conf, by their suffix.
type Files interface {
	Read(suffix string) (string, error)
	Write(suffix, text string) error
}

// Options are what a Catalog needs from its node.
type Options struct {
	Log      *slog.Logger
	Clock    *clock.Clock
	Files    Files
	View     func() *model.View
	Syncs    func() bool // cluster-acl-sync
	Exchange func(context.Context, *model.NodeView, Message) (Message, error)
	Saved    func(Table) error // is called after the file has been written
}

// Catalog is a node's part. The caller of a method holds no locks, unless its comment allows that.
type Catalog struct {
	o     Options
	kinds []*Kind
	table atomic.Pointer[Table] // without Data; changes under mu
	wake  chan struct{}

	standing atomic.Uint32
	wasAlone atomic.Bool
	unsaved  atomic.Bool
	edits    edits
	contacts contacts

	mu       sync.Mutex
	unshared Table // changes that spread if cluster-acl-sync is switched on
	tried    map[key]attempt
	own      configured
	dirty    bool // the file is out of date
}

type key struct{ kind, name string }

// Standing is a node's relation to its cluster's catalog.
type Standing = uint32

const (
	Outside  Standing = iota // it knows no cluster, and has too few slots to be one
	Joining                  // it has yet to take the cluster's entries of a Data kind
	Starting                 // it is a member, but may have missed changes while it was down
	Member
)

const (
	fileSuffix    = ".definitions"
	formerSuffix  = ".definitions.former"  // what the node has given up
	deletedSuffix = ".definitions.deleted" // followed by a checksum: the text that has lost a conflict
	fileHeader    = "definitions 1\n"
)

// New returns a catalog with the table that the last process saved, merged with inherited.
func New(o Options, inherited Table) *Catalog {
	c := &Catalog{o: o, wake: make(chan struct{}, 1), tried: map[key]attempt{}, kinds: []*Kind{{Name: editedKind, Right: []string{"acl", "sync"}}}}
	c.contacts.byNode = map[model.NodeID]*contact{}
	var stored Table
	text, err := o.Files.Read(fileSuffix)
	if err == nil {
		if stored, err = Parse(strings.TrimPrefix(text, fileHeader)); err != nil {
			err = errors.Join(err, o.Files.Write(formerSuffix, text))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Log.Warn("Cannot read the file of definitions. They will be fetched from the other nodes", "suffix", fileSuffix, "err", err)
	}
	c.own = configured{texts: map[string]map[string]string{}, taken: Entries{}}
	maps.Copy(c.own.taken, stored[takenKind])
	delete(stored, takenKind)
	c.table.Store(&stored)
	c.enter(inherited)
	return c
}

// Register adds kinds, before Start. Entries are applied in the order of their kinds.
func (c *Catalog) Register(kinds ...*Kind) { c.kinds = append(c.kinds, kinds...) }

// Kind returns the kind with a name, or nil.
func (c *Catalog) Kind(name string) *Kind {
	if i := slices.IndexFunc(c.kinds, func(k *Kind) bool { return k.Name == name }); i >= 0 {
		return c.kinds[i]
	}
	return nil
}

// Table returns the entries of all kinds without Data. It takes no lock.
func (c *Catalog) Table() Table { return *c.table.Load() }

// Standing returns the node's standing. It takes no lock.
func (c *Catalog) Standing() Standing {
	if c.wasAlone.Load() {
		return Outside
	}
	return c.standing.Load()
}

// Start applies the stored entries. Call it when the configuration is read, before data is loaded and clients connect.
func (c *Catalog) Start() {
	switch v := c.o.View(); {
	case !knowsOwner(v): // refresh decides
	case v.Mine.Empty() && isPrimary(v.Myself()):
		c.standing.Store(Joining)
	default:
		c.standing.Store(Starting)
	}
	for _, k := range c.kinds {
		if k.Present != nil && !k.Replicated {
			c.own.texts[k.Name], _ = k.Present()
		}
	}
	c.Merge(nil)
}

func isPrimary(n *model.NodeView) bool { return !n.Flags.Has(model.FlagReplica) && !n.Witness }

func knowsOwner(v *model.View) bool {
	return slices.ContainsFunc(v.Nodes, func(n *model.NodeView) bool { return n != v.Myself() && !n.Slots.Empty() })
}

// Observe must see every view. It may be called under any lock.
func (c *Catalog) Observe(v *model.View) {
	if len(v.Nodes) == 1 && v.Mine.Empty() {
		c.wasAlone.Store(true)
	}
	c.Wake()
}

// Wake makes Run look for work. It may be called under any lock.
func (c *Catalog) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// refresh records the changes made here, and applies the rule for joiners: a node takes the catalog of the cluster that it
// joins, and changes nothing in it. What it has under other names stays with it. The caller holds mu.
func (c *Catalog) refresh() {
	if c.record(); c.wasAlone.Swap(false) {
		c.standing.Store(Outside)
	}
	switch v := c.o.View(); {
	case c.standing.Load() != Outside:
	case knowsOwner(v):
		if former := c.Table(); len(former) > 0 {
			c.o.Log.Warn("This node takes the definitions of the cluster that it joins. Its own are set aside beside nodes.conf",
				"suffix", formerSuffix, "err", c.o.Files.Write(formerSuffix, fileHeader+former.String()))
			c.table.Store(&Table{})
			c.dirty = true
		}
		c.unshared = nil
		c.edits.news.Store(nil)
		c.standing.Store(Joining)
	case v.Mine.Len() > model.SlotCount/2:
		c.standing.Store(Member)
	}
}

// update runs change, and then applies and saves the table. The error says that it could not be saved.
func (c *Catalog) update(change func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh()
	change()
	if c.apply(); !c.dirty {
		return nil
	}
	err := c.o.Files.Write(fileSuffix, fileHeader+c.Table().String()+Table{takenKind: c.own.taken}.String())
	if err = errors.Join(err, c.o.Saved(c.Table())); !c.unsaved.Swap(err != nil) && err != nil {
		c.o.Log.Warn("Cannot save the file of definitions", "err", err)
	}
	c.dirty = err != nil
	return err
}

// Merge enters entries that have their versions. The error says that the table could not be saved.
func (c *Catalog) Merge(t Table) error { return c.update(func() { c.enter(t) }) }

// Saved reports whether the last attempt to save the table has succeeded. It takes no lock.
func (c *Catalog) Saved() bool { return !c.unsaved.Load() }

// Forget removes a kind's entries from this node alone.
func (c *Catalog) Forget(kind string) {
	c.update(func() {
		rest := c.Table().Only(func(k string) bool { return k != kind })
		c.table.Store(&rest)
		c.dirty = true
	})
}

// enter merges entries into the table. The caller holds mu.
func (c *Catalog) enter(t Table) {
	if news := c.Table().Lacks(t); len(news) > 0 {
		merged := c.Table().Merge(news)
		c.table.Store(&merged)
		c.dirty = true
	}
}
