package storage

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// The history of these tests is a sequence of laps. Each counts up in some keys of different slots, one after the other, and
// then in two more within a transaction, which also creates a time series.
var lapKeys = []string{"c0", "c1", "c2", "c3", "c4", "c5", "both0", "both1"}

// runLaps writes until stop is called.
func runLaps(t *testing.T, primary *proc.Node) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var writer sync.WaitGroup
	c := primary.NewClient(0)
	writer.Go(func() {
		for lap := 0; ctx.Err() == nil; {
			_, err := c.Pipelined(context.Background(), func(p redis.Pipeliner) error {
				for range 50 {
					for _, key := range lapKeys[:6] {
						p.Do(ctx, "INCR", key)
					}
					for _, args := range [][]any{{"MULTI"}, {"INCR", "both0"}, {"DEL", fmt.Sprint("series", lap-1)},
						{"TS.CREATE", fmt.Sprint("series", lap), "LABELS", "is", "last"}, {"INCR", "both1"}, {"EXEC"}} {
						p.Do(ctx, args...)
					}
					lap++
				}
				return nil
			})
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		writer.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// notAPrefix returns why the values of lapKeys are no state of that history, or "".
func notAPrefix(values []any) string {
	var n []int
	for _, v := range values {
		text, _ := v.(string)
		count, _ := strconv.Atoi(text)
		n = append(n, count)
	}
	if len(n) != len(lapKeys) || !slices.IsSortedFunc(n, func(a, b int) int { return b - a }) || n[0]-n[7] > 1 || n[6] != n[7] {
		return fmt.Sprint(values)
	}
	return ""
}

func wantPrefix(t *testing.T, n *proc.Node, when string) {
	t.Helper()
	values, err := n.Client().MGet(context.Background(), lapKeys...).Result()
	if why := notAPrefix(values); err != nil || why != "" {
		t.Fatalf("%s, the data is no prefix of the history: %s %v", when, why, err)
	}
}

func awaitRounds(t *testing.T, n *proc.Node, more int64) {
	t.Helper()
	want := n.InfoInt("stats", "replay_rounds") + more
	proc.Wait(t, time.Minute, "rounds", func() string {
		if got := n.InfoInt("stats", "replay_rounds"); got < want {
			return fmt.Sprint(got, " of ", want)
		}
		return ""
	})
}

func TestReadersOfAReplicaFindOnlyPrefixes(t *testing.T) {
	t.Parallel()
	p, r := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t), "--debug-replay-rounds", "200")
	r.Must("REPLICAOF", "127.0.0.1", p.Port)
	proc.WaitForSync(t, p, r)
	stop := runLaps(t, p)
	awaitRounds(t, r, 20)

	ctx := context.Background()
	const each = "local all = {}; for i, key in ipairs(%s) do all[i] = redis.call('GET', key) end; return all"
	var names []any
	for _, key := range lapKeys {
		names = append(names, key)
	}
	prefix := func(values []any, err error) (string, error) { return notAPrefix(values), err }
	readers := map[string]func(c *redis.Client) (wrong string, err error){
		"MGET": func(c *redis.Client) (string, error) { return prefix(c.MGet(ctx, lapKeys...).Result()) },
		"a script": func(c *redis.Client) (string, error) {
			return prefix(c.Eval(ctx, fmt.Sprintf(each, "KEYS"), lapKeys).Slice())
		},
		"a script on undeclared keys": func(c *redis.Client) (string, error) {
			return prefix(c.Eval(ctx, fmt.Sprintf(each, "ARGV"), nil, names...).Slice())
		},
		"a transaction": func(c *redis.Client) (string, error) {
			replies, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
				for _, key := range lapKeys {
					p.Get(ctx, key)
				}
				return nil
			})
			var values []any
			for _, reply := range replies {
				values = append(values, reply.(*redis.StringCmd).Val())
			}
			return prefix(values, err)
		},
		"a query by label": func(c *redis.Client) (string, error) {
			found, err := c.Do(ctx, "TS.QUERYINDEX", "is=last").Slice()
			if len(found) != 1 {
				return fmt.Sprint(found), err
			}
			return "", err
		},
	}

	var running sync.WaitGroup
	var enough atomic.Bool
	for name, read := range readers {
		c := r.NewClient(0)
		running.Go(func() {
			for i := 0; i < 300 || !enough.Load(); i++ {
				if wrong, err := read(c); wrong != "" || err != nil {
					t.Errorf("%s has found %s %v", name, wrong, err)
					return
				}
			}
		})
	}
	defer running.Wait()
	defer enough.Store(true)
	awaitRounds(t, r, 500)
	stop()
	proc.WaitForSync(t, p, r)
}

