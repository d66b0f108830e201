package lifecycle

import (
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// A backup is "skein backup --follow", which runs beside the workloads.
type backup struct {
	d     *deployment
	dir   string
	began time.Time
	stop  func()
}

// startBackup returns nil for Redis, which counts a backup as a replica, and waits for it when it shuts down.
func startBackup(d *deployment) *backup {
	if !d.program.Skein {
		return nil
	}
	b := &backup{d: d, dir: d.t.TempDir(), began: time.Now()}
	cmd := exec.Command(proc.Binary(d.t), b.overTLS("backup", "--follow", "--commit-interval=200ms", "redis://backup:secret@"+d.home().Addr(), b.dir)...)
	cmd.Stdout = d.t.Output()
	cmd.Stderr = cmd.Stdout
	if err := proc.Start(cmd); err != nil {
		d.t.Fatal(err)
	}
	b.stop = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	d.t.Cleanup(b.stop)
	b.await(time.Time{})
	return b
}

// overTLS adapts the arguments of a tool, if the servers have TLS.
func (b *backup) overTLS(args ...string) []string {
	if b.d.program.TLS == nil {
		return args
	}
	for i := range args {
		args[i] = strings.Replace(args[i], "redis://", "rediss://", 1)
	}
	return append(args, "--cacert", b.d.program.TLS.CertFile)
}

var restorable = regexp.MustCompile(`restorable from \S+ to (\S+)`)

func (b *backup) list() string {
	out, _ := proc.Run(b.d.t, patience, "", proc.Binary(b.d.t), "backup", "list", b.dir)
	return out
}

// await waits until a time after t can be restored.
func (b *backup) await(t time.Time) {
	proc.Wait(b.d.t, patience, "the backup to catch up", func() string {
		out := b.list()
		for _, match := range restorable.FindAllStringSubmatch(out, -1) {
			if to, _ := time.Parse(time.RFC3339Nano, match[1]); to.After(t) {
				return ""
			}
		}
		time.Sleep(100 * time.Millisecond)
		return "it lists: " + out
	})
}

// check restores the backup after the clients have stopped, and checks the invariants there. It returns the restored server.
func (b *backup) check() *proc.Node {
	d := b.d
	b.await(time.Now())
	b.await(time.Now()) // a poll that has ended after the last write may have begun before it
	b.stop()
	n := d.newLoneNode()
	n.Start()
	limit := patience + time.Since(b.began)/10 // it replays all changes since the snapshots
	if out, err := proc.Run(d.t, limit, "", proc.Binary(d.t), b.overTLS("restore", "--yes", b.dir, "redis://"+n.Addr())...); err != nil {
		d.t.Fatalf("restore: %v\n%s", err, out)
	}
	checkCopy(d, "the backup", []*proc.Node{n}, func(string) int { return 0 })
	return n
}
