package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/skeintest"
)

// refusing is a folder that asks a function before it writes a file.
type refusing struct {
	archive.Folder
	ask func(name string) error
}

func (r refusing) Create(ctx context.Context, name string) (archive.Upload, error) {
	if err := r.ask(name); err != nil {
		return nil, err
	}
	return r.Folder.Create(ctx, name)
}

func (r refusing) PutNew(ctx context.Context, name string, content []byte) error {
	if err := r.ask(name); err != nil {
		return err
	}
	return r.Folder.PutNew(ctx, name, content)
}

// newCommitter returns the committer of a continuous backup of one shard, which has an empty snapshot and no server.
func newCommitter(t *testing.T, s archive.Storage) (*committer, *stream) {
	r := &recorder{Options: Options{Follow: true, CommitEvery: time.Second}, archive: archiveOn(t, s), out: terminal.NewProgress(io.Discard), said: map[string]time.Time{}}
	r.drained, r.fail, r.login = sync.NewCond(&r.mu), func(error) {}, answering("")
	b := r.archive.NewBackup(r.now())
	b.BeginRun()
	r.id, b.Continuous = b.ID, true
	r.streams = []*stream{{shard: 1, addr: "primary", id: "first", seen: r.now().Add(time.Hour), hangUp: func() {}}}
	c := &committer{r: r, b: b}
	addSnapshot(t, c)
	logCommands(t, c)
	return c, r.streams[0]
}

func addSnapshot(t *testing.T, c *committer) {
	f, err := c.r.archive.WriteBytes(t.Context(), c.b.Place(), "shard-1", ".rdb", []byte("REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00"))
	check(t, err)
	s := c.r.streams[0]
	snap := archive.Snapshot{File: f, Shard: 1, Time: c.r.now(), Offset: s.offset, LogStart: c.r.logEnd}
	c.b.Snapshots, s.snapshots = append(c.b.Snapshots, snap), append(s.snapshots, snap)
}

// logCommands lets commands arrive, and then a poll end.
func logCommands(t *testing.T, c *committer, commands ...string) {
	r, from := c.r, c.r.last
	for _, command := range commands {
		p := resp.AppendCommandStrings(nil, strings.Fields(command)...)
		r.log(t.Context(), r.streams[0], p, []unit{{size: len(p)}})
	}
	r.spans = append(r.spans, &span{from: from, to: r.now(), parts: []archive.Part{{Shard: 1, Slots: "0-16383"}}})
	c.take()
}

func commitCommands(t *testing.T, c *committer, commands ...string) {
	t.Helper()
	logCommands(t, c, commands...)
	check(t, c.commit(t.Context(), time.Now(), false))
}

