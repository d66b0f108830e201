package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// AwaitText waits until read returns a text that contains want.
func AwaitText(t *testing.T, want string, read func() string) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("%q", want), func() string {
		if got := read(); !strings.Contains(got, want) {
			return "got: " + got
		}
		return ""
	})
}

// ReplyOf returns a function that runs a command, and returns its reply and its error as text.
func ReplyOf(n *proc.Node, args ...any) func() string {
	return func() string { return fmt.Sprint(n.Do(args...)) }
}

// WaitClusterID waits until all running nodes tell one cluster id, and returns it.
func WaitClusterID(t *testing.T, nodes ...*proc.Node) string {
	t.Helper()
	var id string
	proc.Wait(t, proc.Patience, "one cluster id", func() string {
		var ids []string
		for _, n := range nodes {
			if !n.Running() {
				continue
			}
			info, err := n.ClusterInfo()
			if err != nil {
				return err.Error()
			}
			ids = append(ids, info["cluster_id"])
		}
		id = ids[0]
		if id == "" || slices.ContainsFunc(ids, func(s string) bool { return s != id }) {
			return fmt.Sprint(ids)
		}
		return ""
	})
	return id
}

// Want compares two texts for proc.Wait.
func Want(got, want string) string {
	if got == want {
		return ""
	}
	return fmt.Sprintf("%q, want %q", got, want)
}

// AllSynced waits until each shard can lose a node, since what is promised holds only then.
func AllSynced(t *testing.T, c *proc.Cluster) {
	t.Helper()
	proc.Wait(t, proc.Patience, "a replica in sync in each shard", func() string {
		for _, n := range c.Primaries() {
			if info, err := n.ClusterInfo(); err != nil || info["cluster_safe_members"] == "0" {
				return fmt.Sprint(n, info["cluster_safe_members"], err)
			}
		}
		return ""
	})
}

// WaitLogged waits for a line in the node's log that has all the words.
func WaitLogged(t *testing.T, n *proc.Node, words ...string) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("log line with %q", words), func() string {
	lines:
		for l := range strings.Lines(n.Log()) {
			for _, w := range words {
				if !strings.Contains(l, w) {
					continue lines
				}
			}
			return ""
		}
		return "not yet"
	})
}

// WaitField waits until a field of INFO replication has a value.
func WaitField(t *testing.T, n *proc.Node, field, want string) {
	t.Helper()
	proc.Wait(t, proc.Patience, n.String()+": "+field, func() string {
		if got := n.Info("replication")[field]; got != want {
			return fmt.Sprintf("%q, want %q", got, want)
		}
		return ""
	})
}

func RewriteAndWait(t *testing.T, n *proc.Node) {
	n.Must("BGREWRITEAOF")
	proc.Wait(t, proc.Patience, "the rewrite", func() string {
		info := n.Info("persistence")
		return Want(info["aof_rewrite_in_progress"]+info["aof_rewrite_scheduled"], "00")
	})
}

// WaitSaved waits until no save is under way.
func WaitSaved(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Wait(t, proc.Patience, "end of a save", func() string { return Want(n.Info("persistence")["rdb_bgsave_in_progress"], "0") })
}

// Settle runs a command until it succeeds.
func Settle(t *testing.T, db *redis.Client, args ...any) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprint(args...), func() string {
		if err := db.Do(t.Context(), args...).Err(); err != nil {
			return err.Error()
		}
		return ""
	})
}

// StuckArgs are the arguments of a node for WaitStuck.
var StuckArgs = []string{"--save", "3600 1", "--rdbcompression", "no", "--repl-timeout", "600"}

// WaitStuck waits until the node's snapshot has filled all buffers and makes no more progress.
func WaitStuck(t *testing.T, n *proc.Node) {
	t.Helper()
	last, unchanged := int64(0), 0
	proc.Wait(t, proc.Patience, "a stuck snapshot", func() string {
		done := n.InfoInt("persistence", "current_save_keys_processed")
		unchanged++
		if done != last || done == 0 {
			last, unchanged = done, 0
		}
		return Want(fmt.Sprint(unchanged), "10")
	})
}
