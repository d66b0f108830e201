package e2e

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// The disks of all nodes are full when a primary dies: no other node ends, its replica
// takes over, and it comes back as a replica of that one, all without a free byte for
// nodes.conf.
func TestFailoverOnFullDisks(t *testing.T) {
	t.Parallel()
	c := proc.FormPrepared(t, []int{1, 1, 1}, func(n *proc.Node) {
		dir := n.Path("conf")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := mountSmall(dir); err != nil {
			t.Skipf("full disks are not tried: no small file system can be mounted: %v", err)
		}
		t.Cleanup(func() {
			n.Kill()
			syscall.Unmount(dir, 0)
		})
	}, "--cluster-config-file", "conf/nodes.conf")
	for _, n := range c.Nodes {
		fillUp(t, n.Path("conf/ballast"))
	}
	dead, successor := c.Nodes[0], c.Nodes[3]
	dead.Kill()
	proc.Wait(t, proc.Patience, "the replica to take over", func() string {
		for _, n := range c.Nodes[1:] {
			if !n.Running() {
				t.Fatalf("%s has ended", n)
			}
			if info, err := n.ClusterInfo(); err != nil || info["cluster_state"] != "ok" {
				return n.String() + ": " + info["cluster_state"]
			}
		}
		if !successor.IsPrimary() {
			return "it is a replica"
		}
		return ""
	})
	successor.WaitSet("{b}", "1") // slot 3300
	dead.Start()
	proc.WaitForSync(t, successor, dead)
	c.WaitHealthy(proc.Patience)
}

// fillUp writes a file until its file system is full.
func fillUp(t *testing.T, path string) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for size := 1 << 20; size > 0; size /= 2 {
		for err = nil; err == nil; {
			_, err = f.Write(make([]byte, size))
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
}