func check(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func TestFailedCommitsAndMergesLoseNoChange(t *testing.T) {
	t.Parallel()
	dir, failing := t.TempDir(), "nothing"
	c, _ := newCommitter(t, refusing{archive.Folder(dir), func(name string) error {
		if strings.Contains(name, failing) {
			return errSpoiled
		}
		return nil
	}})
	for range mergeFiles - 1 {
		logCommands(t, c, "INCR n")
		check(t, c.writeLog(t.Context()))
	}
	commitCommands(t, c, "INCR n")
	before := latest(t, dir)
	c.b.RewriteParts()
	for _, failing = range []string{"/log-", "/checkpoint-", "/manifests/"} {
		logCommands(t, c, "INCR n")
		if wantText(t, c.commit(t.Context(), time.Now(), false), errSpoiled.Error()); latest(t, dir).To != before.To {
			t.Errorf("without %s, the backup has advanced", failing)
		}
	}
	failing = "nothing"
	c.b.Seq-- // the last manifest was stored, but seemed to fail
	commitCommands(t, c, "INCR n")
	u := &upkeep{r: c.r}
	check(t, errors.Join(u.pass(t.Context()), u.pass(t.Context())))
	if files, _ := filepath.Glob(dir + "/*/log-*"); len(files) != 3 {
		t.Errorf("%d log files are left, want the merged one and two more", len(files))
	}
	target, _ := restored(t, dir)
	wantText(t, do(t, target, "GET n"), fmt.Sprint(mergeFiles+4))

	records := 0 // a reader that began before the merge finds the new file
	check(t, c.r.archive.ReadLog(t.Context(), before, 0, archive.Forever, func(archive.Record) error { records++; return nil }))
	wantText(t, records, fmt.Sprint(mergeFiles))
}

func TestWhenABackupGivesUpCommitting(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		follow  bool
		failure error
		lasts   time.Duration
		fails   bool
	}{
		{false, errSpoiled, patience / 2, false},
		{false, errSpoiled, patience + farewell, true},
		{true, errSpoiled, patience + farewell, false},
		{true, errSpoiled, 3 * patience, true}, // until after it is told to stop
		{true, errOtherWriter, time.Second, true},
		{true, archive.ErrDeleted, time.Second, true},
		{true, replyError("NOPERM"), time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, end := t.TempDir(), time.Time{}
			c, _ := newCommitter(t, refusing{archive.Folder(dir), func(string) error {
				if time.Now().Before(end) {
					return tt.failure
				}
				return nil
			}})
			c.r.Follow, c.r.IdleEvery, c.visible, end = tt.follow, time.Hour, tt.follow, time.Now().Add(tt.lasts)
			stop, cancel := context.WithTimeout(t.Context(), 2*patience)
			defer cancel()
			if err := c.run(stop, t.Context()); (err != nil) != tt.fails || (latest(t, dir).To == 0) != tt.fails || c.r.failing != tt.fails {
				t.Errorf("%+v: error %v, saved up to %d", tt, err, latest(t, dir).To)
			}
		})
	}
}

// The stream is a minute behind when the backup is told to stop, and each request to the store takes 4 s.
func TestStoppedBackupSavesItsBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c, s := newCommitter(t, refusing{archive.Folder(dir), func(string) error {
			time.Sleep(4 * time.Second)
			return nil
		}})
		r, change := c.r, resp.AppendCommandStrings(nil, "INCR", "n")
		end := &mark{s: s, offset: int64(60 * len(change)), time: r.now().Add(time.Second)}
		s.seen, s.marks, c.visible = r.now(), []*mark{end}, true
		r.spans = append(r.spans, &span{from: c.b.To, to: end.time, marks: s.marks, parts: c.b.Layouts[0].Parts})
		r.workers.Go(func() {
			for range 60 {
				time.Sleep(time.Second)
				r.log(t.Context(), s, change, []unit{{size: len(change)}})
			}
		})
		defer r.workers.Wait()

		stop, cancel := context.WithCancel(t.Context())
		cancel()
		work, fail := context.WithCancelCause(t.Context())
		r.fail = fail
		check(t, c.run(stop, work))
		if to := latest(t, dir).To; to != end.time {
			t.Errorf("saved up to %v, want %v", to, end.time)
		}
	})
}

func TestTimeIsRestorableOnlyWhenItsChangesHaveArrived(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		trouble  func(*recorder, *stream)
		advances bool
		gaps     int
	}{
		"the stream is behind": {func(*recorder, *stream) {}, false, 0},
		"it catches up":        {func(_ *recorder, s *stream) { s.offset = 9 }, true, 0},
		"it has ended":         {func(_ *recorder, s *stream) { s.retired = true }, true, 1},
		"the clock jumps": {func(r *recorder, s *stream) {
			s.offset, r.clock.offset = 9, func() time.Duration { return time.Hour }
			r.now()
			r.clock.offset = nil
		}, true, 1},
		"changes of unknown age arrive": {func(r *recorder, s *stream) {
			s.resumed, s.seen = true, r.now()
			r.log(t.Context(), s, make([]byte, 9), []unit{{size: 9}})
		}, true, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := newCommitter(t, archive.Folder(t.TempDir()))
			r, from := c.r, c.b.To
			s.note(&answer{info: map[string]string{"master_repl_offset": "9"}}, from, time.Now())
			tt.trouble(r, s)
			s.passMarks()
			r.spans = []*span{{from: from, to: from.Add(time.Second), marks: []*mark{s.lastMark}}, {from: from.Add(time.Second), to: from.Add(2 * time.Second)}}
			if c.take(); c.b.To > from != tt.advances || len(c.b.Gaps) != tt.gaps {
				t.Errorf("%s: restorable are %v", name, c.b.Ranges())
			}
		})
	}
}

