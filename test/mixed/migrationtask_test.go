package mixed

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// Redis's atomic slot migration (CLUSTER MIGRATION) between Redis 8.8 and Skein.

func shardOf(primary, replica proc.Program) proc.Shard {
	return proc.Shard{Primary: primary, Replicas: []proc.Program{replica}}
}

// Goal: slots move in both directions while clients check every reply, each primary with a replica of
// the other kind that needs no second full sync. Values of all types and functions arrive unchanged.
func TestMigrationTaskRedis88(t *testing.T) {
	t.Parallel()
	real, skein := proc.Redis88.Program(t), proc.Skein(t)
	c := proc.FormShardsOf(t, []proc.Shard{shardOf(real, skein), shardOf(skein, real), {Primary: skein}}, "--appendonly", "yes")
	from, to := c.Nodes[0], c.Nodes[1]
	tag := workload.TagsIn(1, 200, 100)[0]
	fillNode(t, from, "{"+tag+"}")
	digest := from.Digest()
	for i := range 2 {
		from.Must("FUNCTION", "LOAD", fmt.Sprintf("#!lua name=lib%d\nredis.register_function('f%[1]d', function() return 7 end)", i))
		workload.MoveByTask(t, from, to, 200, 299)
		workload.WantText(t, to, "7", "FCALL", fmt.Sprint("f", i), 0)
		workload.WantText(t, to, digest, "DEBUG", "DIGEST")
		workload.WantText(t, from, "0", "DBSIZE")
		from, to = to, from
	}
	others, _ := strconv.Atoi(from.Text("DBSIZE"))
	workload.WorkBeside(t, c, others, workload.TagsIn(60, 0, 100), func(progress func(string)) {
		for range 6 {
			workload.MoveByTask(t, from, to, 0, 99)
			from, to = to, from
			progress("after a migration to " + from.String())
		}
	})
	t.Logf("longest pause at the hand-over from Skein: %d us", c.Nodes[1].InfoInt("cluster", "slot_migration_max_pause_usec"))
	for _, n := range c.Nodes {
		stats := n.Info("stats")
		if syncs, _ := strconv.Atoi(stats["sync_full"]); syncs > 1 || stats["unexpected_error_replies"] != "0" {
			t.Errorf("%s made %d full syncs, and answered %s errors to another node", n, syncs, stats["unexpected_error_replies"])
		}
	}
	for _, n := range c.Nodes { // the append-only files have the imports, and the deletions after each move
		digest := n.Digest()
		n.Must("DEBUG", "LOADAOF")
		workload.WantText(t, n, digest, "DEBUG", "DIGEST")
		files, _ := filepath.Glob(n.Path("appendonlydir/*.incr.aof"))
		for _, file := range files {
			if text, _ := os.ReadFile(file); n.Program.Skein && bytes.Contains(bytes.ToUpper(text), []byte("TRIMSLOTS")) {
				t.Errorf("%s has TRIMSLOTS, which older releases cannot load", file)
			}
		}
	}
}

// Goal: no acknowledged write is lost and no key is left behind, whichever node is killed in the
// middle and whichever kind succeeds it.
func TestMigrationTaskSurvivesKillsRedis88(t *testing.T) {
	real, skein := proc.Redis88.Program(t), proc.Skein(t)
	for i, shards := range [][2]proc.Shard{
		{shardOf(real, skein), shardOf(skein, real)},
		{shardOf(skein, real), shardOf(real, skein)},
		{shardOf(real, real), shardOf(skein, skein)},
		{shardOf(skein, skein), shardOf(real, real)},
	} {
		name := func(s proc.Shard) string { return s.Primary.Name + "+" + s.Replicas[0].Name }
		t.Run(name(shards[0])+" to "+name(shards[1]), func(t *testing.T) {
			if i > 0 && !*long {
				t.Skip("with -long")
			}
			t.Parallel()
			workload.NewTaskLab(t, shards[0], shards[1], skein, "--appendonly", "yes").Kill("target replica", "source replica", "target", "source")
		})
	}
}

