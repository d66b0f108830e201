package storage

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// onSmallDisk gives a node that has not started a file system of 2 MB as its dir.
func onSmallDisk(t *testing.T, n *proc.Node) {
	dir := n.Path("data")
	if err := errors.Join(os.Mkdir(dir, 0o755), e2e.MountSmall(dir)); err != nil {
		t.Skipf("full disks are not tried: no small file system can be mounted: %v", err)
	}
	t.Cleanup(func() {
		n.Kill()
		syscall.Unmount(dir, 0)
	})
	n.Args = append(n.Args, "--dir", dir)
}

// The layout for three machines. A snapshot of 1 MB fits on neither disk while the ballast is there.
// Only one side sees that error, and the other a broken link.
func TestStatusNamesTheFullDiskThatMakesSyncsFail(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"replica", "primary"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			c := proc.FormPrepared(t, []int{2}, func(n *proc.Node) { onSmallDisk(t, n) },
				"--save", "", "--rdbcompression", "no", "--repl-diskless-sync-delay", "0", "--set-aside-ttl", "0")
			primary, replica := c.Nodes[0], c.Nodes[1]
			primary.Must("CLUSTER", "VOTERS", "AUTO")
			for _, n := range c.Nodes {
				n.Must("CONFIG", "SET", "cluster-safe-writes", "yes")
			}
			replica.Args = append(replica.Args, "--cluster-safe-writes", "yes")
			e2e.AwaitSkein(t, 0, "Healthy", "status", "--strict", primary.Addr())
			full := replica
			if side == "primary" {
				full = primary
				primary.Must("CONFIG", "SET", "repl-diskless-sync", "no")
			}
			primary.WaitSet("big", strings.Repeat("x", 1<<20))
			replica.Kill() // it has no files, so it needs a full sync
			writeWhole(t, full.Path("data/ballast"), make([]byte, 3<<19))
			replica.Start()
			proc.Wait(t, proc.Patience, "two syncs to fail", func() string {
				if info := replica.Info("replication"); info["master_sync_error_code"] == "link-failed" || info["master_sync_failures"] == "" || info["master_sync_failures"] == "1" {
					return fmt.Sprint(info)
				}
				for _, n := range c.Nodes { // the restart is not a part of the drill
					if table := n.Text("CLUSTER", "NODES"); strings.Contains(table, "fail") || strings.Contains(table, "disconnected") {
						return table
					}
				}
				return ""
			})

			report := e2e.Findings(t, primary)
			t.Log(report)
			for _, want := range []string{"Replica " + replica.Addr() + " has failed to sync", "The " + side + " reports", "no space left on device", "Free space on the disk of " + full.Addr()} {
				if !strings.Contains(report, want) {
					t.Errorf("status does not say %q", want)
				}
			}
			if strings.Count(report, "→") != 1 {
				t.Error("status names more than one cause")
			}
			e2e.FollowAdvice(t, report, "has failed to sync")

			os.Remove(full.Path("data/ballast"))
			e2e.AwaitSkein(t, 0, "Healthy", "status", primary.Addr())
			proc.Wait(t, proc.Patience, "both sides to forget the error", func() string {
				return replica.Info("replication")["master_sync_error"] + primary.Info("replication")["dropped_replica0_error"]
			})
		})
	}
}

// A failure to connect is shown while it lasts, and is not blamed on the full sync that follows.
func TestStatusShowsARefusedLoginOnlyWhileItLasts(t *testing.T) {
	t.Parallel()
	primary := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0", "--rdb-key-save-delay", "600000000")
	primary.Must("DEBUG", "POPULATE", 100)
	replica := proc.StartNode(t, proc.Skein(t), "--masteruser", "nobody", "--masterauth", "wrong")
	replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
	e2e.AwaitFinding(t, replica, "the primary refused AUTH with WRONGPASS")

	replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "")
	e2e.AwaitFinding(t, replica, "is receiving a full copy")
	primary.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
}

// A replica that was frozen while it was in sync has had an outage. No sync has failed, so its next one is not blamed.
func TestOutageOfAReplicaIsNoFailedSync(t *testing.T) {
	t.Parallel()
	primary, replica := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t))
	replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
	proc.WaitForSync(t, primary, replica)
	e2e.WaitLogged(t, primary, "succeeded")
	replica.Signal(syscall.SIGSTOP)
	defer replica.Signal(syscall.SIGCONT)
	primary.Must("CONFIG", "SET", "repl-timeout", 1)
	e2e.WaitLogged(t, primary, " lost.")
	if text := primary.Info("replication")["dropped_replica0_error"]; text != "" {
		t.Errorf("the primary reports: %s", text)
	}
}

// Goal: outside a cluster, the primary's address is enough to learn of a replica that cannot read its data, until that has synced.
func TestStatusNamesAStandaloneReplicaThatKeepsFailing(t *testing.T) {
	t.Parallel()
	primary := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0")
	primary.Must("SELECT", "5")
	primary.Must("SADDEX", "set", "EX", "1000", "MEMBERS", "1", "a")
	replica := proc.StartNode(t, proc.Skein(t), "--databases", "1")
	replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
	e2e.AwaitSkein(t, 1, "Replica "+replica.Addr()+" has failed to sync with "+primary.Addr()+", and has no link", "status", primary.Addr())

	primary.Must("FLUSHALL")
	proc.WaitForSync(t, primary, replica)
	replica.Kill()
	e2e.AwaitSkein(t, 0, "Healthy", "status", primary.Addr())
}

// Goal: what operators do to the replicas of a healthy primary leaves no finding, also if the data has the newest format.
func TestStatusKeepsStillAboutAReplicaThatHasLeft(t *testing.T) {
	t.Parallel()
	primary, replica := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0"), proc.StartNode(t, proc.Skein(t))
	follow := func() {
		replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
		proc.WaitForSync(t, primary, replica)
		primary.Must("SADDEX", "set", "EX", "1000", "MEMBERS", "1", "a")
	}
	awaitReplicas := func(n string) {
		proc.Wait(t, time.Minute, "the number of replicas", func() string {
			if got := primary.Info("replication")["connected_slaves"]; got != n {
				return got
			}
			return ""
		})
	}
	wantStill := func(after string) {
		awaitReplicas("0")
		if found := e2e.Findings(t, primary); strings.Contains(found, replica.Addr()) {
			t.Errorf("after %s: %s", after, found)
		}
	}

	follow()
	replica.Must("REPLICAOF", "NO", "ONE")
	wantStill("its removal")

	follow()
	replica.Kill()
	wantStill("its end")

	replica.Start()
	primary.Must("CONFIG", "SET", "repl-diskless-sync-delay", 1000)
	replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
	awaitReplicas("1")
	replica.Kill()
	wantStill("an aborted sync")
}
