package server

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/tools/health"
)

// diskNode is a client of a node with 16 MB of memory, and a file on a disk that the test controls.
type diskNode struct {
	*Server
	t    *testing.T
	disk *disktest.Scratch
	conn *client.Conn
}

const (
	diskNodeMemory = 16 << 20
	valueBytes     = 8000
	coldKeys       = 5000 // two and a half times the memory
)

func startDiskNode(t *testing.T, directives ...string) diskNode {
	t.Helper()
	cfg, scratch := config.New(), new(disktest.Scratch)
	directives = append([]string{"dir", t.TempDir(), "bind", "127.0.0.1", "port", freePort(t), "save", "", "enable-debug-command", "yes",
		"repl-diskless-sync-delay", "0", "repl-backlog-size", "1mb", "maxmemory", strconv.Itoa(diskNodeMemory), "maxdisk", "128mb"}, directives...)
	for pair := range slices.Chunk(directives, 2) {
		if err := cfg.Assign(pair[0], pair[1]); err != nil {
			t.Fatal(err)
		}
	}
	s, err := NewIn(Env{Scratch: scratch.Open, Guest: true}, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, s)
	return diskNode{Server: s, t: t, disk: scratch}.another()
}

func (n diskNode) another() diskNode {
	conn, err := n.Dial()
	if err != nil {
		n.t.Fatal(err)
	}
	n.conn = client.New(conn)
	n.t.Cleanup(func() { conn.Close() })
	return n
}

func (n diskNode) pipeline(commands ...[]string) []resp.Reply {
	n.t.Helper()
	replies, err := n.conn.Pipeline(testlimit.Patience, commands)
	if err != nil {
		n.t.Fatal(err)
	}
	return replies
}

func (n diskNode) do(args ...string) resp.Reply {
	n.t.Helper()
	reply := n.pipeline(args)[0]
	if err := reply.Err(); err != nil {
		n.t.Fatalf("%s: %v", args[0], err)
	}
	return reply
}

func (n diskNode) fields() map[string]string { return client.Fields(n.do("INFO", "everything").Text()) }
func (n diskNode) info(field string) int64   { return client.Number(n.fields(), field) }

func (n diskNode) await(what string, holds func() bool) {
	n.t.Helper()
	for end := time.Now().Add(testlimit.Patience); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			n.t.Fatalf("not so: %s\n%s", what, n.do("INFO", "memory").Text())
		}
	}
}

func valueOf(key int) string { return strings.Repeat(fmt.Sprintf("%08d", key), valueBytes/8) }

// fill sets keys until one is refused, and returns the first that it has not set.
func (n diskNode) fill(from, to int) int {
	n.t.Helper()
	for i := from; i < to; i++ {
		err := n.pipeline([]string{"SET", strconv.Itoa(i), valueOf(i)})[0].Err()
		if client.HasCode(err, "OOM") {
			return i
		} else if err != nil {
			n.t.Fatal(err)
		}
	}
	return to
}

func (n diskNode) fillAll() {
	n.t.Helper()
	if set := n.fill(0, coldKeys); set != coldKeys {
		n.t.Fatalf("key %d was refused", set)
	}
}

// readAll checks each key once.
func (n diskNode) readAll(keys int) {
	n.t.Helper()
	for first := 0; first < keys; first += 10 {
		var gets [][]string
		for i := first; i < min(first+10, keys); i++ {
			gets = append(gets, []string{"GET", strconv.Itoa(i)})
		}
		for i, reply := range n.pipeline(gets...) {
			if reply.Text() != valueOf(first+i) {
				n.t.Fatalf("key %d has %.20q", first+i, reply.Text())
			}
		}
	}
}

// chill moves every value to the disk itself, and then leaves room for them in memory.
func (n diskNode) chill(values int64) {
	n.t.Helper()
	n.do("CONFIG", "SET", "maxmemory", "1")
	n.await("all values have moved", func() bool { return n.info("disk_values") == values })
	n.do("CONFIG", "SET", "maxmemory", "1gb")
	n.spiller.Tick()
	n.store.Disk().Flush()
	n.await("they are written", func() bool { return n.store.Disk().Stats().Buffered == 0 })
}

// hold makes an operation of the disk wait until release is called.
func (n diskNode) hold(op string) (release func()) {
	released := make(chan struct{})
	n.disk.Before(func(now string) error {
		if now == op {
			<-released
		}
		return nil
	})
	release = sync.OnceFunc(func() { close(released) })
	n.t.Cleanup(release)
	return release
}

