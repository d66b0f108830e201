package backup

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

// Each flag that narrows a restore leaves the rest of the target alone.
func TestNarrowRestoreKeepsTheRest(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Server(t), skeintest.Server(t), t.TempDir()
	fill := func(n *skeintest.Node, value string) {
		do(t, n, "SET a "+value, "SELECT 1", "SET a "+value, "HSETEX h EX 9999 FIELDS 1 f "+value)
		if _, err := connect(t, n).Call("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('f', function() return '"+value+"' end)"); err != nil {
			t.Fatal(err)
		}
	}
	fill(source, "saved")
	must(t, Command(nil), source.Addr(), dir)
	for _, tt := range []struct{ args, want string }{
		{"--add --shift-ttl NODE", "own own own own"},
		{"--replace --database=1 --match=a NODE", "own saved own own"},
		{"--replace --match=a NODE", "saved saved own own"},
		{"--replace redis://NODE/1", "own saved saved own"},
		{"--replace --database=0 NODE", "saved own own own"},
		{"--merge --database=0 redis://NODE/1", "own saved own own"},
		{"--merge NODE", "saved saved saved saved"},
		{"--replace --into=1 NODE", "own own own own --into needs"},
		{"--replace --database=0 --into=0 redis://NODE/1", "own own own own --into needs"},
		{"--replace --database=-1 --into=1 NODE", "own own own own the number"},
		{"--replace --add NODE", "own own own own if any flags"},
	} {
		fill(target, "own")
		_, err := run(t.Context(), restorer.Command(nil), append([]string{"--yes", dir}, strings.Fields(strings.Replace(tt.args, "NODE", target.Addr(), 1))...)...)
		got := fmt.Sprintln(do(t, target, "GET a"), do(t, target, "SELECT 1", "GET a"), do(t, target, "SELECT 1", "HGET h f"), do(t, target, "FCALL f 0"), err)
		if !strings.HasPrefix(got, tt.want) || (err == nil) != (len(strings.Fields(tt.want)) == 4) {
			t.Errorf("%s: got %q, want %q", tt.args, got, tt.want)
		}
	}
}

func TestRestoreIntoACacheThatIsNearlyFull(t *testing.T) {
	t.Parallel()
	dir := backupOf(t, documents(850, 8000)...)
	target := skeintest.Server(t, skeintest.Settings{"maxmemory": "8000000", "maxmemory-policy": "allkeys-lru"})
	do(t, target, "SELECT 1", "SETRANGE own 3000000 x")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--add", dir, target.Addr())
	wantText(t, err, "The target was not changed") // --add must not evict the target's own keys

	// The plan allows for a few evictions, but not for the loss of most keys.
	do(t, target, "FLUSHALL SYNC")
	login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if len(target.Keys()) > 0 {
			do(t, target, "CONFIG SET maxmemory 4000000")
			eventually(t, "the evictions", func() bool { return len(target.Keys()) < 600 })
		}
		return client.Dial(ctx, addr)
	}}
	var out strings.Builder
	wantText(t, restorer.Run(t.Context(), restorer.Options{Yes: true}, []string{dir}, login, target.Addr(), nil, &out), "has evicted keys")
	wantText(t, &out, "may evict keys")
}

func TestRestoreKeepsALimitThatAnOperatorSetsMeanwhile(t *testing.T) {
	t.Parallel()
	dir, target := backupOf(t, documents(850, 8000)...), skeintest.Server(t, skeintest.Settings{"maxmemory": "8000000"})
	limit := func() string { return replies(t, target, "CONFIG GET maxmemory") }
	login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if !strings.Contains(limit(), "8000000") { // the restore has raised it
			do(t, target, "CONFIG SET maxmemory 99000000")
		}
		return client.Dial(ctx, addr)
	}}
	if err := restorer.Run(t.Context(), restorer.Options{Yes: true}, []string{dir}, login, target.Addr(), nil, io.Discard); err != nil {
		t.Fatal(err)
	}
	wantText(t, limit(), "99000000")
}

func TestRestoreChecksFirstThatItCanUnshard(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Cluster(t, 1, 0), skeintest.Cluster(t, 1, 0).Owner("a"), t.TempDir()
	source.Unshard(1)
	atProxy(t, source, 1, "SET a 1")
	must(t, Command(nil), source.Addrs()[0], dir)
	do(t, target, "SET kept 1", "ACL SETUSER default -cluster +cluster|nodes +cluster|slots +cluster|shards")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--replace", dir, target.Addr())
	wantText(t, err, "database 1 is to be unsharded")
	wantText(t, target.Keys(), "[kept]")
}

