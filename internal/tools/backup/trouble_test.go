package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

// eventually waits for a condition.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("still waiting for %s", what)
		}
	}
}

// latest returns the newest backup in a folder, or an empty one.
func latest(t *testing.T, dir string) *archive.Backup {
	if _, c, _ := archive.Existing(t.Context(), dir, archive.Options{}); len(c.Backups) > 0 {
		return c.Backups[len(c.Backups)-1]
	}
	return &archive.Backup{}
}

// restored restores into a new server, and returns that with the output.
func restored(t *testing.T, args ...string) (*skeintest.Node, string) {
	t.Helper()
	target := skeintest.Server(t)
	return target, must(t, restorer.Command(nil), append(args, "--yes", target.Addr())...)
}

func wantText(t *testing.T, got any, want string) {
	if t.Helper(); !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("want %q in:\n%v", want, got)
	}
}

func replicaOf(t *testing.T, primary *skeintest.Node) *skeintest.Node {
	replica := skeintest.Server(t)
	do(t, primary, "CONFIG SET repl-diskless-sync-delay 0")
	do(t, replica, "REPLICAOF "+strings.Replace(primary.Addr(), ":", " ", 1))
	eventually(t, "the replica", func() bool {
		return strings.Contains(do(t, replica, "INFO"), "link_status:up") && strings.Contains(do(t, primary, "INFO"), "state=online")
	})
	return replica
}

func TestEmptyReplacementDeletesNoBackup(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	do(t, source, "MSET a 1 b 2")
	must(t, Command(nil), source.Addr(), dir)
	do(t, source, "FLUSHALL")
	wantText(t, must(t, Command(nil), "--retain=1h", "--keep=1", source.Addr(), dir), "had 2 keys")
	_, out := restored(t, dir)
	wantText(t, out, "the source is empty")
	do(t, source, "SET live 1")
	replace := restorer.Command(nil)
	replace.SetArgs([]string{"--yes", "--replace", "--require-keys", dir, source.Addr()})
	replace.SetOut(t.Output())
	replace.SetErr(t.Output())
	if err := replace.Execute(); err == nil || do(t, source, "GET live") != "1" {
		t.Errorf("an empty backup has replaced the data: %v", err)
	}
	prune := []string{"prune", "--retain=1ms", "--keep=1", "--accept-fewer-keys", dir}
	wantText(t, must(t, Command(nil), append(prune, "--dry-run")...), "Would delete")
	wantText(t, must(t, Command(nil), "list", dir), "about 2 keys")
	wantText(t, must(t, Command(nil), prune...), "Deleted backup")
}

func TestFallbackStandsInForANodeThatIsDown(t *testing.T) {
	t.Parallel()
	nodes, dir := skeintest.Cluster(t, 1, 2).Nodes(), t.TempDir()
	primary, down := nodes[0], nodes[2].Addr()
	do(t, primary, "SET a kept")
	nodes[2].Kill()
	must(t, Command(nil), "--fallback", down, "--fallback", primary.Addr(), down, dir)
	do(t, primary, "FLUSHALL")
	must(t, restorer.Command(nil), "--yes", "--fallback", primary.Addr(), dir, down)
	wantText(t, do(t, primary, "GET a"), "kept")
}

func TestBackupsOfRelease60f1f398(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/60f1f398")); err != nil {
		t.Fatal(err)
	}
	for _, snapshots := range []int{4, 2} { // before and after pruning
		wantText(t, must(t, Command(nil), "list", dir), "about 1 key")
		must(t, Command(nil), "verify", dir)
		files, _ := filepath.Glob(dir + "/*/shard-*")
		if target, out := restored(t, dir); do(t, target, "GET n") != "6" || len(files) != snapshots {
			t.Errorf("n is %s, with the snapshots %q:\n%s", do(t, target, "GET n"), files, out)
		}
		must(t, Command(nil), "prune", "--retain=1ms", dir)
	}
}

func TestRestoreWithoutManifestsAndTheLastSnapshot(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	await, stop := follow(t, source.Addr(), dir, "--snapshot-every=1s")
	await()
	do(t, source, "INCR n")
	eventually(t, "a second snapshot", func() bool { return len(latest(t, dir).Snapshots) > 1 })
	do(t, source, "INCR n")
	await()
	stop()
	b := latest(t, dir)
	os.RemoveAll(filepath.Join(dir, b.ID, "manifests"))
	_, err := run(t.Context(), Command(nil), "verify", dir)
	wantText(t, err, "no manifest")
	wantText(t, must(t, Command(nil), "repair", dir), "Repaired")
	must(t, Command(nil), "verify", dir)
	os.Truncate(filepath.Join(dir, b.ID, b.LastSnapshots()[0].Name), 20)
	target, out := restored(t, dir)
	wantText(t, out, "Using the older snapshot")
	wantText(t, do(t, target, "GET n"), "2")
}