func (n diskNode) awaitWaiters(want int) {
	n.t.Helper()
	n.await("clients wait for the disk", func() bool { return client.Pairs(n.fields()["waitstat_disk"])["waiting"] == strconv.Itoa(want) })
}

func TestNothingMovesWhileMemoryHasRoom(t *testing.T) {
	n := startDiskNode(t)
	n.fill(0, diskNodeMemory/2/valueBytes)
	for range 3 { // the hand takes a tick when it has done the work of the last
		n.spiller.Tick()
		time.Sleep(10 * time.Millisecond)
	}
	if moved := n.info("disk_values"); moved != 0 {
		t.Errorf("%d values have moved", moved)
	}
}

func TestAScanMovesAndEvictsNothing(t *testing.T) {
	for _, policy := range []string{"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-lrm"} {
		n := startDiskNode(t)
		n.fillAll()
		n.chill(coldKeys)
		n.do("CONFIG", "SET", "maxmemory", strconv.Itoa(diskNodeMemory), "maxmemory-policy", policy)
		n.readAll(coldKeys)
		if cold, evicted := n.info("disk_values"), n.info("evicted_keys"); cold != coldKeys || evicted != 0 {
			t.Errorf("%s: after one read %d values are on the disk, and %d keys evicted", policy, cold, evicted)
		}

		n.do("GET", "7")
		n.do("GET", "7")
		if cold := n.info("disk_values"); cold != coldKeys-1 {
			t.Errorf("%s: after more reads of a key %d values are on the disk", policy, cold)
		}
	}
}

func TestKeysInUseStayInMemoryUnderLFU(t *testing.T) {
	const hot = 50
	n := startDiskNode(t, "maxmemory-policy", "allkeys-lfu", "lfu-log-factor", "0", "lfu-decay-time", "0")
	n.fill(0, hot)
	for range 3 {
		n.readAll(hot)
	}
	n.fill(hot, coldKeys)
	before := n.info("disk_reads")
	n.readAll(hot)
	if reads := n.info("disk_reads") - before; reads > hot/2 { // the first steps of the hand know no median yet
		t.Errorf("%d of %d hot keys were on the disk", reads, hot)
	}
}

func TestCommandsReadAheadOrNotAtAll(t *testing.T) {
	n := startDiskNode(t)
	const keys = 40
	n.fill(0, keys)
	n.do("HSET", "hash", "embedding", valueOf(0), "title", "x")
	n.do("ZADD", "zset", "1", strings.Repeat("a", 50), "2", strings.Repeat("b", 50))
	n.do("XADD", "stream", "1-1", "f", "v")
	n.pipeline([]string{"SELECT", "1"}, []string{"SET", "other", valueOf(1)}, []string{"SELECT", "0"})
	n.chill(keys + 3)
	var diskReads atomic.Int64 // disk_reads leaves out what was read ahead in vain
	n.disk.Before(func(op string) error {
		if op == "read" {
			diskReads.Add(1)
		}
		return nil
	})

	for _, row := range []struct {
		commands string
		reads    int64
	}{
		{"SET 0 x; SET 1 x EX 100; SETNX 2 x; MSET 3 x 4 x; DEL 5; UNLINK 6; RENAME 7 new", 0},
		{"EXPIRE 8 100; TTL 8; PERSIST 8; EXISTS 8; TYPE 8; STRLEN 8; HLEN hash; OBJECT ENCODING hash; MEMORY USAGE 8; MEMORY UNMOVABLE 8; SCAN 0 COUNT 100", 0},
		{"GET 9", 1}, {"MGET 10 11 12", 3}, {"SET 13 x GET", 1}, {"APPEND 14 x", 1}, {"GETDEL 15", 1}, {"HGET hash title", 1},
		{"MULTI; GET 16; GET 17; EXEC", 2}, {"EVAL return(redis.call('GET',KEYS[1])) 1 18", 1}, {"ZUNIONSTORE sum 1 zset", 1},
		{"SELECT 1; GET other; SELECT 0", 1}, {"FLUSHALL", 0},
	} {
		var commands [][]string
		for command := range strings.SplitSeq(row.commands, ";") {
			commands = append(commands, strings.Fields(command))
		}
		before := diskReads.Load()
		for _, reply := range n.pipeline(commands...) {
			if reply.Err() != nil {
				t.Errorf("%s: %v", row.commands, reply.Err())
			}
		}
		if reads, late := diskReads.Load()-before, n.info("disk_waits_under_lock"); reads != row.reads || late != 0 {
			t.Fatalf("%s: %d reads, want %d; %d under a lock", row.commands, reads, row.reads, late)
		}
	}
	if left := n.info("disk_values"); left != 0 {
		t.Errorf("%d values are left", left)
	}
}

