package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/testkit/testvalues"
	"github.com/skeindb/skein/test/proc"
)

// useDatabase makes the workloads run in database 1.
func useDatabase(d *deployment) {
	for _, n := range d.nodes {
		n.Must("CONFIG", "SET", "cluster-databases", 2)
	}
	d.traffic.greeting.Store(new(append(*d.traffic.greeting.Load(), command{"SELECT", "1"})))
}

func useUnshardedDatabase(d *deployment) {
	if useDatabase(d); clustered(d.layout) {
		unshard(d)
	}
}

func (d *deployment) manage(args ...string) {
	d.t.Helper()
	if out, err := proc.Run(d.t, proc.ToolPatience, "", proc.Binary(d.t), slices.Concat([]string{"cluster", "--yes"}, d.toolFlags, args)...); err != nil {
		d.t.Fatalf("skein cluster %v: %v\n%s", args, err, out)
	}
}

func unshard(d *deployment) {
	home := d.home().Addr()
	d.manage("unshard", "--to", home, home, "1")
	d.unsharded = true
}

// addKeys writes n keys with a TTL, whose names begin with a prefix, in the home shard.
func addKeys(d *deployment, db int, prefix string, n, size int) {
	c := d.home().NewClient(db)
	defer c.Close()
	pipe := c.Pipeline()
	for i := range n {
		if pipe.Do(d.t.Context(), "SET", fmt.Sprint(prefix, i), testvalues.Random(i, size), "EX", 3600); i%100 == 99 || i == n-1 {
			if _, err := pipe.Exec(d.t.Context()); err != nil {
				d.t.Fatal(err)
			}
		}
	}
}

// fillCache overfills database 0. The workloads may neither lose a key nor get an error.
func fillCache(d *deployment) {
	primary := d.home()
	primary.Must("CONFIG", "SET", "database-maxmemory-policy", "1 noeviction")
	addKeys(d, 0, ballastKey, 2000, 8<<10)
	defer limitMemory(primary, "allkeys-random")()
	addKeys(d, 0, ballastKey+"more", 2000, 8<<10)
	d.traffic.waitProgress(5)
	if info := primary.Info("stats"); info["evicted_keys_db0"] == "" || info["evicted_keys_db1"] != "" {
		d.t.Errorf("evicted from the cache: %q, from the queue: %q", info["evicted_keys_db0"], info["evicted_keys_db1"])
	}
}

func unshardInUse(d *deployment) {
	addKeys(d, 1, "ballast", 5000, 10)
	defer d.traffic.rush()()
	unshard(d)
}

// moveLargeDatabase moves a database whose DELs exceed the replicas' output limit several times over.
func moveLargeDatabase(d *deployment) {
	addKeys(d, 1, strings.Repeat("k", 500), 50_000, 10)
	d.settle()
	thereAndBack(func(d *deployment, from, to *proc.Node) {
		from.Must("CONFIG", "SET", "repl-backlog-size", "1mb", "client-output-buffer-limit", "replica 4mb 0 0")
		defer from.Must("CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 0 0")
		syncs := from.InfoInt("stats", "sync_full")
		d.manage("move", from.Addr(), "--database", "1", "--to", to.Addr())
		if d.settle(); from.InfoInt("stats", "sync_full") != syncs {
			d.t.Errorf("a replica of %s has needed a full sync", from)
		}
	})(d)
}