// A replica is interrupted while it applies rounds. Its data must then be exactly that of its offset, or
// the counters would differ from the primary's after a partial sync.
func TestReplicaIsInterruptedBetweenRounds(t *testing.T) {
	t.Parallel()
	const rounds = "--debug-replay-rounds 300 --repl-backlog-size 200mb --repl-diskless-sync-delay 0"
	for name, interrupt := range map[string]func(t *testing.T, p, r *proc.Node) (follows *proc.Node){
		"killed": func(t *testing.T, p, r *proc.Node) *proc.Node {
			r.Kill()
			r.Args = append(r.Args, "--replicaof", "127.0.0.1", strconv.Itoa(p.Port))
			r.Start()
			return r
		},
		"restarted from a snapshot": func(t *testing.T, p, r *proc.Node) *proc.Node {
			r.Must("SAVE")
			r.Kill()
			r.Args = append(r.Args, "--appendonly", "no", "--replicaof", "127.0.0.1", strconv.Itoa(p.Port))
			r.Start()
			return r
		},
		"copied by a replica": func(t *testing.T, _, r *proc.Node) *proc.Node {
			return proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", strconv.Itoa(r.Port))
		},
		"promoted": func(t *testing.T, _, r *proc.Node) *proc.Node {
			r.Must("REPLICAOF", "NO", "ONE")
			wantPrefix(t, r, "after the promotion")
			promoted := r.Digest()
			r.Must("DEBUG", "LOADAOF")
			if r.Digest() != promoted {
				t.Error("the append-only file has other data than the node")
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := proc.StartNode(t, proc.Skein(t), strings.Fields(rounds)...)
			r := proc.StartNode(t, proc.Skein(t), strings.Fields(rounds+" --appendonly yes --auto-aof-rewrite-percentage 0")...)
			r.Must("REPLICAOF", "127.0.0.1", p.Port)
			proc.WaitForSync(t, p, r)
			awaitNoRewrite(t, r)
			stop := runLaps(t, p)
			awaitRounds(t, r, 100)

			follows := interrupt(t, p, r)
			if follows == nil {
				return
			}
			e2e.WaitField(t, follows, "master_link_status", "up")
			wantPrefix(t, follows, "afterwards")
			stop()
			proc.WaitForSync(t, p, r)
			proc.WaitForSync(t, p, follows)
			if full := p.InfoInt("stats", "sync_full"); full != 1 {
				t.Errorf("the primary has made %d full syncs, want only the first", full)
			}
		})
	}
}

// The snapshot may be the best copy that is left, so it is made. But a replica that starts from it hides the round again.
func TestFailedRoundStaysHiddenUntilAPromotion(t *testing.T) {
	t.Parallel()
	for _, restart := range []string{"", "from a snapshot", "from a rewritten log"} {
		t.Run(restart, func(t *testing.T) {
			p, r := proc.StartNode(t, proc.Skein(t)), proc.NewNode(t, proc.Skein(t), "--debug-replay-rounds", "100000")
			r.Args = append(r.Args, "--replicaof", "127.0.0.1", strconv.Itoa(p.Port))
			if restart != "from a snapshot" {
				r.Args = append(r.Args, "--appendonly", "yes")
			}
			r.Start()
			proc.WaitForSync(t, p, r)
			awaitNoRewrite(t, r)
			r.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong") // so that no full sync repairs it
			r.Args = append(r.Args, "--masteruser", "nobody", "--masterauth", "wrong")

			failInRound(t, p, r)
			switch restart {
			case "from a snapshot":
				r.Must("SAVE")
			case "from a rewritten log":
				e2e.RewriteAndWait(t, r)
			}
			if restart != "" {
				r.Kill()
				r.Launch()
			}
			e2e.AwaitText(t, "waits for a full sync", func() string { return e2e.ErrorOf(r, "GET", "behind") })

			rewrites := r.InfoInt("persistence", "aof_rewrites")
			r.Must("REPLICAOF", "NO", "ONE")
			if restart != "from a snapshot" {
				e2e.AwaitText(t, "true", func() string { return fmt.Sprint(r.InfoInt("persistence", "aof_rewrites") > rewrites) })
				awaitNoRewrite(t, r)
				r.Must("DEBUG", "LOADAOF")
			}
			e2e.SayTo(t, r, "EXISTS before behind", "2")
		})
	}
}

// The base of the log keeps its mark, although the node has made a history of that data, which needs no full sync.
func TestFailedRoundIsAcceptedByAStartAsAPrimary(t *testing.T) {
	t.Parallel()
	p, r := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t), "--debug-replay-rounds", "100000", "--appendonly", "yes")
	r.Must("REPLICAOF", "127.0.0.1", p.Port)
	proc.WaitForSync(t, p, r)
	awaitNoRewrite(t, r)
	r.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong") // so that no full sync repairs it
	failInRound(t, p, r)
	e2e.RewriteAndWait(t, r)
	r.Kill()
	r.Start()

	heir := proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", strconv.Itoa(r.Port))
	proc.WaitForSync(t, r, heir)
	r.Must("SET", "later", 1)
	proc.WaitForSync(t, r, heir)
	r.Stop()
	heir.Must("REPLICAOF", "NO", "ONE")
	r.Args = append(r.Args, "--replicaof", "127.0.0.1", strconv.Itoa(heir.Port))
	r.Launch()
	e2e.WaitLogged(t, r, "Successful partial resynchronization")
	e2e.SayTo(t, r, "EXISTS behind later", "2")
}

func awaitNoRewrite(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Wait(t, proc.Patience, "the end of the rewrite", func() string {
		info := n.Info("persistence")
		return e2e.Want(info["aof_rewrite_in_progress"]+info["aof_rewrite_scheduled"], "00")
	})
}

// failInRound gives a replica three writes at once, of which the second fails.
func failInRound(t *testing.T, p, r *proc.Node) {
	t.Helper()
	unsent := func() int64 {
		return p.InfoInt("replication", "master_repl_offset") - p.InfoInt("stats", "total_net_repl_output_bytes")
	}
	p.Must("CONFIG", "SET", "repl-ping-replica-period", 3600)
	p.Must("SET", "before", 0)
	proc.WaitForSync(t, p, r)
	r.Freeze()
	atRest := unsent()

	p.Must("SET", "before", 1)
	p.Must("DEBUG", "REPLICATE", "RPUSH", "before", "wrong")
	p.Must("SET", "behind", 1)
	proc.Wait(t, proc.Patience, "the stream", func() string { return e2e.Want(fmt.Sprint(unsent() <= atRest), "true") })
	r.Signal(syscall.SIGCONT)
	e2e.WaitLogged(t, r, "A command from the primary failed")
}
