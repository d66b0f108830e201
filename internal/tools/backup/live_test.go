package backup

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

// The databases of a live target.
const ordersDB, cacheDB, ledgerDB = 1, 2, 3

// valueSize makes 250 keys take about a megabyte.
const valueSize = 4000

// keepWriting writes keys that begin with "session" until stop is called, and ignores all errors.
func keepWriting(t *testing.T, c *skeintest.Nodes, db int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			conn, err := client.Login{Dial: client.Dial}.Open(ctx, c.Nodes()[0].ProxyAddr())
			if err != nil {
				continue
			}
			_, err = conn.Call("SELECT", strconv.Itoa(db))
			for i := 0; err == nil || client.Refused(err); i++ {
				_, err = conn.Call("SET", fmt.Sprint("session", i%8), "1")
			}
			conn.Close()
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// answerAfter is a user who confirms the plan once something else has happened.
type answerAfter func()

func (happen answerAfter) Read(p []byte) (int, error) {
	happen()
	return copy(p, "y\n"), io.EOF
}

// Goal: a restore into a cluster in use either refuses and changes nothing, or restores exactly and evicts only what it has announced.
// Method: random shards, rules, sizes and modes, with an index, a full cache, a writer, and a move or a failover at the prompt or among the keys.
func TestRestoreIntoALiveTarget(t *testing.T) {
	t.Parallel()
	seed, rounds := testseed.Get(t), 72
	if testlimit.Short() {
		rounds = 6
	}
	for round := range rounds {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			r, dir := rand.New(rand.NewPCG(seed, uint64(round))), t.TempDir()
			shards, failsOver, replicas := 2+r.IntN(2), round%2 == 1, round%2
			c := skeintest.Cluster(t, shards, replicas, skeintest.Settings{"maxmemory": "10mb", "cluster-databases": "4",
				"database-maxmemory-policy": "2 allkeys-lru", "repl-backlog-size": "64kb"})
			spread := shards
			if r.IntN(2) == 0 {
				c.Unshard(ordersDB)
				spread = 1
			}
			orders := spread * (250 + r.IntN(1000))
			atProxy(t, c, ordersDB, append(documents(orders, valueSize), "FT.CREATE i PREFIX 1 k SCHEMA tag TAG")...)
			must(t, Command(nil), c.Addrs()[0], dir)

			atProxy(t, c, ordersDB, "FLUSHDB SYNC", "HSET k0 tag spoiled", "HSET kstray tag spoiled", "FT.CREATE i PREFIX 1 k SCHEMA tag TAG")
			ledger := shards * []int{100, 100, 1700}[r.IntN(3)]
			atProxy(t, c, ledgerDB, documents(ledger, valueSize)...)
			atProxy(t, c, cacheDB, documents(shards*2600-ledger, valueSize)...)
			count := func(db int) int { return len(atProxy(t, c, db, "KEYS k*").Elems) }
			tagged := func(tag string) int {
				return int(atProxy(t, c, ordersDB, "FT.SEARCH i @tag:{"+tag+"} LIMIT 0 0").Elems[0].Int)
			}

			owner := c.Owner("k0")
			slot := int(hashslot.PinsOf(client.Fields(do(t, owner, "INFO cluster"))).Slot(ordersDB, []byte("kstray")))
			event := sync.OnceFunc(func() {
				if failsOver {
					owner.Failover()
				} else {
					c.MoveSlots(slot, slot, c.Nodes()[r.IntN(shards)])
				}
			})
			user, login := answerAfter(event), client.Login{Dial: client.Dial}
			if r.IntN(2) == 0 {
				user = func() {}
				login = intercept(func(request string) error {
					if len(request) > 4*valueSize || strings.Contains(request, "\nk1\r") {
						event()
					}
					return nil
				})
			}
			o, strays := restorer.Options{OneDatabase: true, Database: ordersDB, Into: ordersDB, Replace: true}, 0
			switch round / 2 % 3 {
			case 1:
				o.Match = "k*"
			case 2:
				o.Replace, o.Merge, strays = false, true, 1
			}
			var out strings.Builder
			stop := keepWriting(t, c, ordersDB)
			err := restorer.Run(t.Context(), o, []string{dir}, login, c.Addrs()[0], user, &out)
			stop()
			t.Logf("%+v\n%s%v", o, &out, err)

			if count(ledgerDB) != ledger {
				t.Errorf("another database has %d of %d keys", count(ledgerDB), ledger)
			}
			if err != nil {
				wantText(t, err, "The target was not changed")
				if fits := orders/spread+ledger/shards < 1800; fits || count(ordersDB) != 2 || tagged("spoiled") != 2 {
					t.Errorf("the restore is refused; it would fit: %v; %d keys are left of 2", fits, count(ordersDB))
				}
				return
			}
			if count(ordersDB) != orders+strays || tagged("a") != orders || tagged("spoiled") != strays {
				t.Errorf("of %d keys there are %d; %d have their value, and %d are spoiled", orders, count(ordersDB), tagged("a"), tagged("spoiled"))
			}
			wantText(t, &out, "may evict keys from database 2 (allkeys-lru) to")
			wantText(t, &out, fmt.Sprintf("Database 1: %d keys restored", orders))
		})
	}
}

