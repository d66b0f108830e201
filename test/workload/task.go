package workload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
)

// Import starts Redis's atomic migration of the slots first to last, and returns the task's id.
func Import(to *proc.Node, first, last int) string {
	return to.Text("CLUSTER", "MIGRATION", "IMPORT", first, last)
}

// Task returns a node's entry in CLUSTER MIGRATION STATUS, which is empty if there is none.
func Task(n *proc.Node, id string) map[string]string {
	task := map[string]string{}
	for _, entry := range n.Must("CLUSTER", "MIGRATION", "STATUS", "ID", id).([]any) {
		for f := entry.([]any); len(f) >= 2; f = f[2:] {
			task[fmt.Sprint(f[0])] = fmt.Sprint(f[1])
		}
	}
	return task
}

// WaitTask waits until a task has one of the states at a node.
func WaitTask(t *testing.T, n *proc.Node, id string, states ...string) (task map[string]string) {
	t.Helper()
	proc.Wait(t, 2*proc.Patience, fmt.Sprintf("the task to be %v at %s", states, n), func() string {
		if task = Task(n, id); !slices.Contains(states, task["state"]) {
			return fmt.Sprint(task)
		}
		return ""
	})
	return task
}

// MoveByTask moves the slots first to last, and waits until both nodes have completed the task.
func MoveByTask(t *testing.T, from, to *proc.Node, first, last int) {
	t.Helper()
	id := Import(to, first, last)
	WaitTask(t, to, id, "completed")
	WaitTask(t, from, id, "completed")
}

// WantText waits until a command has a reply.
func WantText(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("%v at %s to be %s", args, n, want), func() string {
		if got, err := n.Do(args...); err != nil || fmt.Sprint(got) != want {
			return fmt.Sprint(got, " ", err)
		}
		return ""
	})
}

// A TaskLab is a cluster in which one slot with data moves between two shards by CLUSTER MIGRATION
// IMPORT while nodes are killed.
type TaskLab struct {
	C    *proc.Cluster
	Tag  string
	Slot int

	t      *testing.T
	shards [2][]*proc.Node
	owner  int // index in shards
}

const labKeys = 400

// NewTaskLab starts two shards of a primary and a replica each, and a third primary that only votes.
// The first shard owns the slot.
func NewTaskLab(t *testing.T, one, two proc.Shard, third proc.Program, args ...string) *TaskLab {
	t.Helper()
	c := proc.FormShardsOf(t, []proc.Shard{one, two, {Primary: third}}, args...)
	l := &TaskLab{C: c, t: t, Tag: TagsIn(1, 0, 1000)[0], shards: [2][]*proc.Node{{c.Nodes[0], c.Nodes[3]}, {c.Nodes[1], c.Nodes[4]}}}
	l.Slot = int(hashslot.Slot([]byte(l.Tag)))
	for i := range labKeys {
		c.Nodes[0].WaitSet(l.key(i), l.value(i))
	}
	return l
}

func (l *TaskLab) key(i int) string   { return fmt.Sprintf("{%s}bulk:%d", l.Tag, i) }
func (l *TaskLab) value(i int) string { return strings.Repeat(fmt.Sprint(i, "."), 100) }

// pair returns the primary and the replica of a shard.
func (l *TaskLab) pair(shard int) (primary, replica *proc.Node) {
	nodes := l.shards[shard]
	if nodes[0].IsPrimary() {
		return nodes[0], nodes[1]
	}
	return nodes[1], nodes[0]
}

// settle waits until the cluster can lose any node.
func (l *TaskLab) settle() {
	l.t.Helper()
	l.C.WaitHealthy(proc.Patience)
	l.C.WaitAgreed(proc.Patience)
	for shard := range l.shards {
		primary, _ := l.pair(shard)
		proc.Wait(l.t, proc.Patience, "a replica in the in-sync set of "+primary.String(), func() string {
			if info, err := primary.ClusterInfo(); err != nil || info["cluster_safe_members"] == "0" {
				return fmt.Sprint("none ", err)
			}
			return ""
		})
	}
}

