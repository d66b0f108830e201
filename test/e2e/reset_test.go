package e2e

import (
	"net"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// A replica is a replica as soon as it has restarted. After CLUSTER RESET its keys are gone from
// its files too, so that a crash does not bring them back.
func TestRestartAndResetOfReplica(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"AOF": {"--appendonly", "yes"}, "snapshot": {"--save", "3600", "1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.FormShards(t, []int{1}, args...)
			primary, replica := c.Nodes[0], c.Nodes[1]
			primary.WaitSet("k", "v")
			proc.WaitForSync(t, primary, replica)
			replica.Stop()
			replica.Start()
			if role := replica.Info("replication")["role"]; role != "slave" {
				t.Errorf("role:%s after the restart", role)
			}
			proc.WaitForSync(t, primary, replica)
			proc.Wait(t, proc.Patience, "the end of the AOF rewrite", func() string {
				if info := replica.Info("persistence"); info["aof_rewrite_in_progress"] != "0" || info["aof_rewrite_scheduled"] != "0" {
					return "not yet"
				}
				return ""
			})
			replica.Must("CLUSTER", "RESET")
			replica.Kill()
			replica.Start()
			if keys := replica.Must("DBSIZE"); keys != int64(0) {
				t.Errorf("%v keys after the reset and a restart", keys)
			}
		})
	}
}

// The proxy port of a node that has left its cluster is closed, and open as soon as the node has slots.
func TestProxyPortAfterReset(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1}, "--proxy-port", proc.OwnProxyPort)
	n := c.Nodes[1]
	proc.WaitForSync(t, c.Nodes[0], n)
	open := func() bool {
		conn, err := net.Dial("tcp", n.ProxyAddr())
		if err == nil {
			conn.Close()
		}
		return err == nil
	}
	c.Nodes[0].Kill() // so that it cannot meet the node again
	if n.Must("CLUSTER", "RESET", "HARD"); open() {
		t.Error("the port is open after the reset")
	}
	if n.Must("CLUSTER", "ADDSLOTS", 0); !open() {
		t.Error("the port is closed although the node has a slot")
	}
}
