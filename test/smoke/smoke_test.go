// Package smoke takes a cluster of real processes along its main paths, with Skein's own tools.
// It needs no other program, and is part of "make test".
package smoke

import (
	"fmt"
	"os"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

func TestMain(m *testing.M) {
	proc.QuietClients()
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

const keys = 300

func TestMainPaths(t *testing.T) {
	t.Log("form a cluster")
	var nodes []*proc.Node
	create, proxyPorts := []string{"cluster", "create", "--yes", "--replicas", "1"}, map[*proc.Node]string{}
	for range 6 {
		port := strconv.Itoa(testport.Free(t))
		n := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--proxy-port", port, "--cluster-node-timeout", "5000")...)
		nodes, create, proxyPorts[n] = append(nodes, n), append(create, n.Addr()), port
	}
	skein(t, create...)
	c := proc.ClusterOf(t, nodes)
	c.WaitHealthy(proc.ToolPatience)
	from, to := c.Primaries()[0], c.Primaries()[1]
	count(t, c.Client(), 1)

	t.Log("use the proxy port")
	proxy := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + proxyPorts[from], ReadTimeout: proc.Patience, MaxRetries: -1})
	defer proxy.Close()
	count(t, proxy, 2)

	t.Log("move slots")
	before := to.Myself().SlotCount()
	skein(t, "cluster", "move", "--yes", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), "1000")
	if got := to.Myself().SlotCount(); got != before+1000 {
		t.Fatalf("%s has %d slots, want %d", to, got, before+1000)
	}
	c.WaitHealthy(proc.ToolPatience)
	count(t, proxy, 3)

	t.Log("kill a primary, and bring it back")
	successor := c.Replicas(to)[0]
	proc.WaitForSync(t, to, successor)
	to.Kill()
	proc.Wait(t, proc.ToolPatience, "the failover", func() string {
		if !successor.IsPrimary() {
			return successor.String() + " is a replica"
		}
		return ""
	})
	to.Start()
	c.WaitHealthy(proc.ToolPatience)
	count(t, c.Client(), 4)
	proc.WaitForSync(t, successor, to)

	t.Log("back up and restore")
	for _, primary := range c.Primaries() {
		proc.WaitForSync(t, primary, c.Replicas(primary)[0])
	}
	dir, restored := t.TempDir(), proc.StartNode(t, proc.Skein(t))
	skein(t, "backup", from.Addr(), dir)
	skein(t, "backup", "verify", dir)
	skein(t, "restore", "--yes", dir, restored.Addr())
	count(t, restored.Client(), 5)
}

func skein(t *testing.T, args ...string) {
	t.Helper()
	if out, err := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), args...); err != nil {
		t.Fatalf("skein %v: %v\n%s", args, err, out)
	}
}

// count increments every key, which shows whether an earlier write was lost or applied twice.
func count(t *testing.T, c redis.Cmdable, want int64) {
	t.Helper()
	for i := range keys {
		if got, err := c.Incr(t.Context(), fmt.Sprint("key", i)).Result(); got != want {
			t.Fatalf("INCR key%d = %d, %v; want %d", i, got, err, want)
		}
	}
}
