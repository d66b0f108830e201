package backup

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/skeintest"
)

func recorderOn(t *testing.T, dir string) *recorder {
	return &recorder{archive: archiveOn(t, archive.Folder(dir)), id: latest(t, dir).ID, out: terminal.NewProgress(io.Discard), said: map[string]time.Time{}}
}

func TestRunningBackupDeletesWithCare(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	await, stop := follow(t, source.Addr(), dir, "--snapshot-every=1s")
	eventually(t, "two snapshots", func() bool { return do(t, source, "INCR a") != "" && len(latest(t, dir).Snapshots) > 1 })
	await()
	stop()
	b, r := latest(t, dir), recorderOn(t, dir)
	spoil := func(name string) {
		if err := os.WriteFile(filepath.Join(dir, b.ID, name), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	// A restore may still be reading a file that is no longer listed, so the first pass leaves it.
	const garbage = "shard-1-a.0.rdb.zst"
	spoil(garbage)
	u := &upkeep{r: r}
	for _, stays := range []bool{true, false} {
		passErr := u.pass(t.Context())
		if _, err := os.Stat(filepath.Join(dir, b.ID, garbage)); passErr != nil || (err == nil) != stays {
			t.Errorf("want the file to stay: %v; errors %v, %v", stays, passErr, err)
		}
	}

	// The only intact snapshot stays, even if the destination is full.
	for _, s := range b.Snapshots[1:] {
		spoil(s.Name)
	}
	r.Retain = archive.Policy{Period: time.Millisecond, Keep: 1}
	wantText(t, u.pass(t.Context()), "older snapshots are kept")
	r.makeRoom(t.Context())
	first := b.Snapshots[0].File
	for _, edit := range r.edits {
		edit(b)
	}
	if err := r.archive.Check(t.Context(), b.ID, first); err != nil || b.Snapshots[0].Name != first.Name {
		t.Errorf("the first snapshot is %s, want %s; error %v", b.Snapshots[0].Name, first.Name, err)
	}
}

func TestSnapshotThatTheLogDoesNotContinueIsDiscarded(t *testing.T) {
	t.Parallel()
	source, r := skeintest.Server(t), recorderOn(t, backupOf(t, "PING"))
	replicaOf(t, source) // from now on the replication ID stays
	id := client.Fields(do(t, source, "INFO"))["master_replid"]
	const far = 1 << 40
	for _, tt := range []struct {
		id        string
		offset    int64
		meanwhile func(*stream)
		want      string
	}{
		{"another", 0, func(*stream) {}, "the reply to PSYNC"},
		{id, far, func(*stream) {}, "the reply to PSYNC"},
		{id, 0, func(s *stream) { s.id = "successor" }, "failed over"},
		{id, 0, func(s *stream) { s.retired = true }, "failed over"},
		{id, 0, func(s *stream) { s.floor = far }, errOutdated.Error()},
	} {
		s := &stream{addr: source.Addr(), id: tt.id, offset: tt.offset}
		r.login = intercept(func(request string) error {
			if strings.Contains(request, "PSYNC") {
				s.offset = far
				tt.meanwhile(s)
			}
			return nil
		})
		wantText(t, r.snapshot(t.Context(), s, new(archive.Snapshot), false), tt.want)
	}
}

func TestWritesThatLeftTheBacklogMakeAGap(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t, skeintest.Settings{"repl-backlog-size": "16kb"}), t.TempDir()
	var cutOff atomic.Bool
	start(t, Options{}, intercept(func(request string) error {
		if cutOff.Load() && strings.Contains(request, "PSYNC") {
			return io.ErrClosedPipe
		}
		return nil
	}).Dial, source.Addr(), archive.Folder(dir))
	awaitNow(t, dir)
	cutOff.Store(true)
	do(t, source, "CLIENT KILL TYPE replica", "SET missed 1")
	missed := archive.TimeOf(time.Now())
	for range 20 {
		do(t, source, "SET filler "+strings.Repeat("x", 100_000))
	}
	cutOff.Store(false)
	awaitNow(t, dir)
	target, _ := restored(t, dir)
	wantText(t, target.Keys(), "[filler missed]")
	_, _, err := archive.Contents{Backups: []*archive.Backup{latest(t, dir)}}.Choose(missed)
	wantText(t, err, "in a gap")
}
