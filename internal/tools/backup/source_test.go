package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/skeintest"
)

func archiveOn(t *testing.T, s archive.Storage) *archive.Archive {
	a, err := archive.Open("s3://test", archive.Options{Remote: remote(s)})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A replica that refuses PSYNC is copied key by key. That copy is complete, or there is no backup.
func TestCopyOfADetachedReplicaIsComplete(t *testing.T) {
	t.Parallel()
	primary, dir := skeintest.Server(t), t.TempDir()
	do(t, primary, "SET a 1", "BLESS SET a NO-EVICT", "SADDEX s EXAT 4000000000 MEMBERS 1 m", "FT.CREATE index SCHEMA f TAG", "SELECT 1", "SET b 1")
	loadLibrary(t, primary, "saved")
	state := func(n *skeintest.Node) string {
		return replies(t, n, "GET a", "BLESS GET a", "SEXPIRETIME s MEMBERS 1 m", "FT._LIST", "FUNCTION LIST")
	}
	want, replica := state(primary), replicaOf(t, primary)
	primary.Kill()
	eventually(t, "the link to break", func() bool { return strings.Contains(do(t, replica, "INFO"), "link_status:down") })
	for _, denied := range []string{"dump", "pexpiretime", "scan", "select", "function", "ft._dump"} {
		do(t, replica, "ACL SETUSER default +@all -psync -"+denied)
		_, err := run(t.Context(), Command(nil), replica.Addr(), dir)
		wantText(t, err, "NOPERM")
	}
	do(t, replica, "ACL SETUSER default +@all -psync", "CONFIG SET replica-read-only no")
	writes := intercept(func(request string) error {
		if strings.Contains(request, "SCAN") {
			do(t, replica, "INCR changed")
		}
		return nil
	})
	wantText(t, Run(t.Context(), Options{}, writes, replica.Addr(), archiveOn(t, archive.Folder(dir)), io.Discard), "has changed meanwhile")
	if id := latest(t, dir).ID; id != "" {
		t.Fatalf("a failed copy has left the backup %s", id)
	}
	must(t, Command(nil), replica.Addr(), dir)
	do(t, replica, "FLUSHALL")
	_, err := run(t.Context(), Command(nil), replica.Addr(), dir)
	wantText(t, err, "has no keys")
	target, _ := restored(t, dir)
	wantText(t, state(target), want)
}

func TestPartialBackupIsAnErrorUnlessAllowed(t *testing.T) {
	r := &recorder{archive: archiveOn(t, archive.Folder(t.TempDir())), out: terminal.NewProgress(io.Discard)}
	wantText(t, r.finish(t.Context(), &archive.Backup{MissingSlots: "7"}), "only a partial backup")
}

// spoiling is a folder in which one step of uploading a snapshot fails.
type spoiling struct {
	archive.Folder
	archive.Upload
	step string
}

var errSpoiled = errors.New("the upload has failed")

func (s spoiling) Create(ctx context.Context, name string) (_ archive.Upload, err error) {
	if s.Upload, err = s.Folder.Create(ctx, name); !strings.Contains(name, "/shard-") {
		return s.Upload, err
	}
	return s, err
}

func (s spoiling) Write(p []byte) (int, error) {
	if s.step == "write" {
		return 0, errSpoiled
	}
	return s.Upload.Write(p)
}

func (s spoiling) Commit() error {
	if s.step == "commit" {
		s.Abort()
		return errSpoiled
	}
	return s.Upload.Commit()
}

func TestUnfinishedBackupIsAnErrorAndKeepsTheOlderOne(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), backupOf(t, "SET older 1")
	o := Options{SnapshotEvery: time.Hour, Retain: archive.Policy{Period: 1, Keep: 1, AcceptFewerKeys: true}}
	for _, step := range []string{"write", "commit"} {
		a := archiveOn(t, spoiling{Folder: archive.Folder(dir), step: step})
		wantText(t, Run(t.Context(), o, client.Login{Dial: client.Dial}, source.Addr(), a, io.Discard), errSpoiled.Error())
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	login := intercept(func(request string) error {
		if strings.Contains(request, "PSYNC") {
			interrupt()
		}
		return ctx.Err()
	})
	wantText(t, Run(ctx, o, login, source.Addr(), archiveOn(t, archive.Folder(dir)), io.Discard), "no backup was made")
	do(t, source, "ACL SETUSER default -psync")
	_, err := run(t.Context(), Command(nil), source.Addr(), dir)
	wantText(t, err, "NOPERM")
	target, _ := restored(t, dir)
	wantText(t, target.Keys(), "[older]")
}

func TestPruneDeletesNothingUnasked(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), backupOf(t, "MSET a 1 b 1 c 1")
	must(t, Command(nil), source.Addr(), dir)
	before, _ := filepath.Glob(dir + "/*/*")
	for args, want := range map[string]string{
		"prune --keep=1":                                            "give the period",
		"prune --retain=1ms --keep=0":                               "at least 1",
		"--retain=1h --keep=0 " + source.Addr():                     "at least 1",
		"prune --retain=1h --keep=1":                                "had 3 keys",
		"prune --retain=1ns --keep=1 --accept-fewer-keys --dry-run": "Would delete",
	} {
		out, _ := run(t.Context(), Command(nil), append(strings.Fields(args), dir)...)
		wantText(t, out, want)
		if after, _ := filepath.Glob(dir + "/*/*"); !slices.Equal(after, before) {
			t.Fatalf("%s leaves %q", args, after)
		}
	}
}

