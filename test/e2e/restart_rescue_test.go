package e2e

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// Tests of the procedures with which people rescue their data, and of nodes that start in turn.

func awaitReason(t *testing.T, n *proc.Node, code string) {
	t.Helper()
	proc.Wait(t, proc.Patience, "the reason code "+code, func() string {
		if info, err := n.ClusterInfo(); info["cluster_reason_code"] != code {
			return fmt.Sprint(info["cluster_state_reason"], err)
		}
		return ""
	})
}

// The replica is down while the primary serves a backup and restarts. Its data then has as many keys, and later writes.
func TestServedRestoreOutlastsRestarts(t *testing.T) {
	t.Parallel()
	for _, restart := range []string{"crash", "with the append-only file"} {
		t.Run(restart, func(t *testing.T) {
			t.Parallel()
			if restart != "crash" {
				proc.Long(t)
			}
			_, p, r := formFirstShard(t, withSaves...)
			setKeys(p, "{bar}", 20)
			p.Must("SAVE")
			backup := readWhole(t, p.Path("dump.rdb"))
			setKeys(p, "{bar}mistake", 5)
			proc.WaitForSync(t, p, r)
			r.Stop()
			p.Stop()
			writeWhole(t, p.Path("dump.rdb"), backup)

			p.Start()
			awaitKeys(t, 20, p)
			proc.Wait(t, proc.Patience, "the choice is on disk", func() string {
				_, err := os.Stat(p.Path("dump.rdb.accepted"))
				return strings.TrimPrefix(fmt.Sprint(err), "<nil>")
			})
			if restart == "crash" {
				p.Kill()
			} else {
				p.Must("CONFIG", "SET", "appendonly", "yes")
				waitBase(t, p)
				p.Stop()
				p.Args = slices.Concat(p.Args, withAOF)
			}

			r.Start()
			p.Start()
			awaitKeys(t, 20, p, r)
			if got := keysSetAside(t, r, "dump.rdb.aside"); got != "25" {
				t.Errorf("the replica's copy has %s keys", got)
			}
		})
	}
}

// The primary gets all its files back, with their stamps, so nothing tells it of the restore.
func TestFlushedReplicaDoesNotUndoARestoredVolume(t *testing.T) {
	t.Parallel()
	_, p, r := formFirstShard(t, withAOF...)
	setKeys(p, "{bar}", 20)
	files := map[string][]byte{"appendonlydir/appendonly.aof.1.incr.aof": nil, "dump.rdb.stamp": nil}
	for name := range files {
		files[name] = readWhole(t, p.Path(name))
	}
	p.Must("FLUSHALL")
	p.Must("SET", "{bar}new", 1)
	proc.WaitForSync(t, p, r)
	r.Stop()
	p.Stop()
	for name, content := range files {
		writeWhole(t, p.Path(name), content)
	}

	r.Start()
	p.Start()
	awaitKeys(t, 20, p, r)
	if got := keysSetAside(t, r, "appendonlydir.aside"); got != "1" {
		t.Errorf("the replica's copy has %s keys", got)
	}
}

