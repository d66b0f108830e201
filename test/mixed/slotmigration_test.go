package mixed

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// moveSlots moves first to last with their keys by CLUSTER MIGRATESLOTS.
func moveSlots(t *testing.T, from, to *proc.Node, first, last int) {
	t.Helper()
	workload.Migrate(t, from, to, first, last)
	awaitMoved(t, from, to)
}

// awaitMoved waits for the end of the latest migration and wants it to have succeeded.
func awaitMoved(t *testing.T, from, to *proc.Node) {
	t.Helper()
	workload.WaitJob(t, from, "success")
	workload.WaitJob(t, to, "success")
}

// moveAll moves all slots of each node to the one of the other list, all at once.
func moveAll(t *testing.T, from, to []*proc.Node) {
	t.Helper()
	for i, n := range from {
		args := []any{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
		for _, s := range n.Myself().Slots {
			first, last, many := strings.Cut(s, "-")
			if !many {
				last = first
			}
			args = append(args, first, last)
		}
		n.Must(append(args, "NODE", to[i].Myself().ID)...)
	}
	for i, n := range from {
		awaitMoved(t, n, to[i])
	}
}

// Goal: slots move as a whole between a Valkey 9 and a Skein node, in both directions,
// while clients work on them and check every reply: no ASK, no TRYAGAIN, no key lost,
// changed or doubled. Method: keepers, and slots that go to and fro.
func TestSlotMigrationValkey9(t *testing.T) {
	t.Parallel()
	valkey, skein := valkey9(t), proc.Skein(t)
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey, Replicas: []proc.Program{skein}}, {Primary: skein, Replicas: []proc.Program{valkey}}, {Primary: skein}})
	from, to := c.Nodes[0], c.Nodes[1]
	const slots = 100
	workload.Work(t, c, workload.TagsIn(60, 0, slots), func(progress func(string)) {
		for range 6 {
			moveSlots(t, from, to, 0, slots-1)
			if me := to.Myself(); !me.Serves(0) || !me.Serves(slots-1) {
				t.Fatalf("%s serves %v", to, me.Slots)
			}
			from, to = to, from
			progress("after a migration from " + to.String())
		}
	})
	t.Logf("longest pause at the hand-over from Skein: %d us", c.Nodes[1].InfoInt("cluster", "slot_migration_max_pause_usec"))
	for i, n := range c.Nodes[:2] { // each has a replica of the other kind, which shows the keys
		if p, r := n.Text("DBSIZE"), c.Nodes[3+i].Text("DBSIZE"); p != r {
			t.Errorf("%s has %s keys, its replica %s shows %s", n, p, c.Nodes[3+i], r)
		}
	}
	for _, n := range c.Nodes {
		if s := n.Info("stats")["unexpected_error_replies"]; s != "0" {
			t.Errorf("%s answered %s errors to another node", n, s)
		}
		for _, code := range []string{"ASK", "TRYAGAIN"} {
			if s := n.Info("errorstats")["errorstat_"+code]; s != "" {
				t.Errorf("%s replied %s: %s", n, code, s)
			}
		}
	}
	workload.WantInOrder(t, from)
}

// Values of every type, in each encoding, arrive as they were: at first without fields that
// expire, whose times the two take into a digest in different ways.
func TestSlotMigrationTypesValkey9(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey9(t)}, {Primary: proc.Skein(t)}})
	valkey, skein := c.Nodes[0], c.Nodes[1]
	tag := workload.TagsIn(1, 0, 1000)[0]
	fillNode(t, valkey, "{"+tag+"}")
	digest := valkey.Digest()
	moveSlots(t, valkey, skein, 0, 1000)
	if got := skein.Digest(); got != digest {
		t.Errorf("digest %s at %s, was %s", got, skein, digest)
	}
	moveSlots(t, skein, valkey, 0, 1000)
	ask := func(n *proc.Node, size int) string {
		key := fmt.Sprintf("{%s}timed-%d", tag, size)
		return n.Text("HLEN", key) + n.Text("HMGET", key, "f0", "f1", "f2") + n.Text("HPEXPIRETIME", key, "FIELDS", 3, "f0", "f1", "f2")
	}
	was := map[int]string{}
	for _, size := range []int{3, 700} {
		key := fmt.Sprintf("{%s}timed-%d", tag, size)
		for i := range size {
			valkey.Must("HSET", key, fmt.Sprint("f", i), i)
		}
		valkey.Must("HPEXPIREAT", key, 4102444800000, "FIELDS", 2, "f0", "f2")
		was[size] = ask(valkey, size)
	}
	digest = valkey.Digest()
	for _, way := range [][2]*proc.Node{{valkey, skein}, {skein, valkey}} {
		moveSlots(t, way[0], way[1], 0, 1000)
		for size, want := range was {
			if got := ask(way[1], size); got != want || !strings.Contains(got, "4102444800000") {
				t.Errorf("the hash of %d fields is %s at %s, was %s", size, got, way[1], want)
			}
		}
	}
	if got := valkey.Digest(); got != digest {
		t.Errorf("digest %s after the way back, was %s", got, digest)
	}
}

