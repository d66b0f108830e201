package effects

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/test/fault/memnet"
)

// twoShards returns the owner of the first slots, and another primary.
func (w *world) twoShards(lines ...string) (source, target *node) {
	shards := w.cluster([]int{0, 0}, append(lines, "cluster-node-timeout 60000")...)
	shards[0][0].must("SET " + firstKey + " value")
	return shards[0][0], shards[1][0]
}

// The two kinds of atomic migration, each for one slot.
func startImport(_, target *node, slot int) {
	target.must(fmt.Sprint("CLUSTER MIGRATION IMPORT ", slot, " ", slot))
}

func startExport(source, target *node, slot int) {
	source.must(fmt.Sprint("CLUSTER MIGRATESLOTS SLOTSRANGE ", slot, " ", slot, " NODE ", target.id()))
}

func TestHistoryOfMigrations(t *testing.T) {
	listed := func(begin func(source, target *node, slot int), list string) probe {
		return func(w *world, setting string) string {
			source, target := w.twoShards(setting)
			for slot := range 3 {
				begin(source, target, slot)
				time.Sleep(3 * time.Second)
			}
			return fmt.Sprint(len(source.ask(list).Elems), " and ", len(target.ask(list).Elems))
		}
	}
	effect(t, "cluster-slot-migration-max-archived-tasks", outcomes{"32": "3 and 3", "2": "2 and 2"}, listed(startImport, "CLUSTER MIGRATION STATUS ALL"))
	effect(t, "cluster-slot-migration-log-max-len", outcomes{"1000": "3 and 3", "2": "2 and 2"}, listed(startExport, "CLUSTER GETSLOTMIGRATIONS"))
}

func TestTimeoutsOfMigrations(t *testing.T) {
	effect(t, "cluster-slot-migration-sync-buffer-drain-timeout", outcomes{"3000": "Sync buffer drain timeout", "60000": "last_error  "},
		func(w *world, setting string) string {
			source, target := w.twoShards(setting)
			source.must("DEBUG SLOTMIGRATION PREVENT-PAUSE 1")
			startImport(source, target, 0)
			time.Sleep(3500 * time.Millisecond)
			return source.do("CLUSTER MIGRATION STATUS ALL")
		})

	// The target never hears that it may take the slot.
	effect(t, "cluster-slot-migration-write-pause-timeout", outcomes{"3000": "after 3s", "10000": "after 10s"}, func(w *world, setting string) string {
		paused := make(chan struct{})
		cut := sync.OnceFunc(func() {
			w.isolate(w.nodes[1])
			close(paused)
		})
		w.net.Tap = func(_ *memnet.Process, data []byte) {
			if bytes.Contains(data, []byte("STREAM-EOF")) {
				cut()
			}
		}
		source, target := w.twoShards(setting)
		startImport(source, target, 0)
		select {
		case <-paused:
		case <-time.After(patience):
			w.t.Fatal("the source never paused")
		}
		return source.timed("SET " + firstKey + " new")
	})
}

func TestLagAtWhichSlotsAreHandedOver(t *testing.T) {
	// For six seconds, a client writes 2 MB a second, so that 500 kB are always on their way to the target.
	underLoad := func(begin func(source, target *node, slot int)) probe {
		return func(w *world, setting string) string {
			source, target := w.twoShards(setting, "repl-write-floor 0")
			w.net.Lag(source.host, target.host, 250*time.Millisecond)
			begin(source, target, 0)
			began, write := time.Now(), "SET "+firstKey+" "+strings.Repeat("x", 40_000)
			for time.Since(began) < 6*time.Second && source.do(write) == "OK" {
				time.Sleep(20 * time.Millisecond)
			}
			source.await("GET "+firstKey, "MOVED")
			return manyOrFew(int(time.Since(began).Milliseconds()), 3000) + " milliseconds"
		}
	}
	effect(t, "cluster-slot-migration-handoff-max-lag-bytes", outcomes{"16kb": "^many", "100mb": "^few"}, underLoad(startImport))
	effect(t, "slot-migration-max-failover-repl-bytes", outcomes{"0": "^many", "100mb": "^few"}, underLoad(startExport))
}

func TestMigrationByKeys(t *testing.T) {
	effect(t, "cluster-move-guard", outcomes{"yes": "^1 left", "no": "^0 left"}, func(w *world, setting string) string {
		source, target := w.twoShards(setting)
		target.must("CLUSTER SETSLOT 0 IMPORTING " + source.id())
		source.must("CLUSTER SETSLOT 0 MIGRATING " + target.id())
		target.must("CLUSTER SETSLOT 0 NODE " + target.id()) // too early
		time.Sleep(5 * time.Second)
		return source.do("DBSIZE") + " left"
	})

	effect(t, "cluster-migrate-waits-replicas", outcomes{"yes": "OK after [1-9]", "no": "OK after 0s"}, func(w *world, setting string) string {
		shards := w.cluster([]int{0, 1}, "cluster-node-timeout 60000", setting)
		source, target, replica := shards[0][0], shards[1][0], shards[1][1]
		source.must("SET " + firstKey + " value")
		target.must("CLUSTER SETSLOT 0 IMPORTING " + source.id())
		source.must("CLUSTER SETSLOT 0 MIGRATING " + target.id())
		w.net.Lag(target.host, replica.host, 800*time.Millisecond)
		return source.timed("MIGRATE " + target.ip + " 6379 " + firstKey + " 0 10000")
	})
}
