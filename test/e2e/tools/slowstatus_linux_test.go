package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// A drill makes a cluster slow in one way. As soon as the node that suffers has noticed, one run of "skein status"
// must name that cause and no other, with the exit code of a healthy cluster.

// drill is one of them, with the clients that it has started.
type drill struct {
	*testing.T
	cluster *proc.Cluster
	node    *proc.Node // the primary of drillKey
	waiter  *proc.Node // whose clients wait; usually node

	over    atomic.Bool
	clients sync.WaitGroup
}

// drillKey is in slot 3300, which the first shard has.
const drillKey = "b"

type drillKind struct {
	name, cause string
	long        bool // only without -short
	start       func(*drill) (finding string)
}

var drillKinds = []drillKind{
	{"a slow command", "lock", false, (*drill).slowCommand},
	{"a script that is running", "lock", false, (*drill).runningScript},
	{"a starved replica", "replica", false, (*drill).starvedReplica},
	{"a pause", "pause", false, (*drill).pause},
	{"a slow shard behind the proxy port", "lock", false, (*drill).slowShard},
	{"a slow command at a replica", "replica", false, (*drill).blockedReplica},
	{"a pause behind the proxy port", "node", false, (*drill).pausedShard},
	{"a pause at a replica", "replica", true, (*drill).pausedReplica},
	{"a starved primary", "cpu", true, (*drill).starvedPrimary},
	{"KEYS", "lock", true, (*drill).keys},
	{"slow scripts", "lock", true, (*drill).slowScripts},
	{"a hot key", "lock", true, (*drill).hotKey},
	{"a slow disk", "aof", true, (*drill).slowDisk},
	{"eviction", "memory", true, (*drill).eviction},
	{"a CPU quota", "cpu", true, (*drill).cpuQuota},
}

func TestStatusSaysWhyThreeMachinesAreSlow(t *testing.T) { runDrills(t, []int{2}) }

func TestStatusSaysWhyThreeShardsAreSlow(t *testing.T) {
	proc.Long(t)
	runDrills(t, []int{1, 1, 1})
}

func runDrills(t *testing.T, replicas []int) {
	// The time limits are long, so that no drill causes a failover or removes a replica.
	cluster := proc.FormShards(t, replicas, "--cluster-safe-writes", "yes", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--proxy-port", proc.OwnProxyPort,
		"--cluster-node-timeout", "60000", "--cluster-safe-replica-timeout", "60000", "--busy-reply-threshold", "600000", "--latency-monitor-threshold", "10")
	if len(replicas) == 1 { // as "skein cluster create" does
		cluster.Nodes[0].Must("CLUSTER", "VOTERS", "AUTO")
		proc.Wait(t, proc.Patience, "the replicas vote", func() string {
			if out, err := proc.Run(t, proc.Patience, "", proc.Binary(t), "status", "--strict", cluster.Nodes[1].Addr()); err != nil {
				return out
			}
			return ""
		})
	}

	run := func(name string, long bool, do func(*drill)) {
		t.Run(name, func(t *testing.T) {
			if long {
				proc.Long(t)
			}
			d := &drill{T: t, cluster: cluster, node: cluster.Nodes[0], waiter: cluster.Nodes[0]}
			defer d.end()
			d.forget()
			do(d)
		})
	}

	for _, kind := range drillKinds {
		run(kind.name, kind.long, func(d *drill) { d.check(kind.cause, kind.start(d)) })
	}
	run("a busy cluster is not slow", true, (*drill).busy)
}

// check waits until the node has noticed a cause, and compares the first status with the pattern of a finding.
func (d *drill) check(cause, finding string) {
	proc.Wait(d, proc.Patience, "the node notices", func() string {
		if info := d.waiter.Text("INFO", "waitstats"); !strings.Contains(info, "\ndelay_"+cause+":") {
			return info
		}
		return ""
	})

	found := d.status()
	if cause != "cpu" { // the machine that runs the test may really be that busy
		found = slices.DeleteFunc(found, regexp.MustCompile(`^\S+ \S+ is short of CPU time: it stood still`).MatchString)
	}
	d.Log(found)
	if len(found) != 1 || !regexp.MustCompile(`^\S+ `+d.waiter.Addr()+" .*"+finding).MatchString(found[0]) {
		d.Errorf("findings %q, want only %q", found, finding)
	}
	if text := d.waiter.Text("LATENCY", "DOCTOR"); !strings.HasPrefix(text, "This node ") {
		d.Errorf("LATENCY DOCTOR: %s", text)
	}
}