// Goal: replicas of the other kind know of slots on their way to their primary, by the
// stream and by a full sync in the middle: they do not show the keys, answer no error, and if
// one becomes the primary then it deletes them. Method: the source is stopped in the middle, a
// replica added, and the target killed. Valkey replicas end at an error.
func TestImportBeforeReplicas(t *testing.T) {
	t.Parallel()
	skein, valkey := proc.Skein(t), valkey9(t)
	for _, tt := range []struct{ source, target, successor proc.Program }{
		{skein, skein, valkey}, {valkey, valkey, skein}, {valkey, skein, valkey}, {skein, valkey, skein},
	} {
		t.Run(fmt.Sprintf("%s to %s with %s", tt.source.Name, tt.target.Name, tt.successor.Name), func(t *testing.T) {
			if tt.source.Name != tt.target.Name && !*long {
				t.Skip("with -long")
			}
			rest := proc.Shard{Primary: skein}
			c := proc.FormShardsOf(t, []proc.Shard{{Primary: tt.source}, {Primary: tt.target, Replicas: []proc.Program{tt.successor, tt.successor}}, rest, rest, rest})
			source, target, successor, late := c.Nodes[0], c.Nodes[1], c.Nodes[5], c.Nodes[6]
			for _, n := range []*proc.Node{successor, late} {
				n.Must("CONFIG", "SET", "propagation-error-behavior", "panic")
			}
			late.Stop()
			const keys = 60000
			tag := workload.TagsIn(1, 0, 1000)[0]
			slot := int(hashslot.Slot([]byte(tag)))
			source.Must("DEBUG", "POPULATE", keys, "{"+tag+"}bulk", 1000)
			source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.Myself().ID)
			some := func(n *proc.Node) {
				t.Helper()
				proc.Wait(t, proc.Patience, "some of the keys at "+n.String(), func() string {
					if k := workload.SlotKeys(n, slot); k < 100 {
						return fmt.Sprint(k, " keys")
					}
					return ""
				})
			}
			some(target)
			source.Freeze()
			defer source.Signal(syscall.SIGCONT)
			late.Start() // finds the target in the middle
			hasAll(t, target, late)
			late.Must("SAVE")
			late.Kill()
			late.Start() // from a file of that time
			for _, n := range []*proc.Node{successor, late} {
				hasAll(t, target, n)
				some(n)
				if got := n.Text("DBSIZE"); got != "0" {
					t.Errorf("%s shows %s keys", n, got)
				}
				if j := workload.LastJob(t, n); j["state"] != "occurring-on-primary" || j["slot_ranges"] != fmt.Sprintf("%d-%d", slot, slot) {
					t.Errorf("%s knows %v", n, j)
				}
				if got := n.Info("stats")["unexpected_error_replies"]; got != "0" {
					t.Errorf("%s answered %s errors to its primary:\n%s", n, got, n.Log())
				}
			}
			target.Kill()
			proc.Wait(t, proc.Patience, "a replica in the place of "+target.String(), func() string {
				if !successor.IsPrimary() && !late.IsPrimary() {
					return "none"
				}
				return ""
			})
			source.Signal(syscall.SIGCONT)
			for _, n := range []*proc.Node{successor, late} {
				proc.Wait(t, proc.Patience, "no half of the slot at "+n.String(), func() string {
					if k := workload.SlotKeys(n, slot); k > 0 {
						return fmt.Sprint(k, " keys ", workload.LastJob(t, n))
					}
					return ""
				})
				if got := n.Info("stats")["unexpected_error_replies"]; got != "0" {
					t.Errorf("%s answered %s errors to its primary:\n%s", n, got, n.Log())
				}
			}
			if k := workload.SlotKeys(source, slot); k != keys || !source.Myself().Serves(slot) {
				t.Errorf("the source has %d of %d keys and serves %v", k, keys, source.Myself().Slots)
			}
		})
	}
}