func TestFollowReplacesAMissingSnapshot(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	await, _ := follow(t, source.Addr(), dir, "--retain=1s")
	await()
	b := latest(t, dir)
	os.Remove(filepath.Join(dir, b.ID, b.Snapshots[0].Name))
	eventually(t, "a new snapshot", func() bool { return latest(t, dir).LastSnapshots()[0].Name != b.Snapshots[0].Name })
}

func TestReplayUsesTheSettingsOfTheSource(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t, skeintest.Settings{"stream-idmp-maxsize": "2", "hll-sparse-max-bytes": "2"}), t.TempDir()
	await, _ := follow(t, source.Addr(), dir)
	await()
	for _, limit := range []string{"2", "3"} { // the second is set while the backup runs
		do(t, source, "CONFIG SET stream-idmp-maxsize "+limit, "FLUSHALL")
		await()
		do(t, source, "PFADD h a", "XADD s IDMP p 1 * f v", "XADD s IDMP p 2 * f v", "XADD s IDMP p 3 * f v", "XADD s IDMP p 4 * f v")
		target, out := restored(t, "--to", await(), dir)
		for _, read := range []string{"STRLEN h", "DUMP s"} {
			if do(t, target, read) != do(t, source, read) {
				t.Errorf("with the limit %s, %s differs:\n%s", limit, read, out)
			}
		}
	}
	must(t, Command(nil), "verify", dir)
}

// start runs a continuous backup until the test ends or stop is called.
func start(t *testing.T, o Options, dial client.DialFunc, addr string, s archive.Storage) (stop func()) {
	a, _ := archive.Open("s3://test", archive.Options{Remote: remote(s)})
	ctx, cancel := context.WithCancel(t.Context())
	o.Follow, o.CommitEvery, o.IdleEvery, o.SnapshotEvery = true, pollEvery, cmp.Or(o.IdleEvery, pollEvery), cmp.Or(o.SnapshotEvery, time.Hour)
	var running sync.WaitGroup
	running.Go(func() { t.Log(Run(ctx, o, client.Login{Dial: dial}, addr, a, t.Output())) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func remote(s archive.Storage) archive.Remote {
	return func(string, string) (archive.Storage, error) { return s, nil }
}

func awaitNow(t *testing.T, dir string) {
	t.Helper()
	now := archive.TimeOf(time.Now().Add(pollEvery))
	eventually(t, "the backup", func() bool { return latest(t, dir).To > now })
}

// rewriting replaces text in what a server sends.
type rewriting struct {
	net.Conn
	old, new string
}

func (c rewriting) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return copy(p, strings.ReplaceAll(string(p[:n]), c.old, c.new)), err
}

// The stream has an unknown command, or a known one that fails, in the place of RPUSH.
func TestCommandsThatCannotBeReplayed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"WEIRD", "PFADD"} {
		source, dir := skeintest.Server(t), t.TempDir()
		do(t, source, "RPUSH list a")
		stop := start(t, Options{}, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := client.Dial(ctx, addr)
			return rewriting{conn, "RPUSH", name}, err
		}, source.Addr(), archive.Folder(dir))
		awaitNow(t, dir)
		do(t, source, "RPUSH list b")
		awaitNow(t, dir)
		stop()
		if name == "PFADD" {
			_, err := run(t.Context(), Command(nil), "verify", dir)
			wantText(t, err, "PFADD cannot be replayed")
			continue
		}
		must(t, Command(nil), "verify", dir)
		target, _ := restored(t, dir)
		wantText(t, do(t, target, "LLEN list"), "2")
		wantText(t, must(t, Command(nil), "list", dir), "gap: ")
	}
}

// watched is a folder that counts the downloads of the log, and can refuse snapshots.
type watched struct {
	archive.Folder
	logReads, refused atomic.Int64
	refusing          atomic.Bool
}

func (w *watched) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.Contains(name, "/log-") {
		w.logReads.Add(1)
	}
	return w.Folder.Open(ctx, name)
}

