package clusteradmin

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
)

// eachDatabase calls f for each database in which a node has keys, with that database selected on
// the node's connection. The commands that count and list a slot's keys see only that database.
func (t *tool) eachDatabase(addr string, f func(db string) error) error {
	info, err := t.do(addr, "INFO", "keyspace")
	if err != nil {
		return err
	}
	counts := client.Keyspace(client.Fields(info.Text()), "keys")
	delete(counts, 0)
	if err := f("0"); err != nil || len(counts) == 0 {
		return err
	}
	for _, number := range slices.Sorted(maps.Keys(counts)) {
		db := strconv.Itoa(number)
		if _, err = t.do(addr, "SELECT", db); err == nil {
			err = f(db)
		}
		if err != nil {
			break
		}
	}
	_, back := t.do(addr, "SELECT", "0")
	return cmp.Or(err, back)
}