// status returns the findings of "skein status", which must exit with 0.
func (d *drill) status() (findings []string) {
	out, err := proc.Run(d, proc.Patience, "", proc.Binary(d), "status", "--json", d.cluster.Nodes[1].Addr())
	var report struct {
		Verdict  string
		Findings []struct{ Text string }
	}
	if err != nil || json.Unmarshal([]byte(out), &report) != nil {
		d.Fatalf("status: %v\n%s", err, out)
	}

	for _, f := range report.Findings {
		findings = append(findings, f.Text)
	}
	if strings.Contains(report.Verdict, "slow") != (len(findings) > 0) {
		d.Errorf("the verdict is %q, with the findings %q", report.Verdict, findings)
	}
	return findings
}

// forget clears what the nodes know of earlier waits.
func (d *drill) forget() {
	for _, n := range d.cluster.Nodes {
		n.Must("CONFIG", "RESETSTAT")
		n.Must("LATENCY", "RESET")
		n.Must("SLOWLOG", "RESET")
	}
}

// set changes a setting on all nodes, until the drill ends.
func (d *drill) set(name string, value any) {
	was := d.node.Client().ConfigGet(context.Background(), name).Val()[name]
	for _, n := range d.cluster.Nodes {
		n.Must("CONFIG", "SET", name, value)
		d.Cleanup(func() { n.Must("CONFIG", "SET", name, was) })
	}
}

func (d *drill) end() {
	d.over.Store(true)
	d.node.Must("CONFIG", "SET", "busy-reply-threshold", 1) // SCRIPT KILL waits for that
	d.node.Do("SCRIPT", "KILL")
	d.clients.Wait()
	d.node.Must("CONFIG", "SET", "busy-reply-threshold", 600_000)
}

// send has so many clients repeat a command, with a rest after each reply.
func (d *drill) send(addr string, clients int, rest time.Duration, args ...any) {
	c := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, PoolSize: clients, MaxRetries: -1, ReadTimeout: proc.Patience, DisableIdentity: true})
	d.Cleanup(func() { c.Close() })
	for range clients {
		d.clients.Go(func() {
			ctx, conn := context.Background(), c.Conn()
			defer conn.Close()
			for ; !d.over.Load(); time.Sleep(rest) {
				if err := conn.Do(ctx, args...).Err(); err != nil && err != redis.Nil && !d.over.Load() {
					d.Errorf("%v: %v", args[0], err)
					return
				}
			}
			conn.Ping(ctx) // its last wait is counted by then, and not during the next drill
		})
	}
}

func (d *drill) write(addr string) { d.send(addr, 4, 10*time.Millisecond, "SET", drillKey, "v") }

// awaitWaits returns when the node has counted the waits for a cause, of which one was long enough for an event.
func (d *drill) awaitWaits(cause string) {
	proc.Wait(d, proc.Patience, "the event", func() string {
		if latest := fmt.Sprint(d.waiter.Must("LATENCY", "LATEST")); !strings.Contains(latest, "wait-"+cause) {
			return latest
		}
		return ""
	})
}

// block keeps all locks for so long that the clients are sure to notice, and returns when they have their replies.
func (d *drill) block() {
	proc.Wait(d, proc.Patience, "a wait for the command", func() string {
		d.node.Must("DEBUG", "SLEEP", 1.5)
		if info := d.node.Text("INFO", "waitstats"); !strings.Contains(info, "\ndelay_lock:") {
			return info
		}
		return ""
	})
}

func (d *drill) slowCommand() string {
	d.write(d.node.Addr())
	d.block()
	d.awaitWaits("lock")
	for _, e := range d.node.Client().SlowLogGet(context.Background(), -1).Val() {
		if e.Args[0] == "SET" && e.Duration > time.Second {
			d.Errorf("the slow log has a victim: %v", e)
		}
	}
	return `for DEBUG from client 127.0.0.1:\d+ \(user default\), which ran for`
}