func (w *watched) Create(ctx context.Context, name string) (archive.Upload, error) {
	if w.refusing.Load() && strings.Contains(name, "/shard-") {
		w.refused.Add(1)
		return nil, errors.New("refused")
	}
	return w.Folder.Create(ctx, name)
}

func TestFailingDestinationSparesTheServer(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	w, began := &watched{Folder: archive.Folder(dir)}, time.Now()
	start(t, Options{SnapshotEvery: time.Second}, client.Dial, source.Addr(), w)
	awaitNow(t, dir)
	w.refusing.Store(true)
	eventually(t, "a snapshot", func() bool { return w.refused.Load() > 0 })
	seq := latest(t, dir).Seq
	eventually(t, "further commits", func() bool { return latest(t, dir).Seq > seq+15 })
	if n := w.refused.Load(); n > 1+int64(time.Since(began)/(15*time.Second)) {
		t.Errorf("%d full syncs in %v", n, time.Since(began))
	}
}

func TestRestoreDownloadsTheLogOnce(t *testing.T) {
	t.Parallel()
	c, target, dir := skeintest.Cluster(t, 3, 0), skeintest.Server(t), t.TempDir()
	await, stop := follow(t, c.Addrs()[0], dir)
	await()
	do(t, c.Owner("a"), "SET a 1")
	await()
	stop()
	w := &watched{Folder: archive.Folder(dir)}
	must(t, restorer.Command(remote(w)), "--yes", "s3://test", target.Addr())
	if n, files := int(w.logReads.Load()), len(latest(t, dir).Logs); n == 0 || n > files {
		t.Errorf("%d downloads of %d files", n, files)
	}
}

func TestCommitsAreRareWhileNothingChanges(t *testing.T) {
	c := &committer{r: &recorder{Options: Options{CommitEvery: time.Second, IdleEvery: 20 * time.Second}}, b: &archive.Backup{}}
	c.saved.at, c.saved.to, c.saved.shape = time.Now(), 100, c.b.Shape()
	for lastWrite, wait := range map[archive.Time]time.Duration{99: 20 * time.Second, 100: time.Second} {
		if c.lastWrite = lastWrite; c.due(c.saved.at.Add(wait-1)) || !c.due(c.saved.at.Add(wait)) {
			t.Errorf("with the last write at %d, the commit is not due after %v", lastWrite, wait)
		}
	}
}

func TestFollowAfterAPlannedFailover(t *testing.T) {
	t.Parallel()
	old, dir := skeintest.Server(t), t.TempDir()
	successor := replicaOf(t, old)
	await, _ := follow(t, old.Addr(), dir)
	await()
	do(t, old, "FAILOVER")
	eventually(t, "the new primary", func() bool {
		return slices.ContainsFunc(latest(t, dir).Streams, func(s archive.Stream) bool { return s.Node == successor.Addr() })
	})
	old.Kill()
	do(t, successor, "SET a later")
	target, _ := restored(t, "--to", await(), dir)
	wantText(t, do(t, target, "GET a"), "later")
}

func TestBackupOfAReplicaWhosePrimaryIsDown(t *testing.T) {
	t.Parallel()
	primary, dir := skeintest.Server(t), t.TempDir()
	do(t, primary, "SET a 1 PXAT 4000000000000", "HSET h f v", "HPEXPIREAT h 4000000000000 FIELDS 1 f", "SELECT 3", "JSON.SET j $ [1]")
	replica := replicaOf(t, primary)
	primary.Kill()
	eventually(t, "the link to break", func() bool { return strings.Contains(do(t, replica, "INFO"), "link_status:down") })
	do(t, replica, "ACL SETUSER default -psync") // other servers refuse PSYNC in this state
	must(t, Command(nil), replica.Addr(), dir)
	target, out := restored(t, dir)
	wantText(t, out, "without a link")
	wantText(t, do(t, target, "PEXPIRETIME a")+do(t, target, "HGET h f")+do(t, target, "SELECT 3", "JSON.GET j"), "4000000000000v[1]")
	wantText(t, must(t, Command(nil), "metrics", dir), "skein_backup_last_restorable_age_seconds +Inf")
}