// After a power cut only one shard starts, and its primary has the older snapshot.
func TestWaitingPrimaryAnswersAndChangesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ first, safe string }{{"replica", "no"}, {"primary", "no"}, {"replica", "yes"}} {
		t.Run(tt.first+" first, safe writes "+tt.safe, func(t *testing.T) {
			t.Parallel()
			c, p, r := formFirstShard(t, append([]string{"--cluster-safe-writes", tt.safe}, withSaves...)...)
			setKeys(p, "{bar}", 20)
			p.Must("EVAL", "for i = 1, 200 do redis.call('SET', KEYS[1] .. i, 1, 'PX', 2000) end return 1", 1, "{bar}session")
			p.Must("SAVE")
			saved := readWhole(t, p.Path("dump.rdb"))
			p.Must("SET", "{bar}new", 1)
			proc.WaitForSync(t, p, r)
			r.Must("SAVE")
			for _, n := range slices.Concat([]*proc.Node{p, r}, c.Nodes) {
				n.Kill()
			}

			if tt.first == "replica" {
				r.Start()
			}
			p.Start()
			offset := p.Info("replication")["master_repl_offset"]
			p.Must("CONFIG", "SET", "maxmemory", 1, "maxmemory-policy", "allkeys-random")
			p.Do("RANDOMKEY")
			if reply, err := p.Do("GET", "{bar}0"); err == nil {
				t.Errorf("GET gives %v", reply)
			}
			if out, err := proc.Run(t, proc.Patience, "", proc.Binary(t), "ping", "--ready", "--allow-read-only", "--allow-lost-shard", p.Addr()); err == nil {
				t.Errorf("skein ping --ready: %s", out)
			}
			if out, err := proc.Run(t, proc.Patience, "", proc.Binary(t), "cli", "-p", fmt.Sprint(p.Port), "--rdb", p.Path("copy.rdb")); err != nil {
				t.Errorf("--rdb: %v\n%s", err, out)
			}
			for _, options := range [][]string{{"capa", "eof"}, {"capa", "eof", "capa", "skein-observer", "rdb-only", "1"}} {
				follower := p.Raw(2)
				follower.Do(append([]string{"REPLCONF"}, options...)...)
				if reply := follower.Do("SYNC"); !strings.Contains(reply, "LOADING") {
					t.Errorf("SYNC after %v gives %q", options, reply)
				}
			}
			if got := p.Info("replication")["master_repl_offset"]; got != offset {
				t.Errorf("the offset has gone from %s to %s", offset, got)
			}
			p.Stop()
			if !slices.Equal(readWhole(t, p.Path("dump.rdb")), saved) {
				t.Error("the primary has replaced its snapshot")
			}

			for _, n := range []*proc.Node{r, p, c.Nodes[1], c.Nodes[2]} {
				if !n.Running() {
					n.Launch()
				}
			}
			proc.Wait(t, proc.Patience, "the newer key is served", func() string {
				return strings.TrimPrefix(fmt.Sprint(r.Do("GET", "{bar}new")), "1<nil>")
			})
		})
	}
}

func TestOperatorResetsAWaitingPrimary(t *testing.T) {
	t.Parallel()
	c, p, r := formFirstShard(t, withSaves...)
	p.Must("SAVE")
	p.Must("SET", "{bar}new", 1)
	proc.WaitForSync(t, p, r)
	r.Must("SAVE")
	for _, n := range c.Nodes {
		n.Kill()
	}
	r.Start()
	awaitStatus := superviseBySystemd(t, p)
	p.Start()
	awaitStatus("STATUS=Not serving yet: ", "\nREADY=1\n")

	p.Must("FLUSHALL")
	p.Must("CLUSTER", "RESET")
	p.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	p.WaitSet("k", 1)
	awaitStatus("STATUS=Ready to accept connections", "\n")
}