func TestFailoverTakesBackWhatTheReplicaLacks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, s := newCommitter(t, archive.Folder(dir))
	commitCommands(t, c, "SET kept 1")
	fork := s.offset
	commitCommands(t, c, "SET lost 1")
	before := c.b.To
	addSnapshot(t, c)
	pending := &mark{s: s, offset: 1 << 20, time: s.seen}
	s.marks, s.floor = []*mark{pending}, s.offset
	c.r.match(&answer{addr: "replica", info: map[string]string{"master_replid": "second", "master_replid2": "first", "second_repl_offset": fmt.Sprint(fork + 1)}}, time.Now())
	if commitCommands(t, c, "SET new 1"); len(s.snapshots) != 1 || !pending.reached || s.floor != fork {
		t.Errorf("the stream still counts on what was lost: %+v", s)
	}
	target, _ := restored(t, dir)
	wantText(t, target.Keys(), "[kept new]")
	target, _ = restored(t, "--to", before.String(), dir)
	wantText(t, target.Keys(), "[kept lost]")
}

func TestVerifyAndRestoreRefuseAnInconsistentBackup(t *testing.T) {
	t.Parallel()
	target := skeintest.Server(t)
	for want, spoil := range map[string]func(*archive.Backup, *stream){
		"follows offset":        func(_ *archive.Backup, s *stream) { s.offset++ },
		"have revision 200":     func(b *archive.Backup, _ *stream) { b.Snapshots[0].Revision = 200 },
		"no snapshot of shard":  func(b *archive.Backup, _ *stream) { b.Snapshots[0].Until = b.To },
		"shard-1-a.0.rdb.zst":   func(b *archive.Backup, _ *stream) { b.Snapshots[0].Name = "shard-1-a.0.rdb.zst" },
		"cannot read the slots": func(b *archive.Backup, _ *stream) { b.Layouts[0].Parts[0].Slots = "9-1" },
		"--allow-partial": func(b *archive.Backup, _ *stream) {
			b.Layouts[0].Parts, b.Gaps = []archive.Part{{Shard: 1, Slots: "0-16383", At: b.To}}, []archive.Gap{{From: b.To, To: b.To + 1}}
		},
	} {
		dir := t.TempDir()
		c, s := newCommitter(t, archive.Folder(dir))
		spoil(c.b, s)
		logCommands(t, c, "SET a 1")
		c.b.Layouts = c.b.Layouts[:1]
		check(t, c.commit(t.Context(), time.Now(), true))
		_, err := run(t.Context(), Command(nil), "verify", dir)
		wantText(t, err, want)
		_, err = run(t.Context(), restorer.Command(nil), "--yes", dir, target.Addr())
		wantText(t, err, want)
	}
}