// The database would fit if it were spread over both shards.
func TestUnshardedDatabaseMustFitIntoItsShard(t *testing.T) {
	t.Parallel()
	dir, c := backupOf(t, documents(2500, valueSize)...), skeintest.Cluster(t, 2, 0, skeintest.Settings{"maxmemory": "8mb"})
	c.Unshard(1)
	atProxy(t, c, 1, "SET kept 1")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--replace", "--database=0", "--into=1", dir, c.Addrs()[0])
	wantText(t, err, "The target was not changed")
	wantText(t, atProxy(t, c, 1, "KEYS *"), `["kept"]`)
}

// The queue's policy is only in the configuration of the source, and its database at the target is in use.
func TestQueueIsProtectedAndUnshardedBeforeItsKeysArrive(t *testing.T) {
	t.Parallel()
	const jobs = 500
	source, dir := skeintest.Cluster(t, 1, 0, skeintest.Settings{"database-maxmemory-policy": "1 noeviction"}), t.TempDir()
	source.Unshard(1)
	atProxy(t, source, 1, documents(jobs, valueSize)...)
	must(t, Command(nil), source.Addrs()[0], dir)
	c := skeintest.Cluster(t, 2, 1, skeintest.Settings{"maxmemory": "8mb", "maxmemory-policy": "allkeys-random", "cluster-databases": "6", "repl-backlog-size": "64kb"})
	atProxy(t, c, 0, documents(4000, valueSize)...)
	stop := keepWriting(t, c, 5)
	defer stop()
	must(t, restorer.Command(nil), "--yes", "--replace", "--database=1", "--into=5", dir, c.Addrs()[0])
	atProxy(t, c, 0, documents(4000, valueSize)...)
	if n := len(atProxy(t, c, 5, "SUNION x y z", "KEYS k*").Elems); n != jobs {
		t.Errorf("%d of %d jobs are left", n, jobs)
	}
}

// A client writes to a shard as soon as it is flushed, so the flush leaves the indexes. It also creates the one that it needs.
func TestReplaceBesideAnApplicationWithIndexes(t *testing.T) {
	t.Parallel()
	dir, c := backupOf(t, "FT.CREATE i SCHEMA tag TAG", "FT.ALIASADD live i", "HSET k tag a"), skeintest.Cluster(t, 2, 0)
	atProxy(t, c, 0, "FT.CREATE i SCHEMA old TAG", "FT.CREATE later SCHEMA old TAG")
	flushed, create := false, sync.OnceFunc(func() { atProxy(t, c, 0, "FT.CREATE i SCHEMA tag TAG") })
	login := intercept(func(request string) error {
		switch {
		case strings.Contains(request, "FLUSHALL"):
			atProxy(t, c, 0, "MSET a 1 b 1")
		case strings.Contains(request, "FT.DROPINDEX"):
			flushed = true
		case strings.Contains(request, "FT.CREATE") && flushed:
			create()
		}
		return nil
	})
	if err := restorer.Run(t.Context(), restorer.Options{Yes: true, Replace: true}, []string{dir}, login, c.Addrs()[0], nil, io.Discard); err != nil {
		t.Fatal(err)
	}
	wantText(t, fmt.Sprint(atProxy(t, c, 0, "FT._LIST").Elems, atProxy(t, c, 0, "FT.SEARCH live @tag:{a} NOCONTENT")), `i] [:1 "k"]`)
}

func TestReplaceDeletesNothingWhileItCannotUnshard(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Cluster(t, 1, 0), t.TempDir()
	source.Unshard(1)
	atProxy(t, source, 1, "SET job 1")
	must(t, Command(nil), source.Addrs()[0], dir)
	c := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-databases": "2"})
	atProxy(t, c, 1, "MSET a 1 b 1")
	do(t, c.Owner("a"), "CLUSTER SETSLOT 16383 MIGRATING "+do(t, c.Owner("b"), "CLUSTER MYID"))
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--replace", "--database=1", dir, c.Addrs()[0])
	wantText(t, err, "The target was not changed")
	wantText(t, atProxy(t, c, 1, "EXISTS a b"), ":2")
}

func TestRestoreBesideKeysThatStay(t *testing.T) {
	t.Parallel()
	dir := backupOf(t, documents(1500, valueSize)...)
	for _, tt := range []struct {
		name, mode, policy string
		own, ownSize, more int // keys with the names of the backup, and large ones in another database
		want               string
	}{
		{"one key is missing", "--add", "noeviction", 1499, 10, 1200, "<nil>"},
		{"its own keys would be evicted", "--add", "allkeys-lru", 100, 15 * valueSize, 0, "The target was not changed"},
		{"a full cache displaces restored keys", "--merge", "allkeys-random", 1, 10, 2500, "has evicted keys"},
	} {
		s := skeintest.Server(t, skeintest.Settings{"maxmemory": "10mb", "maxmemory-policy": tt.policy})
		do(t, s, slices.Concat(documents(tt.own, tt.ownSize), []string{"SELECT 1"}, documents(tt.more, valueSize))...)
		if _, err := run(t.Context(), restorer.Command(nil), "--yes", tt.mode, dir, s.Addr()); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %s", tt.name, err, tt.want)
		}
	}
}

func TestKeysWrittenAtThePromptAreKept(t *testing.T) {
	t.Parallel()
	dir, s := backupOf(t, "SET k old"), skeintest.Server(t)
	user := answerAfter(func() { do(t, s, "SET k new") })
	wantText(t, restorer.Run(t.Context(), restorer.Options{}, []string{dir}, client.Login{Dial: client.Dial}, s.Addr(), user, io.Discard), "has got keys")
	wantText(t, do(t, s, "GET k"), "new")
}
