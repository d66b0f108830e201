package backup

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

func run(ctx context.Context, cmd *cobra.Command, args ...string) (string, error) {
	var out bytes.Buffer
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(args)
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

func must(t *testing.T, cmd *cobra.Command, args ...string) string {
	t.Helper()
	out, err := run(t.Context(), cmd, args...)
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// do runs commands on one connection and returns the last reply.
func do(t *testing.T, n *skeintest.Node, commands ...string) (reply string) {
	t.Helper()
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, command := range commands {
		v, err := c.Ask(time.Minute, strings.Fields(command)...)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		reply = v.Text()
	}
	return reply
}

// follow starts a continuous backup. await returns a time after its call that can be restored.
func follow(t *testing.T, addr, dir string, flags ...string) (await func() string, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		out, err := run(ctx, Command(nil), append(flags, "--follow", addr, dir)...)
		t.Log(out, err)
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return func() string {
		t.Helper()
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(20 * time.Millisecond) {
			if _, c, err := archive.Existing(ctx, dir, archive.Options{}); err == nil && len(c.Backups) > 0 && c.Backups[len(c.Backups)-1].To > archive.TimeOf(began.Add(300*time.Millisecond)) {
				return c.Backups[len(c.Backups)-1].To.String()
			}
		}
		t.Fatal("the backup does not advance")
		return ""
	}, stop
}

func TestFollowThroughMigrationFailoverAndRestart(t *testing.T) {
	t.Parallel()
	c, target, dir := skeintest.Cluster(t, 3, 1), skeintest.Server(t), t.TempDir()
	await, stop := follow(t, c.Addrs()[0], dir)
	want, rounds := map[string]string{}, 0
	write := func() {
		for i := range 30 {
			do(t, c.Owner(fmt.Sprint("k", i)), fmt.Sprint("INCR k", i))
		}
		rounds++
		want[await()] = fmt.Sprint(rounds)
	}
	write()
	c.MoveSlots(0, 8000, c.Owner("a"))
	write()
	c.Owner("a").Replicas()[0].Failover()
	write()
	stop()
	await, stop = follow(t, c.Addrs()[0], dir)
	write()
	stop()
	if out := must(t, Command(nil), "list", dir); !strings.Contains(out, "gap: the backup was not running") {
		t.Errorf("the restart left no gap:\n%s", out)
	}
	must(t, Command(nil), "verify", dir)
	for at, value := range want {
		must(t, restorer.Command(nil), "--yes", "--replace", "--to", at, dir, target.Addr())
		for i := range 30 {
			if got := do(t, target, fmt.Sprint("GET k", i)); got != value {
				t.Fatalf("at %s k%d is %q, want %s", at, i, got, value)
			}
		}
	}
}

func TestRestoreToJustBeforeACommand(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Server(t), skeintest.Server(t), t.TempDir()
	do(t, source, "SET old 1", "SET brief 1 EX 9000", "SELECT 2", "SET swapped 1")
	await, stop := follow(t, source.Addr(), dir)
	await()
	do(t, source, "MULTI", "RENAME old new", "RPUSH list a b", "EXEC", "SWAPDB 2 3", "PERSIST brief", "FLUSHALL")
	await()
	stop()
	at := strings.Fields(must(t, Command(nil), "log", dir, "flushall"))[0]
	must(t, restorer.Command(nil), "--yes", "--to", at, dir, target.Addr())
	got := []string{do(t, target, "DBSIZE"), do(t, target, "GET new"), do(t, target, "TTL brief"), do(t, target, "SELECT 3", "GET swapped")}
	if want := []string{"3", "1", "-1", "1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEncryptionAndDamage(t *testing.T) {
	source, target, dir, keyFile := skeintest.Server(t), skeintest.Server(t), t.TempDir(), filepath.Join(t.TempDir(), "key")
	key, _ := age.GenerateHybridIdentity()
	os.WriteFile(keyFile, []byte(key.String()), 0o600)
	do(t, source, "SET a 1", "SET b 2", "ACL SETUSER app on >secret ~app:* +get")
	must(t, Command(nil), "--users", "--encrypt-to", key.Recipient().String(), source.Addr(), dir)
	if _, err := run(t.Context(), restorer.Command(nil), "--yes", dir, target.Addr()); err == nil {
		t.Error("a restore without the key succeeded")
	}
	must(t, restorer.Command(nil), "--yes", "--users", "--identity", keyFile, "--match", "a", dir, target.Addr())
	do(t, target, "AUTH app secret")
	files, _ := filepath.Glob(dir + "/*/shard-*")
	content, _ := os.ReadFile(files[0])
	content[len(content)-1]++
	os.WriteFile(files[0], content, 0o600)
	_, restoreErr := run(t.Context(), restorer.Command(nil), "--yes", "--replace", "--identity", keyFile, dir, target.Addr())
	_, verifyErr := run(t.Context(), Command(nil), "verify", dir)
	if keys := target.Keys(); restoreErr == nil || verifyErr == nil || !slices.Equal(keys, []string{"a"}) {
		t.Errorf("with a damaged file: restore %v, verify %v, the target has %q", restoreErr, verifyErr, keys)
	}
}

// The node that is named has left its cluster, and is then down.
func TestBackupWithoutTheNamedNode(t *testing.T) {
	c, dir := skeintest.Cluster(t, 1, 1, skeintest.Settings{"enable-debug-command": "yes"}), t.TempDir()
	primary := c.Owner("a")
	named := primary.Replicas()[0]
	do(t, primary, "SET a 1")
	must(t, Command(nil), named.Addr(), dir)
	do(t, primary, "CLUSTER FORGET "+do(t, named, "CLUSTER MYID"))
	do(t, named, "CLUSTER RESET HARD")
	if _, err := run(t.Context(), Command(nil), named.Addr(), t.TempDir()); !strings.Contains(fmt.Sprint(err), "no assigned slots") {
		t.Errorf("a backup of a node without a cluster: %v", err)
	}
	for i, change := range []func(){func() {}, named.Kill} {
		change()
		if out := must(t, Command(nil), named.Addr(), dir); !strings.Contains(out, "Using "+primary.Addr()) || inspected(t, dir).Keys != 1 {
			t.Errorf("backup %d has %d keys:\n%s", i, inspected(t, dir).Keys, out)
		}
	}
	do(t, primary, "DEBUG CHANGE-REPL-ID")
	if _, err := run(t.Context(), Command(nil), named.Addr(), dir); err == nil {
		t.Error("a node with another history was backed up")
	}
}

func TestFollowSavesUsersWhenItStops(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Server(t), skeintest.Server(t), t.TempDir()
	await, stop := follow(t, source.Addr(), dir, "--users")
	await()
	do(t, source, "ACL SETUSER late on >secret")
	stop()
	must(t, restorer.Command(nil), "--yes", "--users", dir, target.Addr())
	do(t, target, "AUTH late secret")
}

func TestFollowEndsWhenItsBackupIsDeleted(t *testing.T) {
	source, dir := skeintest.Server(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var deleter sync.WaitGroup
	deleter.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			if manifests, _ := filepath.Glob(dir + "/*/manifests/*.json"); len(manifests) > 0 {
				os.RemoveAll(dir)
			}
		}
	})
	_, err := run(ctx, Command(nil), "--follow", source.Addr(), dir)
	cancel()
	if deleter.Wait(); !strings.Contains(fmt.Sprint(err), "was deleted") {
		t.Errorf("got %v", err)
	}
}
