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

// addDatabases gives the target of a transfer as many databases as its source has, which may have added some
// for the proxy port. If that fails and matters, MIGRATE reports it.
func (t *tool) addDatabases(m transfer) {
	count := func(addr string) int {
		v, _ := t.do(addr, "CONFIG", "GET", "cluster-databases")
		n, _ := strconv.Atoi(v.Field("cluster-databases").Text())
		return n
	}
	info, _ := t.do(m.from.Addr, "INFO", "keyspace")
	want := count(m.from.Addr)
	for db := range client.Keyspace(client.Fields(info.Text()), "keys") {
		want = max(want, db+1)
	}
	if want > 1 && want > count(m.to.Addr) {
		t.do(m.to.Addr, "CONFIG", "SET", "cluster-databases", strconv.Itoa(want))
	}
}
