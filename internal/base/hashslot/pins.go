package hashslot

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Pins has, for each unsharded database, the slot that holds all its keys.
type Pins map[int]uint16

// Slot returns the slot of a key in a database.
func (p Pins) Slot(db int, key []byte) uint16 {
	if slot, ok := p[db]; ok {
		return slot
	}
	return Slot(key)
}

// DBs returns the databases in ascending order.
func (p Pins) DBs() []int { return slices.Sorted(maps.Keys(p)) }

// String returns the form that INFO has: db1=0,db2=5461.
func (p Pins) String() string {
	var parts []string
	for _, db := range p.DBs() {
		parts = append(parts, fmt.Sprintf("db%d=%d", db, p[db]))
	}
	return strings.Join(parts, ",")
}

// PinsField is the field of INFO cluster that has a node's Pins, if there are any.
const PinsField = "unsharded_databases"

// PinsOf returns the Pins in the fields of a server's INFO.
func PinsOf(info map[string]string) Pins {
	p := Pins{}
	for part := range strings.SplitSeq(info[PinsField], ",") {
		var db int
		var slot uint16
		if _, err := fmt.Sscanf(part, "db%d=%d", &db, &slot); err == nil && slot < Count {
			p[db] = slot
		}
	}
	return p
}