// Goal: Skein keeps its slots if a Redis target cannot apply what it is sent, which Redis itself
// would only log. Method: a function whose name is taken at the target.
func TestMigrationTaskRefusesATargetThatFails(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, {Primary: proc.Redis88.Program(t)}})
	from, to := c.Nodes[0], c.Nodes[1]
	to.Must("FUNCTION", "LOAD", "#!lua name=theirs\nredis.register_function('same', function() return 1 end)")
	from.Must("FUNCTION", "LOAD", "#!lua name=ours\nredis.register_function('same', function() return 2 end)")
	id := workload.Import(to, 0, 0)
	proc.Wait(t, proc.Patience, "the source to notice", func() string {
		if why := workload.Task(from, id)["last_error"]; !strings.Contains(why, "could not apply a command") {
			return "last_error: " + why
		}
		return ""
	})
	from.Must("FUNCTION", "FLUSH")
	workload.WaitTask(t, to, id, "completed")
}

// Goal: an MSETEX that a Redis source accepts during a migration, and does not send, is not lost.
// Method: the write comes during a slow snapshot.
func TestMigrationTaskKeepsMSETEXOfRedis88(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Redis88.Program(t)}, {Primary: proc.Skein(t)}})
	from, to := c.Nodes[0], c.Nodes[1]
	tag := "{" + workload.TagsIn(1, 0, 100)[0] + "}"
	from.Must("SET", tag+"old", 1)
	from.Must("CONFIG", "SET", "rdb-key-save-delay", 2_000_000)
	id := workload.Import(to, 0, 99)
	workload.WaitTask(t, from, id, "send-bulk-and-stream")
	from.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	from.Must("MSETEX", 1, tag+"new", 2)
	workload.WaitTask(t, to, id, "completed")
	workload.WantText(t, to, "2", "GET", tag+"new")
}

// Goal: a node with safe writes neither takes slots from a Redis this way nor gives it any.
func TestMigrationTaskRefusesRedisWithSafeWrites(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, {Primary: proc.Redis88.Program(t)}})
	c.Nodes[0].Must("CONFIG", "SET", "cluster-safe-mixed", "yes", "cluster-safe-writes", "yes")
	for i, slot := range []int{16383, 0} {
		to := c.Nodes[i]
		id := workload.Import(to, slot, slot)
		proc.Wait(t, proc.Patience, "a refusal", func() string {
			if why := workload.Task(to, id)["last_error"]; !strings.Contains(why, "cluster-safe-writes and a Redis node") {
				return "last_error: " + why
			}
			return ""
		})
		to.Must("CLUSTER", "MIGRATION", "CANCEL", "ALL")
	}
}

// bulk is a data set whose values follow from their keys.
type bulk struct {
	keys   int
	client *redis.ClusterClient
}

const bulkValue, bulkBatch = 4000, 250

func (bulk) key(i int) string { return "bulk:" + strconv.Itoa(i) }

func (bulk) value(i int) []byte {
	v := make([]byte, bulkValue)
	rand.NewChaCha8([32]byte{byte(i), byte(i >> 8), byte(i >> 16)}).Read(v)
	return v
}

func (b bulk) write(ctx context.Context, first, n int) error {
	_, err := b.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := first; i < first+n; i++ {
			p.Set(ctx, b.key(i), b.value(i), 0)
		}
		return nil
	})
	return err
}

func (b bulk) check(t *testing.T) {
	t.Helper()
	for first := 0; first < b.keys; first += bulkBatch {
		replies, _ := b.client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for i := first; i < first+bulkBatch; i++ {
				p.Get(t.Context(), b.key(i))
			}
			return nil
		})
		for i, r := range replies {
			if got, err := r.(*redis.StringCmd).Result(); got != string(b.value(first+i)) {
				t.Fatalf("%s has %d bytes: %v", b.key(first+i), len(got), err)
			}
		}
	}
}

