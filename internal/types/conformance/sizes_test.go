package conformance

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/skeintest"
)

// The size of data must not depend on the route by which it came, or what fits on a primary would not fit on its replica.

// histories are recipes, as in the samples, after which a value is larger than after a load, unless something sees to that.
func histories() []*sample {
	text := func(n int) string { return strings.Repeat("v", n) }
	byField := "10 HSET $key name-of-column-$i $i"
	var all []*sample
	for name, lines := range map[string][]string{
		"a record by field":          {byField},
		"a record with a long value": {"HSET $key description " + text(100), byField},
		"a wide record":              {"HSET $key description " + text(100), "40 HSET $key name-of-column-$i $i"},
		"a record that was large":    {byField, "HSET $key description " + text(100) + " draft " + text(5000), "HDEL $key draft"},
		"a record that had a TTL":    {byField, "HEXPIRE $key 1000 FIELDS 1 name-of-column-1", "HPERSIST $key FIELDS 1 name-of-column-1"},
		"a session that has shrunk":  {"HSET $key context " + text(1800) + " flash " + text(450), "HSET $key flash x"},
		"counters":                   {"40 HINCRBY $key page-$i 1"},
		"tokens that expire":         {"3 HSET $key 1000000$i " + text(100), "3 HEXPIRE $key 1000 FIELDS 1 1000000$i"},
		"a map that was large":       {"3 HSET $key 1000000$i $i", "HSET $key 9 " + text(5000), "HDEL $key 9"},
		"a shorter string":           {"SET $key " + text(1000), "SET $key " + text(800)},
		"a shorter long string":      {"SET $key " + text(50_000), "SET $key " + text(40_000)},
		"a trimmed list":             {"30 RPUSH $key $i" + text(40), "LTRIM $key 0 23"},
		"a thinned list":             {"1500 RPUSH $key $i" + text(60) + " " + text(50), "LREM $key 0 " + text(50)},
		"a thinned set":              {"30 SADD $key $i" + text(40), "6 SREM $key $i" + text(40)},
		"a thinned sorted set":       {"30 ZADD $key $i $i" + text(40), "ZREMRANGEBYRANK $key 0 5"},
		"a ranking":                  {"3000 ZADD $key 0.$i1 $i", "1000 ZINCRBY $key 0.$i3 $i"},
		"a digest that has merged":   {"TDIGEST.CREATE $key", "700 TDIGEST.ADD $key $i"},
		"a digest after a query":     {"TDIGEST.CREATE $key", "500 TDIGEST.ADD $key $i", "TDIGEST.QUANTILE $key 0.5"},
		"a digest that was a source": {"TDIGEST.CREATE $key", "500 TDIGEST.ADD $key $i", "TDIGEST.MERGE $key-sum 1 $key", "DEL $key-sum"},
		"a digest that was reset":    {"TDIGEST.CREATE $key", "500 TDIGEST.ADD $key $i", "TDIGEST.RESET $key"},
		"a shorter document":         {`JSON.SET $key $ {"a":"` + text(800) + `","b":"` + text(200) + `"}`, "JSON.DEL $key $.b"},
	} {
		all = append(all, &sample{key: name, create: lines})
	}
	return all
}

func (k *keyspace) repack() {
	limits, db := store.DefaultLimits(), k.DB(0)
	for slot := db.NextOccupied(0); slot < store.Slots; slot = db.NextOccupied(slot + 1) {
		db.ScanSlot(uint16(slot), 0, 1<<30, func(o *store.Obj) { o.Repack(&limits) })
	}
}

func withinATenth(sizes ...int64) bool { return slices.Max(sizes)*10 <= slices.Min(sizes)*11 }

func TestRepackedValuesAreAsLargeAsLoadedOnes(t *testing.T) {
	for _, s := range slices.Concat(histories(), samples(t)) {
		t.Run(s.key, func(t *testing.T) {
			written, loaded := newKeyspace(t), newKeyspace(t)
			written.SetCompression(false)
			loaded.SetCompression(false)
			var keys []string
			for len(keys) < 20 && written.Heap.Used() < 100<<10 {
				key := fmt.Sprint("{k}", len(keys))
				written.run(expand(s.create, key, 1)...)
				loaded.run.do("RESTORE", key, "0", written.run.do("DUMP", key).Text())
				keys = append(keys, key)
			}

			states, encoding := written.states(nil), written.run.do("OBJECT", "ENCODING", keys[0]).Text()
			written.repack()
			sameStates(t, written.states(nil), states)
			if got := written.run.do("OBJECT", "ENCODING", keys[0]).Text(); got != encoding {
				t.Errorf("the encoding has changed from %s to %s", encoding, got)
			}
			if a, b := written.Heap.Used(), loaded.Heap.Used(); !withinATenth(a, b) {
				t.Errorf("%d keys take %d bytes, and %d after a load", len(keys), a, b)
			}

			written.DB(0).Clear(false)
			written.awaitEmpty(t)
			if saved := written.Names.Saved(); saved != 0 {
				t.Errorf("a saving of %d bytes is left", saved)
			}
		})
	}
}

