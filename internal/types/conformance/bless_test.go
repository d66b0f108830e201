package conformance

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

// blessed returns the keys of the selected database that are protected from eviction, in order.
func (run server) blessed() (keys []string) {
	for cursor := ""; cursor != "0"; {
		page := run.do("BLESS", "SCAN", "0"+cursor, "NO-EVICT", "COUNT", "3")
		cursor, keys = page.Elems[0].Text(), append(keys, sortedTexts(page.Elems[1])...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (run server) awaitBlessed(t *testing.T, want []string) {
	t.Helper()
	labtest.Eventually(t, func() string {
		if got := run.blessed(); !slices.Equal(got, want) {
			return fmt.Sprintf("protected are %v, want %v", got, want)
		}
		return ""
	})
	run.await(t, "stats", fmt.Sprint("blessed_keys:", len(want)))
}

// fillAndBless creates all samples, protects every other one, and returns those keys.
func (run server) fillAndBless(all []*sample) (keys []string) {
	run.fill(all)
	for i := 0; i < len(all); i += 2 {
		run.do("BLESS", "SET", all[i].key, "NO-EVICT")
		keys = append(keys, all[i].key)
	}
	slices.Sort(keys)
	return keys
}

func TestMarksOutlastChangesAndFiles(t *testing.T) {
	for _, settings := range []skeintest.Settings{{"aof-use-rdb-preamble": "no"}, {"rdb-version": "10"}, {"rdb-version": "80"}} {
		t.Run(fmt.Sprint(settings), func(t *testing.T) {
			settings["appendonly"] = "yes"
			n, run := start(t, settings)
			all := samples(t)
			want := run.fillAndBless(all)
			for _, s := range all {
				run(expand(s.change, s.key, 1)...)
				run.do("EXPIRE", s.key, "9000")
				run.do("RENAME", s.key, "other")
				run.do("RENAME", "other", s.key)
			}
			run.awaitBlessed(t, want)

			run.do("BGREWRITEAOF")
			run.await(t, "persistence", "aof_rewrite_scheduled:0")
			run.await(t, "persistence", "aof_rewrite_in_progress:0")
			n.Kill()
			n.Restart()
			run = connect(t, n)
			run.awaitBlessed(t, want)
			run.do("FLUSHALL")
			run.awaitBlessed(t, nil)
		})
	}
}

// Some writes reach replicas as a deletion and new content.
func TestMarksReachReplicasAndFollowSlots(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 1, commonSettings(t))
	source, other := c.Owner("tag"), c.Owner("b")
	run := connect(t, source)
	run(expand([]string{"HSETEX {tag}h EX 9000 FIELDS 1 a 1", "ZADD {tag}z 1 1", "HIMPORT PREPARE f a"}, "", 1)...)
	overwrites := [][]string{{"RESTORE", "$key", "0", run.do("DUMP", "{tag}h").Text(), "REPLACE"}}
	overwrites = append(overwrites, expand([]string{"HIMPORT SET $key f 1", "ZUNIONSTORE $key 1 {tag}z AGGREGATE COUNT", "SORT {tag}z BY {tag}w* STORE $key", "SET $key v EX 9000"}, "$key", 1)...)
	var want []string
	for i, overwrite := range overwrites {
		key := "{tag}" + strconv.Itoa(i)
		overwrite[slices.Index(overwrite, "$key")] = key
		run([]string{"HSET", key, "old", "1"}, []string{"BLESS", "SET", key, "NO-EVICT"}, overwrite)
		want = append(want, key)
	}
	onShard := func(n *skeintest.Node) {
		t.Helper()
		for _, n := range append(n.Replicas(), n) {
			connect(t, n).awaitBlessed(t, want)
		}
	}
	onShard(source)

	slot := int(hashslot.Slot([]byte("tag")))
	c.MoveSlots(slot, slot, other)
	onShard(other)
	connect(t, source).awaitBlessed(t, nil)

	from, to := connect(t, other), connect(t, source)
	to.do("CLUSTER", "SETSLOT", strconv.Itoa(slot), "IMPORTING", from.do("CLUSTER", "MYID").Text())
	from.do("CLUSTER", "SETSLOT", strconv.Itoa(slot), "MIGRATING", to.do("CLUSTER", "MYID").Text())
	host, port, _ := net.SplitHostPort(source.Addr())
	from(append([]string{"MIGRATE", host, port, "", "0", "60000", "KEYS", "{tag}z"}, want...))
	onShard(source)
}

func TestNoPolicyEvictsAProtectedKey(t *testing.T) {
	policies := []skeintest.Settings{{"maxmemory-policy": "allkeys-lru", "database-maxmemory-policy": "0 allkeys-lfu"}}
	for _, policy := range strings.Fields("allkeys-lru allkeys-lfu allkeys-lrm allkeys-random volatile-lru volatile-lfu volatile-lrm volatile-random volatile-ttl") {
		policies = append(policies, skeintest.Settings{"maxmemory-policy": policy})
	}
	for _, settings := range policies {
		t.Run(fmt.Sprint(settings), func(t *testing.T) {
			n, run := start(t, settings)
			run(expand([]string{"50 SET kept$i v EX 9000", "50 BLESS SET kept$i NO-EVICT", "50 SET lost$i v EX 9000"}, "", 1)...)
			run.do("CONFIG", "SET", "maxmemory", "1")
			run.await(t, "stats", "evicted_keys:50")
			run.await(t, "memory", "mem_oom:1")
			talk(t, n).want(t, "OOM", "SET more v")
			if keys := run.do("KEYS", "kept*").Elems; len(keys) != 50 {
				t.Errorf("%d protected keys are left, want 50", len(keys))
			}
		})
	}
}

func TestWritesGoOnAQuarterBeyondTheLimitWhileOnlyProtectedKeysAreFound(t *testing.T) {
	n, run := start(t, skeintest.Settings{"maxmemory-policy": "allkeys-lru", "string-compression": "no"})
	run([]string{"SETRANGE", "k", "40000000", "v"}, []string{"BLESS", "SET", "k", "NO-EVICT"})
	do := talk(t, n)
	do.want(t, "OK", "CONFIG SET maxmemory 37000000")
	do.want(t, "OK", "SET more v")
	do.want(t, "OK", "CONFIG SET maxmemory 30000000")
	do.want(t, "OOM", "SET more v")
}
