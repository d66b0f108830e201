package unshard

import (
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/definitions/legacy"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// rule says where the keys of a database belong. One that was undone stays, with store.NoPin.
type rule struct {
	version int64
	pin     int
}

// replaces orders any two rules as the catalog does.
func (r rule) replaces(old rule) bool {
	return r.version > old.version || r.version == old.version && r.pin > old.pin
}

func (r rule) valid() bool { return r.version > 0 && r.pin >= store.NoPin && r.pin < store.Slots }

// rules are those of the catalog, as the Keeper has last read them.
type rules struct {
	cluster uint64
	table   definitions.Table
	byDB    map[int]rule
}

// appliedLine ends an announcement on the bus if the sender's data follows the rules in it.
const appliedLine = "applied\n"

// Kind returns the kind of definitions that rules are. The Keeper reads them itself, since a rule may have to wait.
func Kind() *definitions.Kind { return &definitions.Kind{Name: command.DatabaseKind} }

// take enters a rule into the catalog. The error says that it could not be saved.
func (k *Keeper) take(db int, r rule) error {
	defer k.read()
	return k.o.Catalog.Merge(legacy.Rule(db, r.version, r.pin))
}

// read takes the rules from the catalog.
func (k *Keeper) read() {
	old := k.rules.byDB
	k.rules.table, k.rules.byDB = k.o.Catalog.Table(command.DatabaseKind), map[int]rule{}
	legacy.EachRule(k.rules.table, func(db int, version int64, pin int) {
		if k.rules.byDB[db] = (rule{version, pin}); old != nil && k.rules.byDB[db] != old[db] {
			delete(k.held, db)
			k.o.Log.Info("The rule of a database has changed", "db", db, "unsharded", pin != store.NoPin, "slot", pin)
		}
		delete(old, db)
	})
	for db := range old {
		if db < k.o.Engine.Store.DBs() {
			k.o.Engine.Store.DB(db).SetDemand(nil)
		}
	}
}