// Goal: a running cluster of three Valkey 9 nodes moves to three Skein nodes, and back, while
// clients work and check every reply, and nothing is missing. With -long it has 1 GB.
// Method: the digests of all nodes together, without the clients' keys.
func TestClusterMovesAndBack(t *testing.T) {
	valkey, skein := proc.Shard{Primary: valkey9(t)}, proc.Shard{Primary: proc.Skein(t)}
	c := proc.FormShardsOf(t, []proc.Shard{valkey, valkey, valkey, skein, skein, skein},
		"--cluster-allow-replica-migration", "no") // else who has given its last slot becomes a replica
	valkeys, skeins := c.Nodes[:3], c.Nodes[3:]
	moveAll(t, skeins, valkeys) // without keys yet

	keys, size := 60, 1000 // of each tag
	if *long {
		keys, size = 3500, 1000
	}
	tags := workload.TagsIn(360, 0, 16384)
	bulk, clients := tags[:300], tags[300:]
	slots := map[uint16]bool{}
	for _, tag := range bulk {
		slots[hashslot.Slot([]byte(tag))] = true
	}
	clients = slices.DeleteFunc(clients, func(tag string) bool { return slots[hashslot.Slot([]byte(tag))] })
	for _, tag := range bulk {
		for _, n := range valkeys {
			if n.Myself().Serves(int(hashslot.Slot([]byte(tag)))) {
				n.Must("DEBUG", "POPULATE", keys, "{"+tag+"}", size)
			}
		}
	}
	total := func(nodes []*proc.Node) (sum string) {
		t.Helper()
		all := make([]byte, 20)
		for _, n := range nodes {
			for _, tag := range clients {
				if slot := int(hashslot.Slot([]byte(tag))); n.Myself().Serves(slot) {
					n.Must("CLUSTER", "FLUSHSLOT", slot)
				}
			}
			d, err := hex.DecodeString(n.Digest())
			if err != nil {
				t.Fatal(err)
			}
			for i := range all {
				all[i] ^= d[i]
			}
		}
		return hex.EncodeToString(all)
	}
	want := total(valkeys)
	for _, way := range [][2][]*proc.Node{{valkeys, skeins}, {skeins, valkeys}} {
		c.WaitHealthy(proc.Patience) // a Valkey does not answer pings while it computes a digest
		began := time.Now()
		workload.WorkBeside(t, c, len(bulk)*keys, clients, func(progress func(string)) {
			moveAll(t, way[0], way[1])
			t.Logf("%d keys of %d bytes moved from %s to %s in %v", len(bulk)*keys, size, way[0][0].Program.Name, way[1][0].Program.Name, time.Since(began).Round(time.Millisecond))
		})
		if got := total(way[1]); got != want {
			t.Errorf("digest %s at %v, was %s", got, way[1], want)
		}
		for _, n := range way[0] {
			if me := n.Myself(); len(me.Slots) > 0 {
				t.Errorf("%s serves %v still", n, me.Slots)
			}
		}
	}
	for _, n := range skeins {
		t.Logf("%s: longest pause at a hand-over %d us", n, n.InfoInt("cluster", "slot_migration_max_pause_usec"))
	}
}

// Slots move with their keys in all databases, and with what is written to each meanwhile.
func TestSlotMigrationDatabasesValkey9(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey9(t)}, {Primary: proc.Skein(t)}}, "--cluster-databases", "4")
	tag := workload.TagsIn(1, 0, 100)[0]
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	dbs := []int{0, 3}
	counts := make([]atomic.Int64, len(dbs))
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, db := range dbs {
		clients := []*redis.Client{c.Nodes[0].NewClient(db), c.Nodes[1].NewClient(db)}
		wg.Go(func() {
			for at := 0; ctx.Err() == nil; {
				switch n, err := clients[at].Incr(context.Background(), "{"+tag+"}n").Result(); {
				case err != nil && strings.HasPrefix(err.Error(), "MOVED "):
					at = 1 - at
				case err != nil || n != counts[i].Add(1):
					t.Errorf("database %d: INCR says %d, %v after %d", db, n, err, counts[i].Load())
					return
				}
			}
		})
	}
	for _, way := range [][2]*proc.Node{{c.Nodes[0], c.Nodes[1]}, {c.Nodes[1], c.Nodes[0]}, {c.Nodes[0], c.Nodes[1]}} {
		for i := range dbs {
			from := counts[i].Load()
			proc.Wait(t, proc.Patience, "writes to each database", func() string {
				if n := counts[i].Load() - from; n < 50 {
					return fmt.Sprint(n)
				}
				return ""
			})
		}
		moveSlots(t, way[0], way[1], 0, 99)
	}
	stop()
	wg.Wait()
	for i, db := range dbs {
		if got := c.Nodes[1].NewClient(db).Get(context.Background(), "{"+tag+"}n").Val(); got != fmt.Sprint(counts[i].Load()) {
			t.Errorf("database %d has %s, want %d", db, got, counts[i].Load())
		}
	}
}

