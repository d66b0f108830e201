package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// timedOutMove is a move of ten keys whose last MIGRATE has timed out.
type timedOutMove struct {
	t              *testing.T
	c              *proc.Cluster
	source, target *proc.Node
	want           map[string]string // "": deleted
}

// timeOutMove moves so many keys, freezes the target and sends it the others.
func timeOutMove(t *testing.T, c *proc.Cluster, moved int) *timedOutMove {
	m := &timedOutMove{t: t, c: c, source: c.Nodes[0], target: c.Nodes[1], want: map[string]string{}}
	var keys []any
	for i := range 10 {
		key := fmt.Sprint("{b}", i)
		m.source.WaitSet(key, "old")
		keys, m.want[key] = append(keys, key), "old"
	}
	m.target.Must("CLUSTER", "SETSLOT", calledOffSlot, "IMPORTING", m.source.Myself().ID)
	m.source.Must("CLUSTER", "SETSLOT", calledOffSlot, "MIGRATING", m.target.Myself().ID)
	for _, key := range keys[:moved] {
		m.source.Must("MIGRATE", "127.0.0.1", m.target.Port, key, 0, 30000)
	}

	// The keys are there already, as they are if only the reply is lost.
	m.source.Must(append([]any{"MIGRATE", "127.0.0.1", m.target.Port, "", 0, 30000, "COPY", "KEYS"}, keys[moved:]...)...)
	m.target.Freeze()
	_, err := m.source.Do(append([]any{"MIGRATE", "127.0.0.1", m.target.Port, "", 0, 100, "REPLACE", "KEYS"}, keys[moved:]...)...)
	if err == nil || !strings.HasPrefix(err.Error(), "IOERR") {
		t.Fatalf("MIGRATE: %v", err)
	}
	return m
}

func (m *timedOutMove) stable(n *proc.Node) { n.Must("CLUSTER", "SETSLOT", calledOffSlot, "STABLE") }
func (m *timedOutMove) thaw()               { m.target.Signal(syscall.SIGCONT) }

func (m *timedOutMove) set(key string) {
	m.source.Must("SET", key, "new")
	m.want[key] = "new"
}

func (m *timedOutMove) del(key string) {
	m.source.Must("DEL", key)
	m.want[key] = ""
}

func (m *timedOutMove) awaitKeysAtTarget(want int) {
	m.t.Helper()
	proc.Wait(m.t, proc.Patience, fmt.Sprintf("the target to have %d keys", want), func() string {
		if got := m.target.Text("CLUSTER", "COUNTKEYSINSLOT", calledOffSlot); got != fmt.Sprint(want) {
			return got
		}
		return ""
	})
}

func (m *timedOutMove) check(when string) {
	m.t.Helper()
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{m.source.Addr()}, ReadTimeout: proc.Patience})
	defer client.Close()
	for key, want := range m.want {
		if got, err := client.Get(m.t.Context(), key).Result(); got != want || (err != nil && err != redis.Nil) {
			m.t.Errorf("%s, %s is %q (%v), want %q", when, key, got, err, want)
		}
	}
}

func (m *timedOutMove) fix(tool string) {
	m.t.Helper()
	program, args := tool, []string{"--cluster", "fix", m.source.Addr(), "--cluster-yes", "--cluster-replace"}
	if tool == "skein" {
		program, args = proc.Binary(m.t), []string{"cluster", "fix", "--yes", m.source.Addr()}
	}
	if out, err := proc.Run(m.t, proc.ToolPatience, "", program, args...); err != nil {
		m.t.Fatalf("fix: %v\n%s", err, out)
	}
}

func formForMove(t *testing.T, args ...string) *proc.Cluster {
	return proc.FormShards(t, []int{0, 0}, append([]string{"--cluster-node-timeout", "60000", "--cluster-id-guard", "no"}, args...)...)
}

// The target is still frozen when the move is called off, and while clients write.
func TestFixKeepsWritesAfterATimedOutMove(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		tool  string
		moved int // redis-cli gives the slot to the node with most keys
	}{{"redis-cli", 2}, {"redis-cli", 6}, {"skein", 2}} {
		t.Run(fmt.Sprint(tt.tool, " ", tt.moved), func(t *testing.T) {
			t.Parallel()
			m := timeOutMove(t, formForMove(t), tt.moved)
			m.del("{b}9")
			m.stable(m.source)
			m.del("{b}8")
			m.set("{b}7")
			if got, err := m.source.Do("EXISTS", "{b}8", "{b}9"); got != int64(0) {
				t.Errorf("EXISTS of the deleted keys: %v, %v", got, err)
			}

			m.thaw()
			m.stable(m.target)
			m.awaitKeysAtTarget(tt.moved)
			m.check("before fix")
			m.fix(tt.tool)
			m.check("after fix")
		})
	}
}

func TestStaleCopiesAreDeletedAfterARestartOfTheOwner(t *testing.T) {
	t.Parallel()
	m := timeOutMove(t, formForMove(t, withAOF...), 2)
	m.stable(m.source)
	m.set("{b}7")
	m.source.Stop()
	m.thaw()
	m.stable(m.target)
	m.source.Start()
	m.awaitKeysAtTarget(2)
	m.c.WaitHealthy(proc.Patience)
	m.fix("redis-cli")
	m.check("after fix")
}