func (d *drill) slowShard() string {
	entry := d.cluster.Nodes[1]
	d.write(entry.ProxyAddr())
	d.block()
	proc.Wait(d, proc.Patience, "the first node names the owner", func() string {
		if text := entry.Text("LATENCY", "DOCTOR"); !strings.Contains(text, "for node "+d.node.Addr()) {
			return text
		}
		return ""
	})
	return "for DEBUG from .* Clients of " + entry.Addr() + " wait for this node too"
}

func (d *drill) runningScript() string {
	d.clients.Go(func() { d.node.Do("EVAL", "while true do end", 1, drillKey) })
	d.write(d.node.Addr())
	proc.Wait(d, proc.Patience, "the script is named", func() string { // on a busy machine, it does not always answer in time
		if text := d.node.Text("LATENCY", "DOCTOR"); !strings.Contains(text, "for EVAL from client 127.0.0.1:") {
			return text
		}
		return ""
	})
	return "a script that is still running"
}

func (d *drill) starvedReplica() string {
	replica := d.cluster.Replicas(d.node)[0]
	d.write(d.node.Addr())
	d.starve(replica, 150*time.Millisecond)
	return "for replica " + replica.Addr() + " to confirm writes"
}

// starvedPrimary has stops that are shorter than the interval of the timer that notices them.
func (d *drill) starvedPrimary() string {
	d.starve(d.node, 95*time.Millisecond)
	return "is short of CPU time: it stood still"
}

func (d *drill) starve(n *proc.Node, stop time.Duration) {
	d.clients.Go(func() {
		for !d.over.Load() {
			n.Signal(syscall.SIGSTOP)
			time.Sleep(stop)
			n.Signal(syscall.SIGCONT)
			time.Sleep(10 * time.Millisecond)
		}
	})
}

func (d *drill) blockedReplica() string {
	replica := d.cluster.Replicas(d.node)[0]
	d.write(d.node.Addr())
	replica.Must("DEBUG", "SLEEP", 1.5)
	d.awaitWaits("replica")
	d.node.Must("SET", drillKey, "v") // the replica has counted its wait by then
	return "for replica " + replica.Addr() + " to confirm writes. That replica has had to wait for DEBUG from client"
}

func (d *drill) pausedReplica() string {
	replica := d.cluster.Replicas(d.node)[0]
	d.write(d.node.Addr())
	replica.Must("CLIENT", "PAUSE", 1500, "WRITE")
	time.Sleep(1500 * time.Millisecond)
	return "for replica " + replica.Addr() + " to confirm writes. That replica has had to wait for the end of CLIENT PAUSE"
}

// pausedShard has clients only at another node, so the paused node sees no wait.
func (d *drill) pausedShard() string {
	owner := d.node
	d.waiter = d.cluster.Nodes[1]
	owner.Must("CLIENT", "PAUSE", 1500, "WRITE")
	d.write(d.waiter.ProxyAddr())
	d.awaitWaits("node")
	return "for the end of CLIENT PAUSE at node " + owner.Addr()
}

func (d *drill) pause() string {
	d.write(d.node.Addr())
	d.node.Must("CLIENT", "PAUSE", 1500, "WRITE")
	d.awaitWaits("pause")
	return "for the end of CLIENT PAUSE"
}

// fill adds a million small keys, until the drill ends.
func (d *drill) fill() {
	d.node.Must("DEBUG", "POPULATE", 1_000_000, "{"+drillKey+"}")
	d.Cleanup(func() { d.node.Must("FLUSHALL") })
	d.forget()
}

func (d *drill) keys() string {
	d.fill()
	d.send(d.node.Addr(), 200, 10*time.Millisecond, "GET", drillKey)
	d.send(d.node.Addr(), 1, 20*time.Millisecond, "KEYS", "*nothing*")
	return "KEYS from client 127.0.0.1:"
}

func (d *drill) slowScripts() string {
	d.write(d.node.Addr())
	d.send(d.node.Addr(), 1, 20*time.Millisecond, "EVAL", "for i = 1, 2e7 do end", 1, drillKey)
	return "(EVAL from client 127.0.0.1:|a script that is still running)"
}

