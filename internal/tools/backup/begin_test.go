package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

func TestWhichBackupIsContinued(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*archive.Backup){
		"suitable":        func(*archive.Backup) {},
		"single":          func(b *archive.Backup) { b.Continuous = false },
		"of a cluster":    func(b *archive.Backup) { b.Cluster = true },
		"for another key": func(b *archive.Backup) { b.Recipients = []string{"age1other"} },
		"rebuilt":         func(b *archive.Backup) { b.Rebuilt = true },
		"in the future":   func(b *archive.Backup) { b.To, b.Saved = b.To.Add(time.Hour), b.To.Add(time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := newCommitter(t, archive.Folder(t.TempDir()))
			change(c.b)
			check(t, c.save(t.Context()))
			time.Sleep(time.Second)
			b, err := c.r.begin(t.Context())
			if check(t, err); (b.ID == c.b.ID) != (name == "suitable") || slices.Contains(b.Supersedes, c.b.ID) != (name == "in the future") {
				t.Errorf("after the backup %s, which is %s, comes %s, which supersedes %q", c.b.ID, name, b.ID, b.Supersedes)
			}
		})
	}
}

// Nobody knows which of the two clocks is wrong.
func TestBackupThatRunsLongerIsTheLatestWhenClocksDisagree(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		continued       time.Duration // the first backup, after the second began its one minute
		missed          int64         // bytes of the replication stream that only the second has
		idle            time.Duration // between the commits of the first
		rebuilt, latest bool
	}{
		{},
		{continued: 50 * time.Second},
		{continued: 70 * time.Second, latest: true},
		{continued: time.Hour, latest: true}, // its clock jumped again
		{continued: 70 * time.Second, rebuilt: true},
		{continued: 70 * time.Second, missed: 1}, // the first could not commit when the second began
		{continued: 70 * time.Second, idle: 20 * time.Second},
		{continued: 90 * time.Second, idle: 20 * time.Second, latest: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			first, _ := newCommitter(t, archive.Folder(dir))
			first.b.To, first.b.Saved = first.b.To.Add(time.Hour), first.b.To.Add(time.Hour)
			first.b.Next = first.b.Saved.Add(tt.idle)
			check(t, first.save(t.Context()))

			time.Sleep(time.Second)
			begun, err := first.r.begin(t.Context())
			check(t, err)
			time.Sleep(time.Minute)
			second, _ := newCommitter(t, archive.Folder(dir))
			second.b.Supersedes, second.b.Ahead = begun.Supersedes, begun.Ahead
			second.b.Streams[0].Offset += tt.missed
			check(t, second.save(t.Context()))

			first.b.To, first.b.Rebuilt = first.b.To.Add(tt.continued), tt.rebuilt
			check(t, first.save(t.Context()))
			if got := latest(t, dir).ID == first.b.ID; got != tt.latest {
				t.Errorf("%+v: the first is the latest: %v", tt, got)
			}

			time.Sleep(time.Minute)
			b, err := second.r.begin(t.Context())
			if check(t, err); b.ID != second.b.ID || (latest(t, dir).ID == first.b.ID) != tt.latest {
				t.Fatalf("%+v: a restart of %s writes to %s, and makes %s the latest", tt, second.b.ID, b.ID, latest(t, dir).ID)
			}
			b.To = second.r.now()
			if check(t, second.r.archive.Save(t.Context(), b)); latest(t, dir).ID != b.ID {
				t.Errorf("%+v: the second has caught up, and is not the latest", tt)
			}
		})
	}
}

func TestRestoreNamesABackupWithAnotherClockThatMayBeNewer(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		outlasts time.Duration // by how much the superseded backup seems to end later
		further  int64         // and how many more bytes of the stream it has
		warns    bool
	}{{time.Minute, 0, true}, {time.Minute, 1, false}, {-time.Minute, 0, false}, {-time.Minute, 1, true}} {
		dir := t.TempDir()
		first, _ := newCommitter(t, archive.Folder(dir))
		second, _ := newCommitter(t, archive.Folder(dir))
		first.b.To, first.b.Streams[0].Offset = second.b.To.Add(time.Hour+tt.outlasts), tt.further
		second.b.Supersede(first.b.ID, time.Hour)
		check(t, errors.Join(first.save(t.Context()), second.save(t.Context())))
		if _, out := restored(t, dir); strings.Contains(out, "different clock") != tt.warns {
			t.Errorf("%+v: the restore says:\n%s", tt, out)
		}
	}
}

func TestContinuedBackupStaysTheLatestBesideOneFromTheFuture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		future, _ := newCommitter(t, archive.Folder(dir))
		future.b.To = future.b.To.Add(time.Hour)
		check(t, future.save(t.Context()))
		time.Sleep(time.Second)
		c, _ := newCommitter(t, archive.Folder(dir))
		c.b.Supersedes = []string{future.b.ID} // as 0.4.0 writes it
		check(t, c.save(t.Context()))

		time.Sleep(time.Minute)
		b, err := c.r.begin(t.Context())
		if check(t, err); b.ID != c.b.ID || latest(t, dir).ID != b.ID {
			t.Errorf("%s is continued, and %s is the latest; want %s", b.ID, latest(t, dir).ID, c.b.ID)
		}
	})
}