// Goal: a running Redis 8.8 cluster, of 1 GB with -long, moves to Skein and back by "skein cluster
// move" with nothing missing. On each way a Redis primary and a Skein primary are killed in the middle.
// Method: writers that know what their keys may hold, and one that rewrites the bulk.
func TestClusterOfRedis88MovesToSkeinAndBack(t *testing.T) {
	real, skein := proc.Redis88.Program(t), proc.Skein(t)
	data := bulk{keys: 10 * bulkBatch}
	if *long {
		data.keys = 1080 * bulkBatch // 1 GiB and a little
	}
	// Primaries without slots stay primaries, so that slots can come back to them.
	args := []string{"--cluster-allow-replica-migration", "no", "--cluster-node-timeout", "5000", "--save", ""}
	c := proc.FormShardsOf(t, []proc.Shard{shardOf(real, real), shardOf(real, real), shardOf(real, real)}, args...)
	data.client = c.Client()
	for first := 0; first < data.keys; first += bulkBatch {
		if err := data.write(t.Context(), first, bulkBatch); err != nil {
			t.Fatal(err)
		}
	}
	tool := func(words ...string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), proc.ToolPatience)
		defer cancel()
		out, err := exec.CommandContext(ctx, proc.Binary(t), append([]string{"cluster", "--yes"}, words...)...).CombinedOutput()
		return string(out), err
	}
	mustTool := func(words ...string) {
		t.Helper()
		if out, err := tool(words...); err != nil {
			t.Fatalf("skein cluster %v: %v\n%s", words, err, out)
		}
	}
	var old, fresh [3][2]*proc.Node
	for i := range 3 {
		old[i] = [2]*proc.Node{c.Nodes[i], c.Nodes[3+i]}
		fresh[i] = [2]*proc.Node{proc.StartNode(t, skein, proc.ClusterArgs(args...)...), proc.StartNode(t, skein, proc.ClusterArgs(args...)...)}
		mustTool("add", c.Nodes[0].Addr(), fresh[i][0].Addr())
		mustTool("add", "--replica-of", fresh[i][0].Addr(), c.Nodes[0].Addr(), fresh[i][1].Addr())
		c.Nodes = append(c.Nodes, fresh[i][:]...)
	}

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	var writers workload.SureWriters
	for slot := 100; slot < hashslot.Count; slot += 2700 {
		writers = append(writers, workload.StartSure(ctx, c, 1, 20, workload.TagsIn(1, slot, 100)[0])...)
	}
	load.Go(func() { // only the first half, so that it cannot replace all that might get lost
		for ctx.Err() == nil {
			data.write(ctx, rand.IntN(data.keys/2), 10) // it fails while a node is down
			time.Sleep(5 * time.Millisecond)
		}
	})

	primary := func(shard [2]*proc.Node) *proc.Node {
		if shard[0].IsPrimary() {
			return shard[0]
		}
		return shard[1]
	}
	move := func(from, to [2]*proc.Node) []string {
		source := primary(from)
		return []string{"move", source.Addr(), "--from", source.Addr(), "--to", primary(to).Addr(), strconv.Itoa(source.Myself().SlotCount())}
	}
	moveAndKill := func(from, to, victims [2]*proc.Node) {
		source, target, victim := primary(from), primary(to), primary(victims)
		words, ended := move(from, to), make(chan string, 1)
		source.Must("CONFIG", "SET", "rdb-key-save-delay", 10_000_000/data.keys+1) // µs: a third of a second for each part, at least
		go func() {
			out, err := tool(words...)
			ended <- fmt.Sprint(err, "\n", out)
		}()
		proc.Wait(t, proc.ToolPatience, "the middle of the move", func() string {
			if target.Myself().SlotCount() < 1000 || !strings.Contains(target.Text("CLUSTER", "MIGRATION", "STATUS", "ALL"), "accumulate-buffer") {
				return "not yet"
			}
			return ""
		})
		source.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
		victim.Kill()
		proc.Wait(t, proc.Patience, "a successor of "+victim.String(), func() string {
			if len(c.Primaries()) < 6 {
				return "none"
			}
			return ""
		})
		victim.Start()
		t.Logf("with %s killed, the tool ended with %s", victim, <-ended)
		c.WaitHealthy(proc.ToolPatience)
	}
	for _, way := range []struct{ from, to [3][2]*proc.Node }{{old, fresh}, {fresh, old}} {
		began := time.Now()
		c.WaitHealthy(proc.ToolPatience)
		moveAndKill(way.from[0], way.to[0], old[0])
		moveAndKill(way.from[1], way.to[1], fresh[1])
		for i := range 3 {
			if primary(way.from[i]).Myself().SlotCount() > 0 {
				mustTool(move(way.from[i], way.to[i])...)
			}
			for _, n := range way.from[i] {
				workload.WantText(t, n, "0", "DBSIZE")
			}
		}
		t.Logf("moved to %s in %v", way.to[0][0].Program.Name, time.Since(began).Round(time.Second))
		writers.Progress(t, 20, "after the move")
		data.check(t)
	}
	stop()
	load.Wait()
	t.Log(writers.Check(t, c))
	for _, n := range c.Nodes {
		if s := n.Info("commandstats")["cmdstat_migrate"]; s != "" {
			t.Errorf("%s has moved keys one by one: %s", n, s)
		}
	}
	for _, shard := range old {
		p := primary(shard)
		proc.WaitForSync(t, p, c.Replicas(p)[0])
	}
}