func TestANewExpiryOrNameReadsAheadForAnIndex(t *testing.T) {
	n := startDiskNode(t)
	n.do("FT.CREATE", "docs", "PREFIX", "1", "doc:", "SCHEMA", "n", "NUMERIC")
	keys := []string{"doc:1", "doc:2", "draft", "other"}
	for _, key := range keys {
		n.do("HSET", key, "n", "1", "text", valueOf(0))
	}
	n.chill(int64(len(keys)))

	for _, row := range []struct {
		command string
		waits   bool
	}{{"EXPIRE other 100", false}, {"EXPIRE doc:1 100", true}, {"RENAME doc:2 doc:3", true}, {"RENAME draft doc:4", true}} {
		var reads atomic.Int32
		n.disk.Before(func(op string) error {
			if op == "read" {
				reads.Add(1)
			}
			return nil
		})
		n.do(strings.Fields(row.command)...)
		if late := n.info("disk_waits_under_lock"); late != 0 || (reads.Load() > 0) != row.waits {
			t.Fatalf("%s: %d reads, %d under a lock", row.command, reads.Load(), late)
		}
	}
}

func TestWalksAndLongPipelinesReadAhead(t *testing.T) {
	n := startDiskNode(t)
	const keys = 100
	long := strings.Repeat("x", 100_000)
	var gets [][]string
	for i := range keys {
		n.do("HSET", strconv.Itoa(i), "tag", "a", "long", long)
		gets = append(gets, []string{"HSTRLEN", strconv.Itoa(i), "long"})
	}
	digest, order := n.do("DEBUG", "DIGEST").Text(), fmt.Sprint(n.do("HKEYS", "0").Elems)
	n.chill(keys)

	n.do("SAVE")
	n.pipeline(gets...)
	if n.do("DEBUG", "DIGEST").Text() != digest || fmt.Sprint(n.do("HKEYS", "0").Elems) != order {
		t.Error("the hashes have changed on the disk")
	}
	if reads, late := n.info("disk_reads"), n.info("disk_waits_under_lock"); reads < 3*keys || late > keys/20 { // hints may collide
		t.Errorf("%d of %d reads have waited under a lock", late, reads)
	}

	n.disk.Before(func(string) error { time.Sleep(5 * time.Millisecond); return nil }) // so that FT.CREATE leaves most keys to the background
	n.do("FT.CREATE", "index", "SCHEMA", "tag", "TAG")
	n.await("the index is built", func() bool { return n.do("FT.SEARCH", "index", "@tag:{a}", "LIMIT", "0", "0").Elems[0].Int == keys })
	if late := n.info("disk_waits_under_lock"); late > keys/2 {
		t.Errorf("%d reads for the index have waited under a lock", late)
	}
}

func TestANewIndexReadsOnlyItsOwnDocuments(t *testing.T) {
	n := startDiskNode(t)
	const documents = 200
	n.do("FT.CREATE", "old", "PREFIX", "1", "old:", "SCHEMA", "n", "NUMERIC")
	for i := range documents {
		n.do("HSET", fmt.Sprint("old:", i), "n", "1", "text", valueOf(i))
	}
	n.chill(documents)
	n.do("DEBUG", "POPULATE", "100000") // so that FT.CREATE leaves most keys to the background

	var reads atomic.Int32
	n.disk.Before(func(op string) error {
		if op == "read" {
			reads.Add(1)
		}
		return nil
	})
	n.do("FT.CREATE", "new", "PREFIX", "1", "new:", "SCHEMA", "n", "NUMERIC")
	n.do("FT.SEARCH", "new", "*") // waits for the index
	if reads.Load() != 0 {
		t.Errorf("the disk was read %d times", reads.Load())
	}
}

