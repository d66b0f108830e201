package health

import (
	"fmt"
	"iter"
	"maps"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
)

// Database is an unsharded database.
type Database struct {
	Number int    `json:"number"`
	Slot   int    `json:"slot"`
	Node   string `json:"node"` // the address of the slot's owner
	Keys   int64  `json:"keys"`
}

// KeysIn returns the number of the node's keys in a database.
func (n *Node) KeysIn(db int) int64 { return client.Keyspace(n.info, "keys")[db] }

// Databases returns the node's databases that have keys.
func (n *Node) Databases() iter.Seq[int] { return maps.Keys(client.Keyspace(n.info, "keys")) }

// Pins returns the node's unsharded databases.
func (n *Node) Pins() hashslot.Pins { return hashslot.PinsOf(n.info) }

// Pins returns the unsharded databases of the primaries that have slots.
func (p *Picture) Pins() hashslot.Pins {
	pins := hashslot.Pins{}
	for _, s := range p.Shards {
		if s.Count > 0 {
			maps.Copy(pins, p.Nodes[s.Primary].Pins())
		}
	}
	return pins
}

// CrossSlotCommands returns, for each sharded database, how many commands have worked only because the
// cluster has one shard. A replica counts too, since it may have been the primary.
func (p *Picture) CrossSlotCommands() map[int]int64 {
	counts, pins := map[int]int64{}, p.Pins()
	for _, n := range p.Nodes {
		for name, value := range n.info {
			suffix, ok := strings.CutPrefix(name, "cross_slot_commands_db")
			db := int(number(suffix))
			if _, pinned := pins[db]; ok && !pinned {
				counts[db] += number(client.Pairs(value)["count"])
			}
		}
	}
	return counts
}

// Owner returns the primary that has a slot, or nil.
func (p *Picture) Owner(slot int) *Node {
	for _, s := range p.Shards {
		for _, r := range s.Slots {
			if r[0] <= slot && slot <= r[1] {
				return p.Nodes[s.Primary]
			}
		}
	}
	return nil
}

func (p *Picture) databases() (all []Database) {
	pins := p.Pins()
	for _, db := range pins.DBs() {
		if n := p.Owner(int(pins[db])); n != nil {
			all = append(all, Database{db, int(pins[db]), n.Addr, n.KeysIn(db)})
		}
	}
	return all
}

// databases finds the primaries that do not place the keys of a database as others do.
func (e *examination) databases() {
	e.evictableDatabases()
	pins := e.p.Pins()
	for _, s := range e.p.Shards {
		n := e.p.Nodes[s.Primary]
		for _, db := range pins.DBs() {
			if slot, ok := n.Pins()[db]; n.Up && !n.Loading && s.Count > 0 && (!ok || slot != pins[db]) {
				e.add(degraded, n, fmt.Sprintf("%s does not keep database %d in slot %d, as other primaries do", n.Addr, db, pins[db]),
					"Upgrade that node if it is not a current Skein. If it has keys in that database, take a backup, "+
						"run FLUSHDB in that database on that node, and restore the keys with "+client.Suggest("skein restore", e.flags, "--merge")+".", "")
			}
		}
	}
}