func TestVerifyFailsBesideAnUnreadableBackup(t *testing.T) {
	t.Parallel()
	dir := backupOf(t, "SET a 1")
	other := filepath.Join(dir, "20990101T000000.000000Z")
	if err := errors.Join(os.Mkdir(other, 0o700), os.WriteFile(filepath.Join(other, "manifest.json"), []byte("{"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"verify", "repair"} {
		_, err := run(t.Context(), Command(nil), command, dir)
		wantText(t, err, "20990101")
	}
}

func TestRestoreRefusesDoubtfulFiles(t *testing.T) {
	t.Parallel()
	target := skeintest.Server(t)
	do(t, target, "SET kept 1")
	folder := func(files map[string]string) string {
		dir := t.TempDir()
		for name, content := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	good := folder(map[string]string{"dump.rdb": oldRDB})
	ofShard := func(key string) string {
		return strings.Replace(oldRDB, "\xfe\x00\x00\x01a", "\xfa\x07repl-id\x28"+strings.Repeat("1", 40)+"\xfe\x00\x00\x01"+key, 1)
	}
	for want, args := range map[string][]string{
		"the file is empty":        {folder(map[string]string{"dump.rdb": ""})},
		"short.rdb":                {folder(map[string]string{"short.rdb": oldRDB[:len(oldRDB)-9]})},
		"may overlap":              {folder(map[string]string{"dump.rdb": oldRDB, "old.rdb": ofShard("b")})},
		"has no manifest":          {folder(map[string]string{"dump.rdb": oldRDB, "a.1.incr.aof": ""})},
		"the same server or shard": {folder(map[string]string{"1.rdb": ofShard("a"), "2.rdb": ofShard("b")})},
		"--to needs a backup":      {"--to=1700000009", filepath.Join(good, "dump.rdb")},
		"lost.aof":                 {folder(map[string]string{"a.manifest": "file lost.aof seq 1 type i\n"})},
		"has no RDB":               {good, t.TempDir()},
		"missing.rdb":              {good, filepath.Join(good, "missing.rdb")},
		"not encrypted":            {"--identity=testdata/format1-key.txt", good},
		"cannot be replayed":       {writeAOF(t, t.TempDir(), "", "WEIRD a")},
		"a.1.base.aof":             {writeAOF(t, t.TempDir(), "MULTI;SET a 1", "SET b 1")},
	} {
		_, err := run(t.Context(), restorer.Command(nil), append(args, "--yes", "--replace", target.Addr())...)
		wantText(t, err, want)
		wantText(t, target.Keys(), "[kept]")
	}
	target, out := restored(t, writeAOF(t, t.TempDir(), "", "SET a 1;MULTI;SET half 1"))
	wantText(t, out, "is left out")
	wantText(t, target.Keys(), "[a]")
}

// The changes delete or move what the snapshot has. At the end the log is long enough to be replayed in groups of keys.
func TestReplayOfChangesThatGoBeyondOneKey(t *testing.T) {
	t.Parallel()
	debug := skeintest.Settings{"enable-debug-command": "yes"}
	source, target, dir := skeintest.Server(t, debug), skeintest.Server(t, debug), t.TempDir()
	do(t, source, "MSET moved 1 copied 2 untouched 3", "FT.CREATE dropped SCHEMA f TAG", "SELECT 1", "SET flushed 1", "SELECT 2", "SET swapped 1")
	loadLibrary(t, source, "deleted")
	await, _ := follow(t, source.Addr(), dir)
	await()
	compare := func() {
		t.Helper()
		must(t, restorer.Command(nil), "--yes", "--replace", "--to", await(), dir, target.Addr())
		state := []string{"DEBUG DIGEST", "FT._LIST", "FUNCTION LIST"}
		wantText(t, replies(t, target, state...), replies(t, source, state...))
	}
	loadLibrary(t, source, "added")
	do(t, source, "FUNCTION DELETE deleted", "FT.DROPINDEX dropped", "FT.CREATE added SCHEMA f TAG", "MOVE moved 7", "COPY copied c DB 9", "SWAPDB 2 3")
	for i := range 20 {
		do(t, source, fmt.Sprintf("MSET a%d 1 b%[1]d 2 c%[1]d 3 d%[1]d 4", i), fmt.Sprintf("RENAME a%d e%[1]d", i), fmt.Sprintf("DEL b%d c%[1]d", i),
			fmt.Sprint("INCR d", i), fmt.Sprint("INCR e", i), "SELECT 1", fmt.Sprint("INCR flushed", i))
	}
	do(t, source, "SELECT 1", "FLUSHDB")
	compare()
	for range 18 {
		do(t, source, "SET long "+strings.Repeat("x", 1<<20))
	}
	do(t, source, "FUNCTION FLUSH")
	compare()
	do(t, source, "FLUSHALL", "SET last 1")
	compare()
}