// Programs pair the replies of HKEYS and HVALS, however much time lies between them.
func TestRepackingKeepsTheOrderOfAHash(t *testing.T) {
	long := strings.Repeat(".", 100)
	for _, lines := range [][]string{
		{"9 HSET $key z-column-$i z-column-$i", "HSET $key a a"},
		{"9 HSET $key z-column-$i z-column-$i", "HSET $key a a" + long},
		{"HSET $key a a" + long, "63 HSET $key z-column-$i z-column-$i"},
		{"HSET $key a a" + long, "70 HSET $key z-column-$i z-column-$i", "HSET $key 7 7 -12 -12", "60 HDEL $key z-column-$i"},
		{"HSET $key a a" + long, "70 HSET $key z-column-$i z-column-$i", "HSET $key 1000 1000", "60 HDEL $key z-column-$i"},
		{"12 HSET $key 1000000$i 1000000$i" + long, "12 HEXPIRE $key 10$i FIELDS 1 1000000$i"},
		{"HSET $key a a" + long, "30 HSET $key f$i f$i", "HEXPIRE $key 100 FIELDS 4 f29 f21 f25 a", "HEXPIRE $key 50 FIELDS 1 f27", "18 HDEL $key f$i"},
	} {
		k := newKeyspace(t)
		k.run(expand(lines, "h", 1)...)
		fields, pairs, size := k.run.do("HKEYS", "h").Elems, k.run.do("HGETALL", "h"), k.Heap.Used()
		k.repack()
		if k.Heap.Used() == size {
			t.Errorf("%.30q: the hash was not repacked", lines)
		}

		if after := k.run.do("HGETALL", "h"); after.String() != pairs.String() {
			t.Errorf("%.30q: HGETALL was %v, and is %v", lines, pairs, after)
		}
		for i, value := range k.run.do("HVALS", "h").Elems {
			if name := fields[i].Text(); strings.TrimRight(value.Text(), ".") != name || pairs.Elems[2*i].Text() != name {
				t.Fatalf("%.30q: field %d was %s, and its value is %s", lines, i, name, value.Text())
			}
		}
	}
}

func TestRepackingObeysTheLimitOnFields(t *testing.T) {
	for maxFields, repacked := range map[int]bool{9: false, 10: true} {
		k, limits := newKeyspace(t), store.DefaultLimits()
		k.run(expand([]string{"70 HSET $key column-$i $i", "HSET $key draft " + strings.Repeat(".", 5000), "HDEL $key draft", "60 HDEL $key column-$i"}, "h", 1)...)
		limits.HashEntries = maxFields

		size := k.Heap.Used()
		k.each(func(o *store.Obj) { o.Repack(&limits) })
		if got := k.Heap.Used() < size; got != repacked {
			t.Errorf("with hash-max-listpack-entries %d, a table of 10 fields was repacked: %v", maxFields, got)
		}
	}
}

// A table that repacking leaves alone needs no sorting, so it is listed in its own order.
func TestMapsThatAreNeverRepackedAreNotSorted(t *testing.T) {
	long := strings.Repeat(".", 70)
	for _, lines := range [][]string{
		{"16 HSET $key 1000000$i " + long},
		{"15 HSET $key 1000000$i $i", "HSET $key 2000000 " + long},
		{"16 HSET $key 1000000$i " + long, "HEXPIRE $key 100 FIELDS 1 10000001"},
	} {
		k := newKeyspace(t)
		k.run(expand(lines, "h", 1)...)
		var stored []string
		k.each(func(o *store.Obj) {
			hash.Each(&command.Ctx{Env: &command.Env{}}, o, func(field, _ ds.Elem) bool {
				stored = append(stored, string(field.Text(nil)))
				return true
			})
		})
		for i, field := range k.run.do("HKEYS", "h").Elems {
			if field.Text() != stored[i] {
				t.Fatalf("%.30q: field %d is %s, but the table has the order %v", lines, i, field.Text(), stored)
			}
		}
	}
}

