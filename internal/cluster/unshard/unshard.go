// Package unshard keeps a cluster's rules for unsharded databases, each of which has all its keys in one slot.
//
// Two things must agree. The pin (store/pin.go) says where a node's keys are, and travels with them in
// snapshots and in the change log. The rule says where they belong. Rules are in the catalog of definitions,
// and each node confirms on the bus that it follows them. A primary changes the pin
// of an empty database to follow its rule, and replicas follow their primary. While pin and rule differ,
// clients cannot use the database. The exception is a cluster of one shard (gather.go). Nothing here deletes a key.
//
// A node also takes rules from those confirmations. Release 0.4.0 sends them in no other way, and later nodes need
// it too: unsharded databases work in clusters whose nodes cannot log in to each other, where the catalog cannot spread.
//
// A rule changes in two steps (commands.go): every node first holds the database, which proves that it is
// empty and keeps it so, and then takes the new rule.
//
// Read unshard.go, rules.go, commands.go, gather.go, moves.go. Any goroutine that holds no slot lock may call a Keeper.
package unshard

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/definitions/legacy"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Options are what a Keeper needs from its node.
type Options struct {
	Engine  *engine.Engine
	Clock   *clock.Clock
	Log     *slog.Logger
	Catalog *definitions.Catalog

	View     func() *model.View
	Moving   func() bool // whether this node takes part in an atomic slot migration
	Announce func()      // Announcement has changed
}

// Keeper is a node's part in keeping the rules.
type Keeper struct {
	o            Options
	announcement atomic.Pointer[string]
	busy         atomic.Bool // a database is held, or does not follow its rule

	mu       sync.Mutex // taken before the global lock
	rules    rules
	held     map[int]time.Time // until when
	prepared map[int]time.Time // likewise
}

// New reads the stored rules, which apply from then on.
func New(o Options) *Keeper {
	k := &Keeper{o: o, held: map[int]time.Time{}, prepared: map[int]time.Time{}}
	k.read()
	k.demand()
	return k
}

// Announcement returns model.Settings.DatabaseRules. k may be nil. It takes no lock.
func (k *Keeper) Announcement() string {
	if k == nil || k.announcement.Load() == nil {
		return ""
	}
	return *k.announcement.Load()
}

// Tick follows the other nodes' rules. It may wait for the disk and for the global lock.
func (k *Keeper) Tick() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.learn(k.o.View())
	k.apply()
}

// Run calls Tick until ctx ends. Start it when the node's data is loaded.
func (k *Keeper) Run(ctx context.Context) {
	tick := k.o.Clock.NewAlignedTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		k.Tick()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// learn updates the rules.
func (k *Keeper) learn(v *model.View) {
	if left := len(v.Nodes) == 1 && v.Mine.Empty() || k.rules.cluster != 0 && k.rules.cluster != v.ClusterID; left && len(k.rules.byDB) > 0 {
		k.o.Catalog.Forget(command.DatabaseKind)
	}
	k.rules.cluster = v.ClusterID
	for _, n := range v.Nodes {
		if n.DatabaseRules == "" || n.DatabaseRules == k.Announcement() {
			continue
		}
		if cluster, theirs, err := legacy.ParseRules(n.DatabaseRules); err == nil && cluster == v.ClusterID && len(k.rules.table.Lacks(theirs)) > 0 {
			k.o.Catalog.Merge(theirs)
		}
	}
	k.read()
	for db, slot := range k.o.Engine.Store.Pins() {
		switch _, known := k.rules.byDB[db]; {
		case known || k.o.Engine.View().Replica:
		case !v.Mine.Empty(): // the data files were put into a new cluster
			k.take(db, rule{adoptedVersion, int(slot)})
		case k.o.Engine.Store.DB(db).Empty():
			k.o.Engine.Pin(db, store.NoPin, false)
		}
	}
}

// adoptedVersion is that of a rule that was taken from the data. An operator's rules have higher ones.
const adoptedVersion = 1

// apply makes the data follow the rules where it can, and announces the result.
func (k *Keeper) apply() {
	e, v := k.o.Engine, k.o.View()
	if k.demand(); len(k.rules.byDB) == 0 && k.Announcement() == "" {
		return
	}
	text := legacy.RulesText(k.rules.cluster, k.rules.table)
	// A primary that may have been replaced must not add to its log.
	mayWrite := !e.View().Replica && (v.Mine.Empty() || v.State == model.StateOK && (!v.Safe.On || v.Safe.Leads))
	for db, r := range k.rules.byDB {
		if mayWrite && db < e.Store.DBs() && e.Store.DB(db).Pin() != r.pin && (e.Store.DB(db).Empty() || k.gathering(db, r.pin)) && !k.o.Moving() {
			e.Pin(db, r.pin, k.gathering(db, r.pin))
		}
	}
	if k.demand() && k.o.Catalog.Saved() {
		text += appliedLine
	}
	if text != k.Announcement() {
		k.announcement.Store(&text)
		k.o.Announce()
	}
}

// demand closes the databases that are held or do not follow their rule, and reports whether all follow theirs.
func (k *Keeper) demand() (applied bool) {
	st := k.o.Engine.Store
	k.endPrepared()
	maps.DeleteFunc(k.held, func(db int, until time.Time) bool {
		over := k.o.Clock.Now().After(until)
		if _, ruled := k.rules.byDB[db]; over && !ruled {
			st.DB(db).SetDemand(nil)
		}
		return over
	})
	for db := range k.held {
		st.DB(db).SetDemand(&store.Demand{Pin: store.NoPin - 1, Refusal: fmt.Sprintf("TRYAGAIN Database %d is being changed by skein cluster unshard", db)})
	}
	applied = true
	for db, r := range k.rules.byDB {
		if !st.Reach(db) {
			applied = applied && r.pin == store.NoPin
			continue
		}
		if applied = applied && st.DB(db).Pin() == r.pin; k.held[db].IsZero() && k.gathering(db, r.pin) {
			st.DB(db).SetDemand(nil)
		} else if k.held[db].IsZero() {
			st.DB(db).SetDemand(&store.Demand{Pin: r.pin,
				Refusal: fmt.Sprintf("CLUSTERDOWN Database %d of this node does not follow the cluster's rule for unsharded databases yet. If this lasts, run skein status", db)})
		}
	}
	k.busy.Store(!applied || len(k.held)+len(k.prepared) > 0)
	return applied
}

// Collect adds the pins to INFO.
func (k *Keeper) Collect(s *stats.Set) {
	if pins := k.o.Engine.Store.Pins(); len(pins) > 0 && s.Begin(stats.Cluster) {
		s.Text(hashslot.PinsField, pins.String())
	}
}
