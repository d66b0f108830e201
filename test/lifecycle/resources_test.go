package lifecycle

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/skeindb/skein/test/proc"
)

var ballastKey = tagOf(1000) + "ballast" // in the home shard, but in no workload's slot

// ballastBytes is the step in which memory fills.
const ballastBytes = 128 << 10

// limitMemory leaves a node little room, until the returned function is called.
func limitMemory(n *proc.Node, policy string) (lift func()) {
	used := n.InfoInt("memory", "used_memory") - n.InfoInt("memory", "mem_not_counted_for_evict")
	n.Must("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", used+2*ballastBytes)
	return func() { n.Must("CONFIG", "SET", "maxmemory", 0) }
}

// fillMemory lets another application take all memory and give it back.
func fillMemory(d *deployment) {
	primary := d.home()
	defer limitMemory(primary, "noeviction")()
	size := 0
	d.traffic.provoke("OOM", func() {
		size += ballastBytes
		primary.Do("SETRANGE", ballastKey, size, "x") // refused once the memory is full
	})
	primary.Must("DEL", ballastKey)
}

func evict(d *deployment) {
	primary, keys := d.home(), 0
	add := func(n int) {
		pipe := primary.Client().Pipeline()
		for range n {
			keys++
			pipe.Set(d.t.Context(), fmt.Sprint(ballastKey, keys), strings.Repeat("x", ballastBytes/8), time.Hour)
		}
		pipe.Exec(d.t.Context()) // may be refused, as the clients' writes may
	}
	add(100)
	defer limitMemory(primary, "volatile-lru")()
	d.wait("evictions", func() bool {
		add(8)
		return primary.InfoInt("stats", "evicted_keys") >= 100
	})
}

func fillDisk(d *deployment) {
	defer d.traffic.rush()()
	primary := d.home()
	d.traffic.provoke("MISCONF", func() { limitFiles(d.t, primary, 0) })
	limitFiles(d.t, primary, math.MaxUint64)
}

// snapshot saves and rewrites under load, so that the files that are checked begin in the middle of it.
func snapshot(d *deployment) {
	primary := d.home()
	d.retry(primary, "BGSAVE")
	d.retry(primary, "BGREWRITEAOF")
	d.wait("the rewrite", func() bool { return !rewriting(primary) })
	for _, field := range []string{"rdb_last_bgsave_status", "aof_last_bgrewrite_status"} {
		if got := primary.Info("persistence")[field]; got != "ok" {
			d.t.Errorf("%s is %q", field, got)
		}
	}
}