func TestMapInATableIsRepackedOnce(t *testing.T) {
	for _, change := range [][]string{{"HSET", "map", "another", "1"}, {"HDEL", "map", "item-1"}} {
		k := newKeyspace(t)
		k.run(expand([]string{"25 HSET $key item-$i " + strings.Repeat("v", 80)}, "map", 1)...)
		k.repack()
		before, _ := k.Names.Size()
		k.run.do(change...)
		k.repack()
		if after, _ := k.Names.Size(); before != 1 || after != 0 {
			t.Errorf("%d lists of names after repacking, and %d after %v and another repacking; want 1 and 0", before, after, change)
		}
	}
}

func TestScanOfAHashGoesOnAfterRepacking(t *testing.T) {
	k := newKeyspace(t)
	k.run(expand([]string{"HSET $key description " + strings.Repeat("v", 100), "60 HSET $key column-$i $i"}, "h", 1)...)
	seen, pages := map[string]bool{}, 0
	for cursor := "0"; pages == 0 || cursor != "0"; pages++ {
		page := k.run.do("HSCAN", "h", cursor, "COUNT", "1", "NOVALUES")
		for _, field := range page.Elems[1].Elems {
			seen[field.Text()] = true
		}
		cursor = page.Elems[0].Text()
		k.repack()
	}
	if len(seen) != 61 || pages != 2 {
		t.Errorf("the scan found %d fields in %d pages, want 61 in 2", len(seen), pages)
	}
}

func TestRepackedMapTakesBackItsNames(t *testing.T) {
	k := newKeyspace(t)
	k.run(expand([]string{"10 HINCRBY $key page-$i 1"}, "map", 1)...)
	k.repack()
	before, _ := k.Names.Size()
	k.run.do("HINCRBY", "map", "another", "1")
	if after, _ := k.Names.Size(); before != 1 || after != 0 {
		t.Errorf("%d lists of names after repacking, and %d after a new field; want 1 and 0", before, after)
	}
}

func (run server) number(t *testing.T, section, field string) int64 {
	t.Helper()
	_, rest, _ := strings.Cut(run.do("INFO", section).Text(), "\n"+field+":")
	text, _, _ := strings.Cut(rest, "\r")
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", field, err)
	}
	return n
}

const records = 5000

// writeRecords writes about 9 MB of records, one field at a time. A load makes 1.5 MB of that.
func (run server) writeRecords() {
	var commands [][]string
	recipe := []string{"6 HSET $key " + strings.Repeat("name", 60) + "$i " + strings.Repeat("v", 40)}
	for i := range records {
		commands = append(commands, expand(recipe, fmt.Sprint("{tag}", i), 1)...)
	}
	run(commands...)
}

func TestDataIsEquallyLargeOnEveryNode(t *testing.T) {
	_, restarted := start(t, skeintest.Settings{"string-compression": "no"})
	restarted.writeRecords()
	restarted.do("DEBUG", "RELOAD")
	want := restarted.number(t, "memory", "allocator_allocated")
	onShard := func(primary *skeintest.Node) {
		t.Helper()
		for _, n := range append(primary.Replicas(), primary) {
			run := connect(t, n)
			labtest.Eventually(t, func() string {
				keys, got := run.do("DBSIZE").Int, run.number(t, "memory", "allocator_allocated")
				if keys != records || !withinATenth(got, want) {
					return fmt.Sprintf("%v has %d keys in %d bytes, and a node that has loaded them needs %d", n, keys, got, want)
				}
				return ""
			})
		}
	}

	c := skeintest.Cluster(t, 2, 1)
	source, target, slot := c.Owner("tag"), c.Owner("b"), int(hashslot.Slot([]byte("tag")))
	connect(t, source).writeRecords()
	onShard(source)
	c.MoveSlots(slot, slot, target)
	onShard(target)
}

func TestReplayedCommandsFitWhereALoadWould(t *testing.T) {
	n, run := start(t, skeintest.Settings{"appendonly": "yes", "auto-aof-rewrite-percentage": "0", "string-compression": "no",
		"maxmemory": "5mb", "maxmemory-policy": "allkeys-lru"})
	run.do("CONFIG", "SET", "maxmemory", "0") // until the restart
	run.writeRecords()
	n.Restart()

	run = connect(t, n)
	run.do("SET", "one more", "key")
	if keys := run.do("DBSIZE").Int; keys != records+1 {
		t.Errorf("%d of %d keys are left", keys, records+1)
	}
}
