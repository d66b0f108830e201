package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
)

// smallWithDisk makes nodes whose memory holds a third of what writePages writes.
var smallWithDisk = []string{"--maxmemory", "10mb", "--maxdisk", "128mb", "--repl-backlog-size", "16kb", "--repl-diskless-sync-delay", "0"}

const pages = 3000

func page(i int) string { return strings.Repeat(fmt.Sprintf("%010d", i), 1000) }

// writePages writes strings to the first shard.
func writePages(n *proc.Node) {
	for i := range pages {
		n.Must("SET", fmt.Sprint("{b}", i), page(i))
	}
}

func checkPages(t *testing.T, n *proc.Node) {
	t.Helper()
	for i := range pages {
		if got := n.Text("GET", fmt.Sprint("{b}", i)); got != page(i) {
			t.Fatalf("%s: page %d is %.20q", n, i, got)
		}
	}
}

// Goal: the tools count the disk of a target, and the values on that of a source.
func TestToolsKnowAboutMaxDisk(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1, 0}, append([]string{"--cluster-node-timeout", "60000"}, smallWithDisk...)...)
	a, b, replica := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	writePages(a)
	proc.WaitForSync(t, a, replica)

	backup := t.TempDir()
	skeinSays(t, true, "", "backup", "redis://"+a.Addr(), backup)
	single := proc.StartNode(t, proc.Skein(t), "--maxmemory", "10mb")
	skeinSays(t, false, "raise its maxmemory", "restore", "--yes", backup, "redis://"+single.Addr())
	single.Must("CONFIG", "SET", "maxdisk", "128mb")
	skeinSays(t, true, "", "restore", "--yes", backup, "redis://"+single.Addr())
	checkPages(t, single)

	queues, fresh := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t), smallWithDisk...)
	for i := range pages {
		queues.Must("RPUSH", fmt.Sprint("queue", i%10), page(i))
	}
	skeinSays(t, false, "for keys and large collections", "import", "--now", "--stopped", "redis://"+queues.Addr(), "redis://"+fresh.Addr())

	queues.Must("FLUSHALL")
	for i := range pages {
		queues.Must("RPUSH", "queue", page(i))
	}
	queues.Must("EVAL", "for i = 1, 100000 do redis.call('SET', i, i) end return 1", 0) // so that no sample has the queue
	skeinSays(t, false, "for keys and large collections", "import", "--now", "--stopped", "redis://"+queues.Addr(), "redis://"+fresh.Addr())

	replica.Must("CONFIG", "SET", "maxdisk", "0")
	skeinSays(t, false, "has maxdisk, but its replica "+replica.Addr()+" does not. The data takes", "status", a.Addr())
	replica.Must("CONFIG", "SET", "maxdisk", "128mb")

	move := []string{"cluster", "move", "--yes", a.Addr(), "--from", a.Addr(), "--to", b.Addr(), fmt.Sprintf("%d-%[1]d", hashslot.Slot([]byte("b")))}
	b.Must("CONFIG", "SET", "maxdisk", "0")
	skeinSays(t, false, "which exceeds its maxmemory", move...)
	b.Must("CONFIG", "SET", "maxdisk", "128mb")
	pushQueue := func(n *proc.Node, key string, pages int) {
		for i := range pages {
			n.Must("RPUSH", key, page(i))
		}
	}
	pushQueue(a, "{b}queue", 600) // one key among thousands, which fits into the target only without its own queue
	pushQueue(b, "{a}queue", 600)
	skeinSays(t, false, "for keys and large collections", move...)
	b.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	skeinSays(t, false, "cannot evict enough keys", move...)
	b.Must("DEL", "{a}queue")
	skeinSays(t, true, "", move...)
	checkPages(t, b)
}

func TestADamagedDiskEndsTheNodeAndItsReplicaTakesOver(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1, 0, 0}, smallWithDisk...)
	primary, replica := c.Nodes[0], c.Nodes[3]
	writePages(primary)
	proc.WaitForSync(t, primary, replica)

	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", primary.PID()))
	for _, path := range descriptors {
		if name, _ := os.Readlink(path); strings.Contains(name, "temp-values-") {
			if err := os.WriteFile(path, make([]byte, 64<<20), 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	var err error
	for i := 0; i < pages && err == nil; i++ {
		var got any
		got, err = primary.Do("GET", fmt.Sprint("{b}", i))
		if err == nil && got != page(i) {
			t.Fatalf("page %d is %.20q", i, got)
		}
	}
	if err == nil {
		t.Fatal("the damage was not noticed")
	}
	if code, log := primary.Exit(), primary.Log(); code != 1 || !strings.Contains(log, "The disk of maxdisk is damaged") || strings.Contains(log, "This is a bug") {
		t.Errorf("the node has ended with %d after:\n%s", code, log)
	}

	replica.WaitSet("{b}after", 1)
	checkPages(t, replica)
}

// Goal: a client of the proxy port that waits for the owner's disk does not hold up the others, with which it shares a link.
func TestASlowDiskDoesNotHoldUpASharedLink(t *testing.T) {
	t.Parallel()
	const delayMicros = "5000000"
	c := proc.FormShards(t, []int{0, 0}, "--proxy-port", proc.OwnProxyPort, "--proxy-timeout", "120000", "--maxmemory", "10mb", "--maxdisk", "128mb", "--debug-disk-delay", delayMicros)
	owner := c.Nodes[0]
	owner.Must("SET", "{b}cold", page(0))
	owner.Must("SET", "{b}hot", "v")
	owner.Must("CONFIG", "SET", "maxmemory", "1")
	proc.Wait(t, proc.Patience, "the value to move", func() string { return strings.TrimPrefix(owner.Info("memory")["disk_values"], "1") })
	owner.Must("CONFIG", "SET", "maxmemory", "10mb")
	writePages(owner) // so that its segment is written

	proxy := redis.NewClient(&redis.Options{Addr: c.Nodes[1].ProxyAddr(), MaxRetries: -1, ReadTimeout: proc.Patience})
	defer proxy.Close()
	cold := make(chan *redis.StringCmd, 1)
	go func() { cold <- proxy.Get(t.Context(), "{b}cold") }()
	waiting := func() string { return client.Pairs(owner.Info("waitstats")["waitstat_disk"])["waiting"] }
	proc.Wait(t, proc.Patience, "the read to wait", func() string { return strings.TrimPrefix(waiting(), "1") })

	if got := proxy.Get(t.Context(), "{b}hot"); got.Val() != "v" || owner.InfoInt("memory", "disk_reads") != 0 {
		t.Errorf("the hot key has waited for the cold one: %v", got)
	}
	if got := <-cold; got.Val() != page(0) {
		t.Errorf("the cold key: %.20q, %v", got.Val(), got.Err())
	}
}

// Goal: the checks before a restore send no value for which a cache has to evict.
func TestARefusedRestoreEvictsNothing(t *testing.T) {
	t.Parallel()
	source := proc.StartNode(t, proc.Skein(t), "--rdbcompression", "no")
	for i := range 1500 {
		source.Must("RPUSH", "queue", page(i))
	}
	source.Must("SAVE")
	cache := proc.StartNode(t, proc.Skein(t), "--maxmemory", "10mb", "--maxmemory-policy", "allkeys-lru")
	for i := range 300 {
		cache.Must("SET", i, page(i))
	}
	skeinSays(t, false, "maxmemory", "restore", "--yes", "--merge", source.Path("dump.rdb"), "redis://"+cache.Addr())
	if evicted := cache.InfoInt("stats", "evicted_keys"); evicted != 0 {
		t.Errorf("%d keys were evicted", evicted)
	}
}
