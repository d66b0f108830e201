package effects

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// pair returns a primary and its replica, which both have these lines in their configuration.
func (w *world) pair(lines ...string) (primary, replica *node) {
	primary, replica = w.start(lines...), w.start(lines...)
	replica.must("REPLICAOF " + primary.ip + " 6379")
	replica.await("INFO replication", "master_link_status:up")
	time.Sleep(2 * time.Second)
	return primary, replica
}

func TestSilentReplica(t *testing.T) {
	silent := func(command string, lines ...string) probe {
		return func(w *world, setting string) string {
			primary, replica := w.pair(append(lines, "repl-ping-replica-period 1")...)
			primary.must("CONFIG SET " + setting)
			w.isolate(replica)
			time.Sleep(8 * time.Second)
			return primary.do(command)
		}
	}
	effect(t, "min-replicas-max-lag", outcomes{"20": "OK", "5": "NOREPLICAS"}, silent("SET k v", "min-replicas-to-write 1"))
	effect(t, "repl-timeout", outcomes{"20": "connected_slaves:1", "5": "connected_slaves:0"}, silent("INFO replication"))
	effect(t, "repl-backlog-ttl", outcomes{"60": "repl_backlog_active:1", "2": "repl_backlog_active:0"}, silent("INFO replication", "repl-timeout 3"))
}

func TestWhatAReplicaServes(t *testing.T) {
	cutOff := func(command string) probe {
		return func(w *world, setting string) string {
			primary, replica := w.pair(setting)
			primary.must("SET k value", "WAIT 1 0")
			w.isolate(replica)
			replica.await("INFO replication", "master_link_status:down")
			return replica.do(command)
		}
	}
	effect(t, "replica-serve-stale-data", outcomes{"yes": "^value", "no": "MASTERDOWN"}, cutOff("GET k"))
	effect(t, "replica-read-only", outcomes{"yes": "READONLY", "no": "OK"}, cutOff("SET k new"))
}

func TestPingsOfAPrimary(t *testing.T) {
	effect(t, "repl-ping-replica-period", outcomes{"10": "^2 pings", "2": "^10 pings"}, func(w *world, setting string) string {
		_, replica := w.pair(setting)
		time.Sleep(10500 * time.Millisecond)
		before := replica.number("slave_repl_offset")
		time.Sleep(20 * time.Second)
		return fmt.Sprint((replica.number("slave_repl_offset")-before)/len("*1\r\n$4\r\nPING\r\n"), " pings")
	})
}

// Clients write 1 MB while a snapshot of 4 MB is on its way. What the replica does not buffer waits at the primary.
func TestBufferOfAFullSync(t *testing.T) {
	buffered := func(lines ...string) probe {
		return func(w *world, setting string) string {
			lines := append(lines, "rdbcompression no")
			primary, replica := w.start(lines...), w.start(lines...)
			primary.host.Limit(1 << 20)
			replica.host.Limit(1 << 20)
			primary.must("DEBUG POPULATE 400 key 10000")
			replica.must("CONFIG SET "+setting, "REPLICAOF "+primary.ip+" 6379")
			time.Sleep(time.Second)
			for i := range 100 {
				primary.must(fmt.Sprint("SET ", i, " ", strings.Repeat("x", 10_000)))
			}

			replica.await("DBSIZE", "^500$")
			if primary.do("DEBUG DIGEST") != replica.do("DEBUG DIGEST") || primary.info("sync_full") != "1" {
				w.t.Errorf("after %s full syncs, the replica should have the primary's data", primary.info("sync_full"))
			}
			return fmt.Sprint(replica.number("replica_full_sync_buffer_peak")/100_000, "00 kB")
		}
	}
	limits := outcomes{"0": "^1000 kB", "300000": "^300 kB"}
	effect(t, "replica-full-sync-buffer-limit", limits, buffered("repl-rdb-channel yes"))
	effect(t, "replica-full-sync-buffer-limit", limits, buffered("dual-channel-replication-enabled yes"))
}