// A node fails exactly in the hand-over of slots between a Valkey 9 and a Skein node
// (workload.HandoverFaults).
func TestHandoverFaultsValkey9(t *testing.T) {
	t.Parallel()
	scenarios := []string{"granted/kill/target", "taken/kill/target", "granted/stop long/source"}
	if *long {
		scenarios = nil
		for _, point := range []string{"paused", "asked for the slots", "granted", "taken"} {
			for _, fault := range []string{"kill", "stop short", "stop long"} {
				for _, victim := range []string{"source", "target"} {
					if fault == "stop long" && victim == "target" && point != "paused" && point != "taken" {
						continue // TestLateClaimOfValkey9
					}
					scenarios = append(scenarios, point+"/"+fault+"/"+victim)
				}
			}
		}
	}
	workload.HandoverFaults(t, scenarios, false, valkey9(t), proc.Skein(t), proc.Skein(t))
}

// Goal: a Valkey that is stopped when it is granted slots takes them when it wakes, however
// late. The source has let its writers go on by then, and loses nothing that it has
// acknowledged. Method: the grant is held while the target is stopped.
func TestLateClaimOfValkey9(t *testing.T) {
	t.Parallel()
	const first, last = 5500, 5549 // of the second shard
	skein := proc.Skein(t)
	c, relays := proc.FormRelayedOf(t, []proc.Shard{{Primary: valkey9(t)}, {Primary: skein, Replicas: []proc.Program{skein}}, {Primary: skein}},
		"--cluster-node-timeout", fmt.Sprint(workload.HandoverTimeout.Milliseconds()), "--cluster-require-full-coverage", "no")
	target, source := c.Nodes[0], c.Nodes[1]
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	tag := workload.TagsIn(1, first, last-first+1)[0]
	writers := workload.StartSure(ctx, c, 2, 20, tag)
	writers.Progress(t, 50, "before the move")
	reached := relays.HoldAt("FAILOVER-GRANTED")
	defer relays.Release()
	workload.Migrate(t, source, target, first, last)
	select {
	case <-reached:
	case <-time.After(proc.Patience):
		t.Fatalf("no grant: %v", workload.LastJob(t, source))
	}
	target.Freeze()
	relays.Release()
	workload.WaitJob(t, source, "failed")
	writers.Progress(t, 50, "at the source that has gone on")
	target.Signal(syscall.SIGCONT)
	workload.WaitJob(t, target, "success") // so it believes
	proc.Wait(t, proc.Patience, "the target knows better", func() string {
		if me := target.Myself(); me.Serves(first) || !me.Serves(0) {
			return fmt.Sprint(me.Slots)
		}
		return ""
	})
	c.WaitHealthy(proc.Patience)
	if me := source.Myself(); !me.Serves(first) || !me.Serves(last) {
		t.Errorf("the source serves %v", me.Slots)
	}
	writers.Progress(t, 50, "afterwards")
	stop()
	t.Log(writers.Check(t, c))
}