// superviseBySystemd stands in for systemd from the node's next start on. await reads messages until one has that beginning and end.
func superviseBySystemd(t *testing.T, n *proc.Node) (await func(prefix, suffix string)) {
	t.Helper()
	socket, err := net.ListenPacket("unixgram", n.Path("notify"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	n.Program.Path, n.Program.Args = "env", slices.Concat([]string{"NOTIFY_SOCKET=" + n.Path("notify"), n.Program.Path}, n.Program.Args)
	n.Args = slices.Concat(n.Args, []string{"--supervised", "systemd"})

	return func(prefix, suffix string) {
		t.Helper()
		socket.SetReadDeadline(time.Now().Add(proc.Patience))
		buf := make([]byte, 1024)
		for last := ""; !strings.HasPrefix(last, prefix) || !strings.HasSuffix(last, suffix); {
			size, _, err := socket.ReadFrom(buf)
			if err != nil {
				t.Fatalf("systemd was last told %q, want %q ... %q: %v", last, prefix, suffix, err)
			}
			last = string(buf[:size])
		}
	}
}

func TestReloadedSnapshotReachesTheReplica(t *testing.T) {
	t.Parallel()
	p := proc.StartNode(t, proc.Skein(t), withAOF...)
	r := proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", fmt.Sprint(p.Port))
	setKeys(p, "k", 20)
	p.Must("SAVE")
	p.Must("DEL", "k0")
	proc.WaitForSync(t, p, r)

	p.Must("DEBUG", "RELOAD", "NOSAVE")
	p.Must("SET", "after", 1)
	proc.WaitForSync(t, p, r)
	proc.CompareKeys(t, 1, p, r)

	// The append-only file lacks the reload, so the replica must not continue from it.
	p.Stop()
	p.Start()
	p.Must("SET", "restarted", 1)
	proc.WaitForSync(t, p, r)
	proc.CompareKeys(t, 1, p, r)
}

func TestSwitchedOffAOFOutlastsTheSaves(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--appendonly", "yes")
	setKeys(n, "k", 20)
	backup := t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(n.Path("appendonlydir"))); err != nil {
		t.Fatal(err)
	}
	n.Must("DEL", "k0")
	n.Must("CONFIG", "SET", "appendonly", "no")
	n.Must("DEL", "k1")
	n.Must("SAVE")
	n.Must("SAVE")
	if got := keysSetAside(t, n, "appendonlydir.aside"); got != "19" {
		t.Errorf("the copy has %s keys", got)
	}

	os.RemoveAll(n.Path("appendonlydir"))
	if err := os.CopyFS(n.Path("appendonlydir"), os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	n.Must("SAVE")
	n.Stop()
	n.Start()
	if got := n.Text("DBSIZE"); got != "20" {
		t.Errorf("%s keys are loaded from the file that was put in place", got)
	}

	n.Stop()
	os.RemoveAll(n.Path("appendonlydir"))
	n.Start()
	if _, line, _ := strings.Cut(n.Log(), "There is no append-only file yet"); !strings.Contains(line, " age=") {
		t.Error("the log does not give the age of dump.rdb")
	}
}

func TestReplicaWithoutAPositionIsSentinelsLastChoice(t *testing.T) {
	t.Parallel()
	p := proc.StartNode(t, proc.Skein(t), withSaves...)
	setKeys(p, "k", 20)
	p.Stop() // it has had no replica, so its snapshot has no position

	start := func(dump []byte, args ...string) *proc.Node {
		r := proc.NewNode(t, proc.Skein(t), append(args, "--replicaof", "127.0.0.1", fmt.Sprint(p.Port))...)
		if dump != nil {
			writeWhole(t, r.Path("dump.rdb"), dump)
		}
		r.Start()
		return r
	}
	wantPriority := func(r *proc.Node, want string) {
		t.Helper()
		proc.Wait(t, proc.Patience, "the priority "+want, func() string {
			if got := r.Info("replication")["slave_priority"]; got != want || !strings.Contains(r.Log(), "Error condition on socket") {
				return "it is " + got
			}
			return ""
		})
	}
	withKeys, cache := start(readWhole(t, p.Path("dump.rdb")), withSaves...), start(nil)
	wantPriority(withKeys, "2147483646")
	wantPriority(cache, "2147483647")
	withKeys.Must("CONFIG", "SET", "replica-priority", 0)
	wantPriority(withKeys, "0")
	withKeys.Kill()
	cache.Must("CONFIG", "SET", "save", "3600 1")
	wantPriority(cache, "0")
	cache.Must("CONFIG", "SET", "save", "")

	p.Args = append(p.Args, "--requirepass", "unknown-to-the-replica")
	p.Launch()
	wantPriority(cache, "0") // the primary runs
	p.Kill()
	wantPriority(cache, "2147483647")

	cache.Must("REPLICAOF", "NO", "ONE")
	p.Args = withSaves
	p.Start()
	p.Must("REPLICAOF", "127.0.0.1", cache.Port)
	if got := keysSetAside(t, p, "dump.rdb.aside"); got != "20" {
		t.Errorf("the copy of the primary that has returned has %s keys", got)
	}
}