func TestASlowDiskDelaysOnlyThoseWhoNeedIt(t *testing.T) {
	n := startDiskNode(t)
	n.do("SET", "{k}cold", valueOf(1))
	n.do("SET", "{k}hot", "v")
	n.chill(1)
	release := n.hold("read")

	var waiters sync.WaitGroup
	reader, saver := n.another(), n.another()
	waiters.Go(func() {
		if reply, err := reader.conn.Ask(testlimit.Patience, "GET", "{k}cold"); err != nil || reply.Text() != valueOf(1) {
			t.Errorf("GET: %.20q, %v", reply.Text(), err)
		}
	})
	n.awaitWaiters(1)
	saver.do("BGSAVE")
	n.do("APPEND", "{k}hot", "w")
	n.do("TTL", "{k}cold")
	n.do("DEBUG", "DIGEST-VALUE", "{k}hot")
	n.do("DBSIZE")
	release()
	waiters.Wait()
}

// Goal: while the disk hangs, expiry passes over the keys whose values it needs, and keeps no lock. It catches up afterwards.
func TestExpiryDoesNotWaitForTheDisk(t *testing.T) {
	n := startDiskNode(t)
	n.do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
	const hashes = 100
	for i := range hashes {
		key := fmt.Sprint("{k}", i)
		n.pipeline([]string{"HSET", key, "stays", strings.Repeat("v", 60), "goes", "v"}, []string{"HPEXPIRE", key, "1", "FIELDS", "1", "goes"})
	}
	n.do("SET", "{k}saved", valueOf(1))
	n.chill(hashes + 1)
	release := n.hold("read")
	n.do("PEXPIRE", "{k}saved", "1")
	n.do("BGSAVE")
	n.await("the key has expired", func() bool { return n.do("EXISTS", "{k}saved").Int == 0 })
	n.do("SCAN", "0", "COUNT", "1000")
	n.do("DEBUG", "SET-ACTIVE-EXPIRE", "1")

	for i := range int64(3) {
		n.do("SET", "{k}short", "v", "PX", "1")
		n.await("a key in memory expires", func() bool { return n.info("expired_keys") == i+1 })
	}
	release()
	n.await("the others expire", func() bool { return n.info("expired_subkeys") == hashes && n.info("expired_keys") == 4 })
}

// Goal: expiry reads no value in vain, although there are more than can wait for it in memory.
func TestExpiryReadsEachValueAboutOnce(t *testing.T) {
	n := startDiskNode(t)
	n.do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
	const hashes = 6000
	for i := range hashes {
		key := strconv.Itoa(i)
		n.pipeline([]string{"HSET", key, "stays", strings.Repeat("v", 60), "goes", "v"}, []string{"HPEXPIRE", key, "1", "FIELDS", "1", "goes"})
	}
	n.chill(hashes)
	var reads atomic.Int64
	n.disk.Before(func(op string) error {
		if op == "read" {
			reads.Add(1)
		}
		return nil
	})
	n.do("DEBUG", "SET-ACTIVE-EXPIRE", "1")
	n.await("all fields expire", func() bool { return n.info("expired_subkeys") == hashes })
	if late := n.info("disk_waits_under_lock"); reads.Load() > hashes*21/20 || late > hashes/100 {
		t.Errorf("%d reads, %d of them under a lock", reads.Load(), late)
	}
}

func TestWritersWaitForASlowDiskWhileReadersGoOn(t *testing.T) {
	n := startDiskNode(t)
	release := n.hold("write")
	writer, set := n.another(), make(chan int, 1)
	go func() { set <- writer.fill(0, coldKeys) }()
	n.awaitWaiters(1)
	n.readAll(100)
	if used := n.info("used_memory"); used > diskNodeMemory+1<<20 {
		t.Errorf("the node uses %d bytes", used)
	}
	release()

	n.fill(<-set, coldKeys) // on a loaded machine, the wait may have outlasted the writer's patience
	n.readAll(coldKeys)
}

func TestAFailingDiskIsFullMemory(t *testing.T) {
	n := startDiskNode(t)
	n.disk.Before(func(string) error { return syscall.ENOSPC })
	set := n.fill(0, coldKeys)
	if set == coldKeys || n.info("disk_write_failing") != 1 {
		t.Fatalf("%d keys were set", set)
	}
	n.readAll(set)

	n.disk.Before(nil)
	n.await("the node takes writes again", func() bool {
		set = n.fill(set, coldKeys)
		return set == coldKeys
	})
	n.readAll(coldKeys)
}

