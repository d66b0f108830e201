package kernel

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

const cgroups = "/sys/fs/cgroup"

// group is a cgroup.
type group struct {
	t   *testing.T
	dir string
}

// newGroup makes a cgroup with a memory limit. The test fails if the kernel kills a process in it.
func newGroup(t *testing.T, limit int64) group {
	if !inGuest {
		t.Skip("TestUnderQEMU runs this in the virtual machine")
	}
	dir, err := os.MkdirTemp(cgroups, "node")
	if err != nil {
		t.Fatal(err)
	}
	g := group{t, dir}
	g.set("memory.max", limit)
	tightest := make(chan string)
	go func() { tightest <- g.watch() }()
	t.Cleanup(func() {
		t.Log("when least could be reclaimed, in MB:", <-tightest)
		events := g.get("memory.events")
		if t.Logf("memory.peak %s, memory.events %s", g.get("memory.peak"), events); !strings.Contains(events, " oom_kill 0") {
			t.Error("the kernel has killed the server")
		}
	})
	return g
}

// watch returns, when the test ends, the state of the group at the time when it had the least memory that
// was free or a clean page of a file.
func (g group) watch() (state string) {
	for least := int64(math.MaxInt64); g.t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
		mb := map[string]int64{}
		for pair := range slices.Chunk(strings.Fields(g.get("memory.stat")+" current "+g.get("memory.current")+" max "+g.get("memory.max")), 2) {
			if n, _ := strconv.ParseInt(pair[1], 10, 64); n >= 1<<20 {
				mb[pair[0]] = n >> 20
			}
		}
		if spare := mb["max"] - mb["current"] + mb["file"] - mb["file_dirty"] - mb["file_writeback"]; spare < least {
			least, state = spare, fmt.Sprint(mb)
		}
	}
	return state
}

func (g group) set(file string, bytes int64) {
	if err := os.WriteFile(g.dir+"/"+file, fmt.Append(nil, bytes), 0); err != nil {
		g.t.Fatal(err)
	}
}

func (g group) get(file string) string {
	text, err := os.ReadFile(g.dir + "/" + file)
	if err != nil {
		g.t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(text)), " ")
}

func (g group) start(args ...string) *proc.Node { return g.startOn(2, args...) }

func (g group) startOn(cores int, args ...string) *proc.Node {
	return proc.StartNode(g.t, proc.Program{Name: "skein", Path: "/init", Skein: true, Procs: cores, Args: []string{g.dir, proc.Binary(g.t), "server"}}, args...)
}

const patience = 5 * time.Minute

func awaitField(t *testing.T, n *proc.Node, field, want string) {
	t.Helper()
	proc.Wait(t, patience, field+" "+want, func() string {
		if !n.Running() {
			t.Fatalf("%s has ended", n)
		}
		if info, err := n.Do("INFO"); err != nil || !strings.Contains(info.(string), "\n"+field+":"+want+"\r") {
			return fmt.Sprint("not yet ", err)
		}
		return ""
	})
}