// Kill moves the slot to the other shard once for each of the victims (MoveVictims), which is killed
// in the middle of the snapshot and started again. Writers work on the slot all the time. In the end
// no acknowledged write may be missing, and no key may be left at the source.
func (l *TaskLab) Kill(victims ...string) {
	t := l.t
	t.Helper()
	l.settle()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writers := StartSure(ctx, l.C, 2, 20, l.Tag)
	for _, victim := range victims {
		writers.Progress(t, 20, "before the "+victim+" is killed")
		l.killInSnapshot(victim)
		l.owner = 1 - l.owner
		l.settle()
	}
	writers.Progress(t, 20, "in the end")
	stop()
	t.Log(writers.Check(t, l.C))
	l.Check()
}

func (l *TaskLab) killInSnapshot(role string) {
	t := l.t
	t.Helper()
	from, fromReplica := l.pair(l.owner)
	to, toReplica := l.pair(1 - l.owner)
	victim := []*proc.Node{from, to, fromReplica, toReplica}[slices.Index(MoveVictims, role)]
	offset := func() int64 { return toReplica.InfoInt("replication", "master_repl_offset") }
	before := offset()
	from.Must("CONFIG", "SET", "rdb-key-save-delay", 10000) // µs; a running snapshot of Redis keeps it
	id := Import(to, l.Slot, l.Slot)
	proc.Wait(t, proc.Patience, "some keys at "+toReplica.String(), func() string {
		if offset() < before+5000 {
			return fmt.Sprint(Task(to, id))
		}
		return ""
	})
	for _, n := range []*proc.Node{to, toReplica} {
		keys := n.Text("KEYS", "*") + n.Text("DBSIZE") + n.Text("CLUSTER", "COUNTKEYSINSLOT", l.Slot)
		if state := Task(to, id)["state"]; keys != "[]00" && state == "accumulate-buffer" {
			t.Errorf("%s shows keys that are being imported: %.100s", n, keys)
		}
	}
	victim.Kill()
	if victim != from {
		from.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	}
	if successor := map[*proc.Node]*proc.Node{from: fromReplica, to: toReplica}[victim]; successor != nil {
		proc.Wait(t, proc.Patience, successor.String()+" to take over", func() string { return notPrimary(successor) })
	}
	victim.Start()
	if victim == to {
		to = toReplica
		l.settle()
		if from, _ = l.pair(l.owner); from.Myself().Serves(l.Slot) { // on a slow machine the kill may have come after the end
			WantText(t, to, "0", "DBSIZE")
			WantText(t, to, "0", "CLUSTER", "COUNTKEYSINSLOT", l.Slot)
			id = Import(to, l.Slot, l.Slot)
		} else {
			return
		}
	}
	WaitTask(t, to, id, "completed")
}

// Check wants the owner's shard to have the slot's keys, and the other shard to have none.
func (l *TaskLab) Check() {
	t := l.t
	t.Helper()
	primary, replica := l.pair(l.owner)
	for i := range labKeys {
		if got, err := primary.Do("GET", l.key(i)); got != l.value(i) {
			t.Fatalf("%s: GET %s = %.20q, %v", primary, l.key(i), got, err)
		}
	}
	WantText(t, replica, primary.Text("DBSIZE"), "DBSIZE")
	proc.WaitForSync(t, primary, replica)
	for _, n := range l.shards[1-l.owner] {
		WantText(t, n, "0", "DBSIZE")
		WantText(t, n, "0", "CLUSTER", "COUNTKEYSINSLOT", l.Slot)
	}
	for _, n := range l.C.Nodes {
		if s := n.Info("stats")["unexpected_error_replies"]; s != "0" {
			t.Errorf("%s answered %s errors to another node", n, s)
		}
	}
}