// Without the private key there is no replay that would read those files.
func TestVerifyChecksTheFilesInAnIndexOfTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, s := newCommitter(t, archive.Folder(dir))
	for range 40 { // enough for an index, and too few for a merge
		logCommands(t, c, "INCR n")
		check(t, c.writeLog(t.Context()))
	}
	first := c.b.Logs[0].Name
	c.b.Unmerged, c.small = 0, nil
	if commitCommands(t, c); c.b.Logs[0].Level == 0 {
		t.Fatal("the log has no index")
	}
	check(t, verify(t.Context(), c.r.archive, c.b, true))
	check(t, os.Remove(filepath.Join(dir, c.b.ID, first)))
	wantText(t, verify(t.Context(), c.r.archive, c.b, true), first)
	wantText(t, must(t, Command(nil), "list", dir), "lacks 1 file")
	if check(t, (&upkeep{r: c.r}).pass(t.Context())); !s.renew {
		t.Error("the shard gets no new snapshot")
	}
}

func TestUpkeepSparesWhatIsStillNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c, s := newCommitter(t, archive.Folder(dir))
		commitCommands(t, c, "INCR n")
		s.fetching, c.small, c.b.Unmerged = &fetch{c.b.Seq, 0}, nil, 0
		upload, err := c.r.archive.WriteBytes(t.Context(), c.b.Place(), "shard-1", ".rdb", nil)
		check(t, err)
		needed := []archive.File{upload, c.b.Logs[0].File}
		u := &upkeep{r: c.r}
		passes := func() (err error) {
			for range 3 {
				time.Sleep(time.Hour)
				err = u.pass(t.Context())
			}
			for _, f := range needed {
				check(t, c.r.archive.Check(t.Context(), c.b.ID, f))
			}
			return err
		}

		// A snapshot is still being fetched.
		addSnapshot(t, c)
		c.r.seq = c.b.Seq + 1
		logCommands(t, c)
		c.b.Trim(c.b.To)
		commitCommands(t, c)
		check(t, passes())

		// The running backup has stalled, and a newer one would replace it.
		newer, _ := newCommitter(t, archive.Folder(dir))
		commitCommands(t, newer)
		c.r.Retain = archive.Policy{Period: time.Minute, Keep: 1}
		check(t, passes())

		check(t, os.WriteFile(filepath.Join(dir, c.b.ID, "manifests", "000000000009.manifest.json"), nil, 0o600))
		wantText(t, passes(), "damaged")
	})
}

func TestStopWaitsForSlotsThatLag(t *testing.T) {
	for at, want := range map[archive.Time]bool{0: true, 4: false, 5: true} {
		c := &committer{b: &archive.Backup{To: 9}}
		c.addLayout(&span{parts: []archive.Part{{}, {At: at}}})
		if got := c.reached(5); got != want {
			t.Errorf("with slots at the time %d: %v", at, got)
		}
	}
}

func TestStopWarnsOfSlotsThatStillLag(t *testing.T) {
	t.Parallel()
	for _, lagsAt := range []archive.Time{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := newCommitter(t, archive.Folder(t.TempDir()))
			commitCommands(t, c)
			var out strings.Builder
			c.r.out, c.r.IdleEvery, c.b.Layouts[0].Parts[0].At = terminal.NewProgress(&out), time.Hour, lagsAt
			stopped, stop := context.WithCancel(t.Context())
			stop()
			if check(t, c.run(stopped, t.Context())); strings.Contains(out.String(), "still being moved") != (lagsAt != 0) {
				t.Errorf("with slots at the time %d, it says %q", lagsAt, out.String())
			}
		})
	}
}

func TestSecondProcessLeavesARunningBackupAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c, _ := newCommitter(t, archive.Folder(dir))
		commitCommands(t, c, "INCR n")
		result, second, b := make(chan error, 1), recorderOn(t, dir), latest(t, dir)
		go func() { result <- second.takeOver(t.Context(), b) }()
		time.Sleep(c.r.CommitEvery + graceTime/2)
		commitCommands(t, c)
		wantText(t, <-result, errOtherWriter.Error())
	})
}