func TestStaleCopiesAreDeletedAgainAfterACrashOfTheTarget(t *testing.T) {
	t.Parallel()
	m := timeOutMove(t, formForMove(t, withSaves...), 2)
	m.thaw()
	m.target.Must("SAVE")
	m.stable(m.target)
	m.stable(m.source)
	m.awaitKeysAtTarget(2)
	proc.Wait(t, proc.Patience, "the sweep to end", func() string {
		if conf := string(readWhole(t, m.source.Path("nodes.conf"))); strings.Contains(conf, "unswept") {
			return conf
		}
		return ""
	})

	m.target.Kill()
	m.target.Start()
	m.c.WaitHealthy(proc.Patience)
	m.awaitKeysAtTarget(2)
	m.check("after the restart")
}

// The source crashes during a move, and gets the moved keys back from its snapshot. fix then sends it STABLE.
func TestFixCanPreferTheTargetAfterACrashOfTheSource(t *testing.T) {
	t.Parallel()
	m := crashInAMove(t)
	m.source.WaitSet("{b}1", "new")
	m.want["{b}1"] = "new"
	m.source.Must("SETNX", "{b}0", "unused") // these change nothing, so the target's copy must stay
	m.source.Must("EVAL", "return redis.call('GET', KEYS[1])", 1, "{b}0")
	m.fix("redis-cli")
	m.check("after fix")
}

func TestRestartAfterStableKeepsTheNewerCopiesOfACrashedMove(t *testing.T) {
	t.Parallel()
	m := crashInAMove(t)
	m.stable(m.target)
	m.stable(m.source)
	m.source.Stop()
	m.source.Start()
	m.c.WaitHealthy(proc.Patience)
	m.stable(m.source) // waits for a pass, if the slot is being swept
	m.fix("redis-cli")
	m.check("after fix")
}

// crashInAMove returns a move whose source has old values of the two keys that have moved.
func crashInAMove(t *testing.T) *timedOutMove {
	c := formForMove(t, withSaves...)
	m := &timedOutMove{t: t, c: c, source: c.Nodes[0], target: c.Nodes[1], want: map[string]string{"{b}0": "newer", "{b}1": "old", "{b}2": "old"}}
	for key := range m.want {
		m.source.WaitSet(key, "old")
	}
	m.source.Must("SAVE")
	m.source.Must("SET", "{b}0", "newer")
	m.target.Must("CLUSTER", "SETSLOT", calledOffSlot, "IMPORTING", m.source.Myself().ID)
	m.source.Must("CLUSTER", "SETSLOT", calledOffSlot, "MIGRATING", m.target.Myself().ID)
	m.source.Must("MIGRATE", "127.0.0.1", m.target.Port, "", 0, 30000, "KEYS", "{b}0", "{b}1")
	m.source.Must("CLUSTER", "SAVECONFIG")
	m.source.Kill()
	m.source.Start()
	c.WaitHealthy(proc.Patience)
	return m
}

func TestStaleCopiesAreDeletedWithTheLoginOfMigrate(t *testing.T) {
	t.Parallel()
	c := formForMove(t, "--user", "replication", "on", ">secret", "+psync", "+replconf", "+ping", "--masteruser", "replication", "--masterauth", "secret")
	m := timeOutMove(t, c, 2)
	m.thaw()
	m.stable(m.target)
	m.stable(m.source)
	m.awaitKeysAtTarget(2)
}

// Redis does not let ASKING reach the keys of a slot that it has closed.
func TestStaleCopiesAreDeletedAtRedis(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, {Primary: proc.Redis(t)}}, "--cluster-node-timeout", "60000")
	m := timeOutMove(t, c, 2)
	m.thaw()
	m.stable(m.target)
	m.stable(m.source)
	m.set("{b}7")
	m.awaitKeysAtTarget(2)
	m.fix("redis-cli")
	m.check("after fix")
}

func TestDelNodeLeavesTheTargetOfACalledOffMove(t *testing.T) {
	t.Parallel()
	c := formForMove(t)
	source, other, target := c.Nodes[0], c.Nodes[1], proc.StartNode(t, proc.Skein(t), c.Nodes[0].Args...)
	c.Nodes = append(c.Nodes, target)
	target.Must("CLUSTER", "MEET", "127.0.0.1", source.Port)
	proc.WaitKnown(t, 3, c.Nodes...)
	c.WaitHealthy(proc.Patience)
	callOffMove(source, target)
	rewriteCalledOff(t, c, "old", "stable")

	for _, seed := range []*proc.Node{source, other} {
		out, err := proc.Run(t, proc.ToolPatience, "", "redis-cli", "--cluster", "del-node", seed.Addr(), target.Myself().ID)
		if err == nil || !strings.Contains(out, "--cluster fix") {
			t.Fatalf("del-node at %s: %v\n%s", seed, err, out)
		}
	}
	proc.WaitKnown(t, 3, c.Nodes...)
	rewriteCalledOff(t, c, "stable", "refused")
}

func TestTargetWithoutKeysIsForgottenAtOnce(t *testing.T) {
	t.Parallel()
	c := formForMove(t)
	source, target := c.Nodes[0], proc.StartNode(t, proc.Skein(t), c.Nodes[0].Args...)
	target.Must("CLUSTER", "MEET", "127.0.0.1", source.Port)
	proc.WaitKnown(t, 3, source, c.Nodes[1], target)
	id := target.Myself().ID
	source.Must("CLUSTER", "SETSLOT", calledOffSlot, "MIGRATING", id)
	source.Must("CLUSTER", "SETSLOT", calledOffSlot, "STABLE")
	source.Must("CLUSTER", "FORGET", id)
}