// A cache with snapshots and an append-only file, whose page cache counts too, stays full and is not killed.
// It follows its limit up and down, and can load its files under that limit.
func TestGuestCacheStaysFull(t *testing.T) {
	g := newGroup(t, 256<<20)
	n := g.start("--maxmemory-policy", "allkeys-lru", "--appendonly", "yes", "--save", "10 1", "--rdbcompression", "no")
	fill := workload.FillCache(t, n, 200<<20, []workload.Sizes{{4000, 4000}, {10_000, 20_000}, {30_000, 60_000}})
	fill.StayedFull(t)
	if saves, rewrites := n.InfoInt("persistence", "rdb_saves"), n.InfoInt("persistence", "aof_rewrites"); saves == 0 || rewrites == 0 {
		t.Errorf("only %d snapshots and %d rewrites were made", saves, rewrites)
	}
	if strings.Contains(g.get("memory.events"), " max 0 ") {
		t.Error("the cgroup has never reached its limit, so the kernel had nothing to enforce")
	}

	g.set("memory.max", 384<<20)
	awaitField(t, n, "mem_container_limit", strconv.Itoa(384<<20))
	if more := workload.FillCache(t, n, 150<<20, []workload.Sizes{{10_000, 10_000}}); more.Peak < fill.Peak+100<<20 {
		t.Errorf("with 128 MB more, the data has grown from %d MB to %d MB", fill.Peak>>20, more.Peak>>20)
	}
	g.set("memory.high", 320<<20)
	awaitField(t, n, "mem_container_limit", strconv.Itoa(320<<20))
	proc.Wait(t, patience, "the process fits memory.high", func() string {
		if resident := n.Resident(); resident > 310<<20 {
			return fmt.Sprint(resident>>20, " MB")
		}
		return ""
	})
	g.set("memory.max", 320<<20)
	workload.FillCache(t, n, 100<<20, []workload.Sizes{{8000, 9000}}).StayedFull(t)

	n.Must("CONFIG", "SET", "save", "")
	awaitField(t, n, "aof_rewrite_in_progress", "0")
	n.Do("BGREWRITEAOF") // as the log advises after a lower limit; this fails if one has just begun by itself
	awaitField(t, n, "aof_rewrite_scheduled", "0")
	awaitField(t, n, "aof_rewrite_in_progress", "0")
	n.Must("CONFIG", "SET", "auto-aof-rewrite-percentage", "0")
	workload.FillCache(t, n, 100<<20, []workload.Sizes{{20_000, 20_000}}).StayedFull(t) // the load makes these holes again
	keys := n.Must("DBSIZE").(int64)
	n.Stop()
	n.Launch()
	awaitField(t, n, "loading", "0")
	if loaded := n.Must("DBSIZE").(int64); loaded < keys/10*9 {
		t.Errorf("%d of %d keys are left after a restart", loaded, keys)
	}
}

// A small container without a CPU limit sees all the cores of a large machine.
func TestGuestManyCores(t *testing.T) {
	for _, mb := range []int64{128, 256} {
		t.Run(fmt.Sprint(mb, "MB"), func(t *testing.T) {
			n := newGroup(t, mb<<20).startOn(192, "--maxmemory-policy", "allkeys-lru")
			workload.FillCache(t, n, mb<<19, []workload.Sizes{{256, 8000}, {256, 32_000}, {16_000, 32_000}})
			if cores, evicted := n.InfoInt("server", "skein_cores"), n.InfoInt("stats", "evicted_keys"); cores != mb/32 || evicted == 0 {
				t.Errorf("the server has %d processors, want %d, and has evicted %d keys", cores, mb/32, evicted)
			}
		})
	}
}

// A server that consists of one big value can save it, load it, and send it to a replica with the same limit.
func TestGuestBigValue(t *testing.T) {
	for name, create := range map[string][]any{"filter": {"BF.RESERVE", "big", 0.01, 130_000_000}, "bitmap": {"SETBIT", "big", 170 << 23, 1}} {
		t.Run(name, func(t *testing.T) {
			n := newGroup(t, 256<<20).start("--repl-diskless-sync-delay", "0")
			n.Must(create...)
			size := n.Text("MEMORY", "USAGE", "big")
			n.Must("BGSAVE")
			awaitField(t, n, "rdb_bgsave_in_progress", "0")
			n.Stop()
			n.Launch()
			awaitField(t, n, "loading", "0")
			replica := newGroup(t, 256<<20).start("--replicaof", "127.0.0.1", strconv.Itoa(n.Port))
			awaitField(t, replica, "master_link_status", "up")
			if got := replica.Text("MEMORY", "USAGE", "big"); len(got) != len(size) || got[:2] != size[:2] {
				t.Errorf("the value took %s bytes, and takes %s on the replica", size, got)
			}
		})
	}
}
