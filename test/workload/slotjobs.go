package workload

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// SlotJob is a line of CLUSTER GETSLOTMIGRATIONS.
type SlotJob map[string]string

func SlotJobs(t *testing.T, n *proc.Node) (jobs []SlotJob) {
	t.Helper()
	for _, e := range n.Must("CLUSTER", "GETSLOTMIGRATIONS").([]any) {
		j := SlotJob{}
		fields := e.([]any)
		for i := 0; i+1 < len(fields); i += 2 {
			j[fmt.Sprint(fields[i])] = fmt.Sprint(fields[i+1])
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// LastJob is the migration that began last.
func LastJob(t *testing.T, n *proc.Node) SlotJob {
	t.Helper()
	jobs := SlotJobs(t, n)
	if len(jobs) == 0 {
		return SlotJob{"state": "none"}
	}
	return jobs[0]
}

func FinalState(s string) bool { return s == "success" || s == "failed" || s == "cancelled" }

// Migrate asks for a migration of first-last, once the target knows that the source serves them and
// the source that the target is a primary. Until news of a failover or a move has come, they refuse.
func Migrate(t *testing.T, from, to *proc.Node, first, last int) {
	t.Helper()
	source, target := from.Myself().ID, to.Myself().ID
	waitSeen(t, to, source, func(p proc.Peer) bool { return p.Serves(first) && p.Serves(last) })
	waitSeen(t, from, target, func(p proc.Peer) bool { return p.Is("master") })
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target)
}

// waitSeen waits until what n says of the node id is ready.
func waitSeen(t *testing.T, n *proc.Node, id string, ready func(proc.Peer) bool) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("%s has news of %s", n, id), func() string {
		peers, err := n.Peers()
		if slices.ContainsFunc(peers, func(p proc.Peer) bool { return p.ID == id && ready(p) }) {
			return ""
		}
		return fmt.Sprint(peers, err)
	})
}

// WaitJob waits for the end of the last migration at a node and wants a state.
func WaitJob(t *testing.T, n *proc.Node, want string) SlotJob {
	t.Helper()
	j := EndOfJob(t, n)
	if j["state"] != want {
		t.Fatalf("%s: the migration ended %v, want %s", n, j, want)
	}
	return j
}

// EndOfJob waits for the end of the last migration at a node.
func EndOfJob(t *testing.T, n *proc.Node) (j SlotJob) {
	t.Helper()
	proc.Wait(t, proc.ToolPatience, "end of the migration at "+n.String(), func() string {
		if j = LastJob(t, n); !FinalState(j["state"]) {
			return fmt.Sprint(j)
		}
		return ""
	})
	return j
}

// SlotKeys is how many keys of a slot a node has, under way or its own.
func SlotKeys(n *proc.Node, slot int) int {
	k, _ := strconv.Atoi(n.Text("CLUSTER", "COUNTKEYSINSLOT", slot))
	return k
}

// RoleOf is a node's role by its own opinion, or why it does not tell.
func RoleOf(n *proc.Node) string {
	peers, err := n.Peers()
	for _, p := range peers {
		switch {
		case p.Is("myself") && p.Is("master"):
			return "master"
		case p.Is("myself"):
			return "slave"
		}
	}
	return fmt.Sprint(err)
}