// Goal: the tools' check for room counts what is on a failing disk, but no room there.
func TestToolsSeeNoRoomOnAFailingDisk(t *testing.T) {
	n := startDiskNode(t)
	room := func() int64 {
		node := health.NodeOf("", n.fields())
		return node.MemoryLimit() + node.DiskRoom() - node.DataSize()
	}
	n.fillAll()
	if left := room(); left < diskNodeMemory {
		t.Fatalf("a healthy disk leaves %d bytes", left)
	}

	n.disk.Before(func(op string) error {
		if op == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	n.fill(coldKeys, 2*coldKeys)
	if left := room(); n.info("disk_write_failing") != 1 || max(left, -left) > diskNodeMemory/8 {
		t.Errorf("the node refuses writes, and the tools see room for %d bytes", left)
	}

	n.disk.Before(nil)
	n.await("the room is back", func() bool { return room() > diskNodeMemory })
}

func TestAFullFileIsFullMemory(t *testing.T) {
	const fits, tooMany = (64<<20*2/3 + diskNodeMemory*3/4) / (valueBytes + 200), 4 * coldKeys
	n := startDiskNode(t, "maxdisk", "64mb")
	set := n.fill(0, tooMany)
	if set < fits || set > fits*5/4 {
		t.Fatalf("%d keys were set, and about %d fit", set, fits)
	}
	n.readAll(set)

	n.do("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
	if refused := n.fill(set, tooMany); refused != tooMany {
		t.Fatalf("the cache has refused key %d", refused)
	}
	if kept := n.do("DBSIZE").Int; kept < fits*9/10 || n.disk.Size() > 64<<20 {
		t.Errorf("the cache keeps %d keys in a file of %d bytes", kept, n.disk.Size())
	}

	n.do("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxdisk", "128mb")
	if refused := n.fill(tooMany, tooMany+2000); refused != tooMany+2000 {
		t.Errorf("key %d was refused with a larger maxdisk", refused)
	}
}

// Goal: alerts and tools, which compare two fields, see that a file is full although only two values fit into each segment.
func TestCapacityLeavesOutTheGapsBetweenLongValues(t *testing.T) {
	n := startDiskNode(t, "maxdisk", "64mb")
	long := strings.Repeat("x", 700_000)
	var err error
	for i := 0; err == nil && i < coldKeys; i++ {
		err = n.pipeline([]string{"SET", strconv.Itoa(i), long})[0].Err()
	}
	if used, capacity := n.info("disk_used_bytes"), n.info("disk_capacity_bytes"); !client.HasCode(err, "OOM") || used < capacity/10*9 {
		t.Errorf("%v, with %d of %d bytes used", err, used, capacity)
	}
}

func TestWhatCannotMoveFillsMemory(t *testing.T) {
	n := startDiskNode(t)
	var err error
	for i := 0; err == nil && i < coldKeys; i++ {
		err = n.pipeline([]string{"RPUSH", "queue", valueOf(i)})[0].Err()
	}
	if !client.HasCode(err, "OOM") || n.info("disk_nothing_to_move") != 1 {
		t.Fatalf("the last push: %v", err)
	}
	n.do("DEL", "queue")
	n.await("the list is freed", func() bool { return n.info("used_memory") < diskNodeMemory/2 })
	n.fillAll()
}

// Goal: a slow command on the slot that has the values does not make the node believe that nothing can move.
func TestALockedSlotIsNoSignOfFullMemory(t *testing.T) {
	n := startDiskNode(t, "maxmemory", "1gb")
	for i := range 1000 {
		n.do("SET", fmt.Sprint("{k}", i), valueOf(i))
	}
	slot := hashslot.Slot([]byte("k"))
	n.store.Lock(slot)
	defer n.store.Unlock(slot)

	collect := func(field string) int64 { return client.Number(client.Fields(n.do("INFO", "memory").Text()), field) }
	n.do("CONFIG", "SET", "maxmemory", strconv.FormatInt(collect("used_memory")*100/94, 10))
	n.await("the hand has gone round", func() bool { return collect("disk_rounds") > 3 })
	if collect("disk_nothing_to_move") != 0 {
		t.Error("the node says that nothing can move")
	}
}

func TestTheFileFollowsTheData(t *testing.T) {
	n := startDiskNode(t, "maxdisk", "1gb")
	n.fillAll()
	for range 4 * coldKeys {
		i := rand.IntN(coldKeys)
		n.fill(i, i+1)
	}
	steady := func() bool { return n.disk.Size() <= n.info("disk_used_bytes")*9/4+12<<20 }
	n.await("the file is small after churn", steady)
	for i := coldKeys / 10; i < coldKeys; i++ {
		n.do("DEL", strconv.Itoa(i))
	}
	n.await("the file has shrunk", steady)
	n.readAll(coldKeys / 10)
}

func TestAScriptDoesNotGatherValuesInMemory(t *testing.T) {
	const keys = 700 // which the file's buffers hold, so none has to stay for lack of one
	n := startDiskNode(t)
	n.fill(0, keys)
	n.chill(keys)
	n.do("CONFIG", "SET", "maxmemory", strconv.FormatInt(n.info("used_memory")+2<<20, 10))
	n.spiller.Tick()
	info := n.do("EVAL", "for i = 0, ARGV[1] - 1 do redis.call('SETRANGE', i, 0, '0') end return redis.call('INFO', 'memory')", "0", strconv.Itoa(keys))
	if cold := client.Number(client.Fields(info.Text()), "disk_values"); cold < keys/2 {
		t.Errorf("only %d values are on the disk at the end of the script", cold)
	}
	n.readAll(keys)
}

func TestLoadsStayWithinTheLimit(t *testing.T) {
	primary := startDiskNode(t, "appendonly", "yes", "auto-aof-rewrite-percentage", "0")
	primary.fillAll()
	digest := primary.do("DEBUG", "DIGEST").Text()
	check := func(n diskNode, when string, load func()) {
		t.Helper()
		n.disk.Before(func(op string) error { // the load is faster than the disk
			if op == "write" {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
		var peak int64
		var watcher sync.WaitGroup
		done := make(chan struct{})
		watcher.Go(func() {
			for {
				select {
				case <-done:
					return
				case <-time.After(100 * time.Microsecond):
					peak = max(peak, n.heap.Used())
				}
			}
		})
		load()
		close(done)
		watcher.Wait()
		if same := n.do("DEBUG", "DIGEST").Text() == digest; !same || peak > diskNodeMemory*3/2 {
			t.Errorf("%s: the same data %v, in at most %d bytes", when, same, peak)
		}
	}

	check(primary, "a reload", func() { primary.do("DEBUG", "RELOAD") })
	check(primary, "a replay", func() { primary.do("DEBUG", "LOADAOF") })
	for _, mode := range []string{"disabled", "swapdb"} {
		replica := startDiskNode(t, "repl-diskless-load", mode)
		replica.fill(coldKeys, 2*coldKeys)
		check(replica, "a full sync with "+mode, func() {
			replica.do("REPLICAOF", "127.0.0.1", fmt.Sprint(primary.Config.Port.Get()))
			replica.await("the link is up", func() bool { return replica.fields()["master_link_status"] == "up" })
			primary.fillAll()
			primary.do("WAIT", "1", "0")
		})
		replica.do("REPLICAOF", "NO", "ONE")
	}
}

func TestMaxDiskCanBeSwitched(t *testing.T) {
	n := startDiskNode(t, "maxdisk", "0")
	if err := n.pipeline([]string{"CONFIG", "SET", "maxdisk", "1mb"})[0].Err(); err == nil {
		t.Error("a tiny maxdisk was accepted")
	}
	set := n.fill(0, coldKeys)
	n.do("CONFIG", "SET", "maxdisk", "128mb")
	if set == coldKeys || n.fill(set, coldKeys) != coldKeys {
		t.Fatalf("%d keys were set without the disk, and not all with it", set)
	}
	n.do("CONFIG", "SET", "maxdisk", "0")
	n.readAll(coldKeys)
	if n.fill(coldKeys, 2*coldKeys) == 2*coldKeys {
		t.Error("values still move")
	}
}

// Such a command must not change a value in place, because it finds one on the disk without its bytes.
func TestCommandsThatReplaceValues(t *testing.T) {
	var names []string
	for _, spec := range startNode(t).engine.Table.All() {
		if spec.ReplacesValues([][]byte{nil, nil, nil}) {
			names = append(names, spec.Full)
		}
	}
	slices.Sort(names)
	if got, want := strings.Join(names, " "), "himport|set mset msetex msetnx psetex restore restore-asking set setex setnx"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