// swallowing is a connection that breaks after it has accepted a request with the word "lost".
type swallowing struct{ net.Conn }

func (c swallowing) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "\nlost\r") {
		return len(p), c.Close()
	}
	return c.Conn.Write(p)
}

func TestRestoreNeedsAnOKForEveryKey(t *testing.T) {
	t.Parallel()
	dir, target := backupOf(t, "SET lost 1"), skeintest.Server(t)
	login := client.Login{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := client.Dial(ctx, addr)
		return swallowing{conn}, err
	}}
	restore := func() error {
		return restorer.Run(t.Context(), restorer.Options{Yes: true}, []string{dir}, login, target.Addr(), nil, io.Discard)
	}
	wantText(t, restore(), "The restore is incomplete")

	refusals := 2 // in the batch, and then alone
	login = intercept(func(request string) error {
		if strings.Contains(request, "\nlost\r") && refusals > 0 {
			refusals--
			target.Fail("set", "TRYAGAIN later", 1)
		}
		return nil
	})
	wantText(t, fmt.Sprint(restore(), target.Keys()), "<nil> [lost]")
}

func TestContinuousBackupIsCheckedWithoutItsKey(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	key, _ := age.GenerateHybridIdentity()
	await, stop := follow(t, source.Addr(), dir, "--snapshot-every=1s", "--encrypt-to", key.Recipient().String())
	eventually(t, "two snapshots", func() bool { return do(t, source, "INCR a") != "" && len(latest(t, dir).Snapshots) > 1 })
	await()
	stop()
	b := latest(t, dir)
	wantText(t, must(t, Command(nil), "prune", "--retain=1ms", "--keep=1", "--dry-run", dir), "Would delete the times before")
	wantText(t, must(t, Command(nil), "verify", dir), "has the right checksums")
	for _, f := range b.Files() {
		path := filepath.Join(dir, b.ID, f.Name)
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal("after a dry run:", err)
		}
		content[len(content)/2]++
		os.WriteFile(path, content, 0o600)
		if _, err := run(t.Context(), Command(nil), "verify", dir); err == nil {
			t.Errorf("the damage in %s is not noticed", f.Name)
		}
		content[len(content)/2]--
		os.WriteFile(path, content, 0o600)
	}
}

func TestShiftedTTLsOfKeysAndFieldsMoveTogether(t *testing.T) {
	t.Parallel()
	const at = "4000000000000"
	dir, target := backupOf(t, "SET a 1 PXAT "+at, "HSETEX h PXAT "+at+" FIELDS 1 f v", "PEXPIREAT h "+at, "SADDEX s PXAT "+at+" MEMBERS 1 m"), skeintest.Server(t)
	time.Sleep(2 * time.Millisecond) // the least shift
	must(t, restorer.Command(nil), "--yes", "--shift-ttl", dir, target.Addr())
	shifted := do(t, target, "PEXPIRETIME a")
	if hash := replies(t, target, "PEXPIRETIME h", "HPEXPIRETIME h FIELDS 1 f", "SPEXPIRETIME s MEMBERS 1 m"); shifted <= at || strings.Count(hash, shifted) != 3 {
		t.Errorf("the string expires at %s, the hash, its field and the member at %s", shifted, hash)
	}
}

// The marks come from the snapshot, with and without later changes of their keys, and from the log.
func TestRestoreBringsBackMarksAndRoles(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	do(t, source, "MSET same 1 changed 1 later 1 released 1", "BLESS SET same NO-EVICT", "BLESS SET changed NO-EVICT", "BLESS SET released NO-EVICT",
		"ACL SETROLE reader +get ~*", "ACL SETUSER ann on nopass role=reader")
	await, stop := follow(t, source.Addr(), dir, "--users")
	await()
	do(t, source, "INCR changed", "BLESS SET later NO-EVICT", "BLESS CLEAR released NO-EVICT")
	await()
	stop()

	state := func(n *skeintest.Node) string {
		return replies(t, n, "BLESS GET same", "BLESS GET changed", "BLESS GET later", "BLESS GET released", "ACL GETROLE reader")
	}
	target, _ := restored(t, "--users", dir)
	wantText(t, state(target), state(source))
}
