package mixed

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

const countScript = "return redis.call('incr', KEYS[1])"

// startRedis6 starts Redis 6.2 with keys of all its types and a script, whose digest it returns.
func startRedis6(t *testing.T, args ...string) (n *proc.Node, sha string) {
	program := proc.Redis6.Program(t)
	n = proc.NewNode(t, program)
	n.Program.Bare = true // it does not know enable-debug-command
	n.Program.Args = append([]string{"--port", fmt.Sprint(n.Port), "--dir", n.Dir, "--bind", "127.0.0.1", "--save", "", "--repl-diskless-sync-delay", "0"}, args...)
	n.Start()
	sha = n.Text("SCRIPT", "LOAD", countScript)
	writeAsRedis6(t, n, sha, 1)
	return n, sha
}

// writeAsRedis6 makes random writes, and calls the script. The calls come from Skein's syntax, so Redis refuses some.
func writeAsRedis6(t *testing.T, n *proc.Node, sha string, seed uint64) {
	syntax := proc.StartNode(t, proc.Skein(t))
	defer syntax.Kill()
	calls := seededCalls(t, syntax, seed, 5000, func(name string) bool {
		return !notCompared.MatchString(name) && !strings.HasPrefix(name, "xreadgroup")
	})
	calls = slices.DeleteFunc(calls, setsExpiredString) // such a key could expire between two digests
	for i := range 2000 {                               // beyond the packed encodings
		word := fmt.Sprint(seed, "-", i)
		calls = append(calls, []string{"RPUSH", "long list", word}, []string{"HSET", "big hash", word, word}, []string{"ZADD", "big zset", fmt.Sprint(i), word},
			[]string{"SADD", "big set", word}, []string{"XADD", "long stream", "*", "f", word})
	}
	pipeline(t, n, calls)
	n.Must("EVALSHA", sha, 1, "count")
}

// tookOver checks that a node has the data and the script of Redis 6, and runs new scripts, also after a restart.
func tookOver(t *testing.T, n *proc.Node, digest, sha string) {
	t.Helper()
	if n.Digest() != digest {
		t.Fatalf("the data differs from that of Redis 6: %d keys", len(workload.ReadContents(t, n, 1)))
	}
	for range 2 {
		n.Must("EVAL", "return 7", 0)
		n.Must("EVALSHA", sha, 1, "count")
		n.Must("SAVE")
		n.Stop()
		n.Start()
	}
}

// Many users come from Redis 6.2, which puts scripts into its snapshots and may replicate them by their digest.
func TestReplicaOfRedis6TakesOver(t *testing.T) {
	for name, args := range map[string][]string{"from a file": nil, "diskless": {"--repl-diskless-sync", "yes"}, "whole scripts": {"--lua-replicate-commands", "no"}} {
		t.Run(name, func(t *testing.T) {
			old, sha := startRedis6(t, args...)
			n := proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", fmt.Sprint(old.Port))
			proc.WaitForSync(t, old, n)
			writeAsRedis6(t, old, sha, 2)
			old.Must("CLIENT", "KILL", "TYPE", "replica")
			writeAsRedis6(t, old, sha, 3)
			proc.WaitForSync(t, old, n)
			if full := old.InfoInt("stats", "sync_full"); full != 1 || n.InfoInt("stats", "unexpected_error_replies") > 0 {
				t.Errorf("%d full syncs, or refused commands", full)
			}
			n.Must("REPLICAOF", "NO", "ONE")
			n.Args = nil
			tookOver(t, n, old.Digest(), sha)
		})
	}
}

func TestFilesOfRedis6(t *testing.T) {
	for name, args := range map[string][]string{"dump.rdb": {"--repl-backlog-ttl", "0"}, "appendonly.aof": {"--appendonly", "yes"}} {
		t.Run(name, func(t *testing.T) {
			old, sha := startRedis6(t, args...)
			// Only a server that has had a replica saves its scripts.
			proc.WaitForSync(t, old, proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", fmt.Sprint(old.Port)))
			old.Must("SAVE")
			digest := old.Digest()
			old.Stop()
			content, err := os.ReadFile(old.Path(name))
			if err != nil {
				t.Fatal(err)
			}
			n := proc.NewNode(t, proc.Skein(t), args...)
			if err := os.WriteFile(n.Path(name), content, 0o644); err != nil {
				t.Fatal(err)
			}
			n.Start()
			if name == "appendonly.aof" { // which has the effects of scripts, and not the scripts
				if n.Digest() != digest {
					t.Error("the data differs from that of Redis 6")
				}
				n.Must("EVAL", countScript, 1, "count")
				return
			}
			tookOver(t, n, digest, sha)
		})
	}
}