func (d *drill) hotKey() string {
	if d.node.InfoInt("server", "skein_cores") == 1 {
		d.Skip("with one processor, quick commands queue in their sockets and not at a lock")
	}
	const hot = "{f}hot" // not the slot of drillKey, which earlier drills have made the busiest key
	d.node.Must("SETRANGE", hot, 8<<20, "x")
	d.Cleanup(func() { d.node.Must("DEL", hot) })
	d.forget()
	d.send(d.node.Addr(), 200, 0, "BITCOUNT", hot)
	return `for the lock of slot 3168. Its key "` + hot
}

// slowDisk has strace delay each fsync.
func (d *drill) slowDisk() string {
	tracer := exec.Command("strace", "-f", "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=150000", "-p", strconv.Itoa(d.node.PID()))
	if err := proc.Start(tracer); err != nil {
		d.Skip("needs strace: ", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- tracer.Wait() }()
	select {
	case err := <-ended:
		d.Skip("strace cannot attach: ", err)
	case <-time.After(time.Second):
	}

	d.set("appendfsync", "always")
	d.Cleanup(func() {
		tracer.Process.Signal(syscall.SIGTERM)
		<-ended
	})
	d.write(d.node.Addr())
	d.awaitWaits("aof")
	if latest := fmt.Sprint(d.node.Must("LATENCY", "LATEST")); !strings.Contains(latest, "aof-fsync-always") {
		d.Errorf("LATENCY LATEST: %s", latest)
	}
	return "for its disk to write the append-only file"
}

// eviction lets each big value displace many small keys.
func (d *drill) eviction() string {
	d.fill()
	d.set("maxmemory-policy", "allkeys-lru")
	d.set("maxmemory-samples", 64)
	d.set("maxmemory-eviction-tenacity", 100)
	d.set("maxmemory", d.node.InfoInt("memory", "used_memory"))
	d.forget()
	d.send(d.node.Addr(), 1, 0, "APPEND", drillKey, strings.Repeat("v", 256<<10))
	d.awaitWaits("memory")
	if latest := fmt.Sprint(d.node.Must("LATENCY", "LATEST")); !strings.Contains(latest, "eviction-cycle") {
		d.Errorf("LATENCY LATEST: %s", latest)
	}
	return "for the eviction of keys"
}

// cpuQuota moves the node into a control group below the test's own that may use a tenth of a core.
func (d *drill) cpuQuota() string {
	text, _ := os.ReadFile("/proc/self/cgroup")
	top, file := "", "cpu.max"
	for line := range strings.Lines(string(text)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if slices.Contains(strings.Split(f[1], ","), "cpu") {
			top, file = "/sys/fs/cgroup/cpu"+f[2], "cpu.cfs_quota_us"
			break
		}
		if f[1] == "" {
			top = "/sys/fs/cgroup" + f[2]
		}
	}

	group, pid := filepath.Join(top, fmt.Sprint("skein-test-", os.Getpid())), strconv.Itoa(d.node.PID())
	if err := os.Mkdir(group, 0o755); err != nil {
		d.Skip("needs a control group of its own: ", err)
	}
	d.Cleanup(func() {
		os.WriteFile(filepath.Join(top, "cgroup.procs"), []byte(pid), 0o644)
		if err := os.Remove(group); err != nil {
			d.Error(err)
		}
	})
	for _, set := range [][2]string{{file, "10000"}, {"cgroup.procs", pid}} {
		if err := os.WriteFile(filepath.Join(group, set[0]), []byte(set[1]), 0o644); err != nil {
			d.Skip("needs a control group that rules processors: ", err)
		}
	}

	d.send(d.node.Addr(), 20, 0, "SET", drillKey, "v")
	time.Sleep(5 * time.Second) // the first stalls come before the node reads the group's statistics
	return "is short of CPU time: its CPU quota has stopped it"
}

// busy has clients at full speed at both ports for longer than a node remembers its waits.
func (d *drill) busy() {
	d.send(d.node.Addr(), 20, 0, "SET", drillKey, "v")
	for i, key := range []string{"a", "b", "c"} {
		d.send(d.cluster.Nodes[i].ProxyAddr(), 10, 0, "SET", key, "v")
		d.send(d.cluster.Nodes[i].ProxyAddr(), 10, 0, "GET", key+"x")
	}
	for range 6 {
		time.Sleep(2 * time.Second)
		if found := d.status(); len(found) > 0 {
			d.Fatalf("findings: %q", found)
		}
	}
}