// valkey-cli moves slots between the two in both directions, key by key and whole, while
// clients work, and hashes with fields that expire arrive as they were.
func TestReshardByValkeyCLI(t *testing.T) {
	t.Parallel()
	valkey := valkey9(t)
	cli := filepath.Join(filepath.Dir(valkey.Path), "valkey-cli")
	if _, err := exec.LookPath(cli); err != nil {
		t.Skip(err)
	}
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey}, {Primary: proc.Skein(t)}})
	const slots = 30
	tags := workload.TagsIn(21, 0, slots)
	timed := "{" + tags[20] + "}timed"
	c.Nodes[0].Must("HSET", timed, "f", 1, "g", 2)
	c.Nodes[0].Must("HPEXPIREAT", timed, 4102444800000, "FIELDS", 1, "f")
	workload.WorkBeside(t, c, 1, tags[:20], func(progress func(string)) {
		for _, how := range []string{"--cluster-yes", "--cluster-use-atomic-slot-migration"} {
			for i, from := range c.Nodes { // the first slots of the first, and back
				to := c.Nodes[1-i]
				out, err := proc.Run(t, proc.ToolPatience, "", cli, "--cluster", "reshard", from.Addr(), "--cluster-from", from.Myself().ID,
					"--cluster-to", to.Myself().ID, "--cluster-slots", fmt.Sprint(slots), "--cluster-yes", how)
				if err != nil || !to.Myself().Serves(0) {
					t.Fatalf("%s from %s to %s: %v\n%s", how, from, to, err, out)
				}
				if got := to.Text("HPEXPIRETIME", timed, "FIELDS", 2, "f", "g"); got != "[4102444800000 -1]" {
					t.Errorf("%s from %s to %s: fields expire at %s", how, from, to, got)
				}
				progress(how + " from " + from.String())
			}
		}
	})
	workload.WantInOrder(t, c.Nodes[0])
}

// The append-only log of a Valkey 9 tells of slots that came: a Skein node that is started on
// it has their keys, and shows them.
func TestLogOfImportsValkey9(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey9(t)}, {Primary: proc.Skein(t)}}, "--appendonly", "yes")
	valkey, skein := c.Nodes[0], c.Nodes[1]
	tag := workload.TagsIn(1, 0, 100)[0]
	skein.Must("SET", "own", 1) // of its own slots
	moveSlots(t, valkey, skein, 0, 99)
	skein.Must("SET", "{"+tag+"}came", 1)
	moveSlots(t, skein, valkey, 0, 99)
	valkey.Must("SET", "{"+tag+"}later", 1)
	valkey.Stop()
	successor := proc.NewNode(t, proc.Skein(t), proc.ClusterArgs("--appendonly", "yes")...)
	if err := os.CopyFS(successor.Dir, os.DirFS(valkey.Dir)); err != nil {
		t.Fatal(err)
	}
	successor.Start()
	if keys := successor.Text("KEYS", "*"); !strings.Contains(keys, "}came") || !strings.Contains(keys, "}later") {
		t.Errorf("it has %s", keys)
	}
	if j := workload.LastJob(t, successor); j["state"] != "success" {
		t.Errorf("it knows %v", j)
	}
}

// Goal: slots leave for a Valkey that is slower than the writers, who are held back. Method:
// redis-benchmark with long pipelines on one slot, which Valkey has to run beside it.
func TestSaturatedMigrationValkey9(t *testing.T) {
	if !*long {
		t.Skip("with -long")
	}
	benchmark := proc.Tool(t, "redis-benchmark")
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: valkey9(t)}, {Primary: proc.Skein(t)}})
	valkey, skein := c.Nodes[0], c.Nodes[1]
	tag := workload.TagsIn(1, 8192, 100)[0]
	skein.Must("DEBUG", "POPULATE", 20000, "{"+tag+"}bulk", 1000)
	ctx, stop := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, benchmark, "-p", fmt.Sprint(skein.Port), "-n", "1000000000", "-r", "100000", "-P", "32", "-c", "8", "-q",
		"SET", "{"+tag+"}:__rand_int__", strings.Repeat("v", 40))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer stop()
	proc.Wait(t, proc.Patience, "writers at work", func() string {
		if n := slotCount(skein, tag); n < 50000 {
			return fmt.Sprint(n, " keys")
		}
		return ""
	})
	began := time.Now()
	moveSlots(t, skein, valkey, 8192, 8291)
	i := skein.Info("cluster")
	t.Logf("took %v, %s bytes, pause %s us, %s pulses of together %s us", time.Since(began).Round(time.Millisecond), i["slot_migration_bytes_sent"],
		i["slot_migration_last_pause_usec"], i["slot_migration_throttle_pulses"], i["slot_migration_throttle_usec"])
}

func slotCount(n *proc.Node, tag string) int {
	return workload.SlotKeys(n, int(hashslot.Slot([]byte(tag))))
}