func TestFullDestinationIsPrunedOnlyByTheRetentionRule(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		period  time.Duration
		failure error
		left    int
	}{{time.Minute, syscall.ENOSPC, 1}, {0, syscall.ENOSPC, 2}, {time.Minute, errSpoiled, 2}} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			for range 2 {
				c, _ := newCommitter(t, archive.Folder(dir))
				commitCommands(t, c)
				time.Sleep(time.Hour)
			}
			r := recorderOn(t, dir)
			r.Retain, r.archive = archive.Policy{Period: tt.period, Keep: 1}, archiveOn(t, refusing{archive.Folder(dir), func(string) error { return tt.failure }})
			if tt.period > 0 {
				wantText(t, r.finish(t.Context(), latest(t, dir)), "cannot be pruned")
			}
			_, err := r.begin(t.Context())
			if left, _ := filepath.Glob(dir + "/*/shard-*"); len(left) != tt.left || !errors.Is(err, tt.failure) {
				t.Errorf("%+v: %d backups are left; error %v", tt, len(left), err)
			}
		})
	}
}

func TestBackupFailsIfItCannotSaveTheUsers(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	do(t, source, "ACL SETUSER default -acl|list")
	_, err := run(t.Context(), Command(nil), "--users", source.Addr(), dir)
	if wantText(t, err, "NOPERM"); latest(t, dir).ID != "" {
		t.Error("a backup without the users was saved")
	}
}

// The manifest may be stored although its request has failed, so the files that it lists must stay.
func TestFailedBackupIsNotDeletedOnceItsManifestWasSent(t *testing.T) {
	t.Parallel()
	source, dir := skeintest.Server(t), t.TempDir()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	a := archiveOn(t, refusing{archive.Folder(dir), func(name string) error {
		if strings.Contains(name, "/manifests/") {
			interrupt()
		}
		return ctx.Err()
	}})
	err := Run(ctx, Options{}, client.Login{Dial: client.Dial}, source.Addr(), a, io.Discard)
	if files, _ := filepath.Glob(dir + "/*/shard-*"); err == nil || len(files) != 1 {
		t.Errorf("error %v, snapshots %q", err, files)
	}
}

func TestBackupSaysWhatItHasNoRightToSave(t *testing.T) {
	t.Parallel()
	source, r := skeintest.Cluster(t, 1, 0).Owner("a"), recorderOn(t, t.TempDir())
	do(t, source, "CLUSTER DEFINITIONS SET setting timeout 900", "ACL SETUSER default -config")
	var out strings.Builder
	r.Follow, r.cluster, r.definitions, r.streams, r.out = true, true, "earlier", []*stream{{}}, terminal.NewProgress(&out)
	check(t, (&poller{r: r}).queryData(&answer{}, &contact{conn: connect(t, source)}))
	wantText(t, &out, "refuses CONFIG GET")
	wantText(t, &out, "shared settings are not saved")
	wantText(t, r.definitions, "earlier")
}

func TestRunningBackupMakesRoomWhenItsDestinationFills(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{syscall.ENOSPC, errSpoiled} {
		synctest.Test(t, func(t *testing.T) {
			dir, failing := t.TempDir(), false
			for range 2 {
				c, _ := newCommitter(t, archive.Folder(dir))
				commitCommands(t, c)
				time.Sleep(time.Hour)
			}
			snapshots := func() int {
				files, _ := filepath.Glob(dir + "/*/shard-*")
				return len(files)
			}
			c, _ := newCommitter(t, refusing{archive.Folder(dir), func(string) error {
				if failing && snapshots() == 3 {
					return failure
				}
				return nil
			}})
			c.r.Follow, c.r.Retain, failing = false, archive.Policy{Period: time.Minute, Keep: 1}, true
			wantErr, wantLeft := failure, 3
			if failure == syscall.ENOSPC {
				wantErr, wantLeft = nil, 2
			}
			if err := c.run(t.Context(), t.Context()); !errors.Is(err, wantErr) || snapshots() != wantLeft {
				t.Errorf("%v: error %v with %d snapshots left, want %v with %d", failure, err, snapshots(), wantErr, wantLeft)
			}
		})
	}
}