func TestBackupOfClusterReplicasWhosePrimariesAreDown(t *testing.T) {
	t.Parallel()
	for _, down := range []string{"a", "a b"} {
		t.Run(down, func(t *testing.T) {
			t.Parallel()
			c, dir := skeintest.Cluster(t, 2, 1, skeintest.Settings{"cluster-replica-no-failover": "yes"}), t.TempDir()
			owners, replica := map[string]*skeintest.Node{"a": c.Owner("a"), "b": c.Owner("b")}, c.Owner("a").Replicas()[0]
			for key, owner := range owners {
				do(t, owner, "SET "+key+" 1", "WAIT 1 0")
			}
			for key := range strings.FieldsSeq(down) {
				owners[key].Kill()
			}
			c.Advance(time.Minute)
			wantText(t, do(t, replica, "CLUSTER INFO"), "cluster_state:fail")
			wantText(t, must(t, Command(nil), "--allow-partial", replica.Addr(), dir), "2 shards")
			must(t, Command(nil), "verify", dir)
			target, out := restored(t, dir)
			wantText(t, out, "without a link")
			wantText(t, target.Keys(), "[a b]")
		})
	}
}

func TestRestoreOfAStaleReplicaNamesTheBackupWithNewerData(t *testing.T) {
	t.Parallel()
	primary, dir := skeintest.Server(t), t.TempDir()
	do(t, primary, "SET a old")
	replica := replicaOf(t, primary)
	do(t, replica, "CONFIG SET masteruser nobody masterauth wrong", "CLIENT KILL TYPE master")
	eventually(t, "the link to break", func() bool { return strings.Contains(do(t, replica, "INFO"), "link_status:down") })
	do(t, primary, "SET a new")
	must(t, Command(nil), primary.Addr(), dir)
	newer := latest(t, dir).ID
	must(t, Command(nil), replica.Addr(), dir)
	_, out := restored(t, dir)
	wantText(t, out, newer+" is further along")
}

func TestSlotOnItsWayToADeadPrimaryCountsAsMissing(t *testing.T) {
	t.Parallel()
	c, dir := skeintest.Cluster(t, 2, 0), t.TempDir()
	alive, dead := c.Owner("b"), c.Owner("a")
	do(t, dead, "CLUSTER SETSLOT 7 IMPORTING "+do(t, alive, "CLUSTER MYID"))
	do(t, alive, "CLUSTER SETSLOT 7 MIGRATING "+do(t, dead, "CLUSTER MYID"))
	dead.Kill()
	wantText(t, must(t, Command(nil), "--allow-partial", alive.Addr(), dir), "lacks slots 7")
}

func TestVerifyFailsIfAManifestCannotBeRebuilt(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	must(t, Command(nil), source.Addr(), dir)
	other := filepath.Join(dir, "20200101T000000.000000Z")
	for name, lost := range map[string]bool{"shard-1-a.0.rdb.zst": false, "shard-1-a.rdb.zst.1.tmp": false, "shard-1-a.7.rdb.zst": true, "shard-1-a.rdb.zst": true, "checkpoint-a.0.json.zst": true} {
		if err := errors.Join(os.RemoveAll(other), os.Mkdir(other, 0o700), os.WriteFile(filepath.Join(other, name), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := run(t.Context(), Command(nil), "verify", dir); (err != nil) != lost {
			t.Errorf("with only %s: error %v", name, err)
		}
	}
}

func TestPartialBackup(t *testing.T) {
	t.Parallel()
	c, dir := skeintest.Cluster(t, 2, 0), t.TempDir()
	alive, dead := c.Owner("b"), c.Owner("a")
	do(t, dead, "SET a 1")
	must(t, Command(nil), alive.Addr(), dir)
	do(t, alive, "SET b 1")
	dead.Kill()
	wantText(t, must(t, Command(nil), "--allow-partial", alive.Addr(), dir), "lacks slots 8192-16383")
	target, _ := restored(t, dir)
	wantText(t, target.Keys(), "[a]")
	partial := filepath.Join(dir, latest(t, dir).ID)
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--replace", partial, target.Addr())
	wantText(t, err, "is partial")
	target, _ = restored(t, "--allow-partial", partial)
	wantText(t, target.Keys(), "[b]")
}

func TestOverlappingFilesAndExpiredKeys(t *testing.T) {
	t.Parallel()
	first := writeAOF(t, t.TempDir(), "", "SET a 1;SET gone 1 PXAT 1000")
	target, out := restored(t, first, writeAOF(t, t.TempDir(), "", "SET {a}b 1;SELECT 1;SET a 2"))
	wantText(t, out, "restore up to 3 keys")
	wantText(t, out, "Left out as expired: 1 key")
	_, err := run(t.Context(), restorer.Command(nil), "--yes", "--replace", first, writeAOF(t, t.TempDir(), oldRDB, ""), target.Addr())
	wantText(t, err, `both have the key "a"`)
}
