package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"
)

// The log is kept from position 10 on, and its files are known from 20 to 40.
func TestWhichUnlistedFilesAreGarbage(t *testing.T) {
	b := &Backup{Settled: 5, LogStart: 10, History: History{Logs: []LogFile{{Start: 8}}}}
	for name, want := range map[string][2]bool{ // the second is for a rebuilt manifest
		"shard-1-a.4.rdb.zst":         {true, true},
		"shard-1-a.5.rdb.zst":         {},
		"log-5-a.1.10.zst":            {true, true},
		"log-5-a.1.11.zst":            {},
		"log-20-a.1.40.zst":           {true, false},
		"log-19-a.1.40.zst":           {},
		"log-20-a.1.41.zst":           {},
		"logindex-20-a.1.40.json.zst": {},
		"log-7-a.zst":                 {true, true},
		"log-8-a.zst":                 {},
		"other-1-a.1.zst":             {},
	} {
		for i := range want {
			if b.Rebuilt = i == 1; b.isGarbage(parseName(name), 20, 40) != want[i] {
				t.Errorf("%s, rebuilt %v: want garbage to be %v", name, b.Rebuilt, want[i])
			}
		}
	}
}

// The snapshots are of the times 1, 2 and 20, and the cutoff is 30.
func TestTrimKeepsASnapshotThatNoneReplaces(t *testing.T) {
	for name, change := range map[string]func(*Backup){
		"replaced":            func(*Backup) {},
		"missing":             func(b *Backup) { b.Snapshots[2].Missing = true },
		"lost in a failover":  func(b *Backup) { b.Snapshots[2].Until = 40 },
		"too new":             func(b *Backup) { b.Snapshots[2].Time = 31 },
		"of another shard":    func(b *Backup) { b.Snapshots[2].Shard = 2 },
		"in the cutoff's gap": func(b *Backup) { b.Gaps = []Gap{{From: 15, To: 35}} },
		"after the last time": func(b *Backup) { b.To = 15 },
		"after a move began":  func(b *Backup) { b.Layouts[0].Parts[0].At, b.Gaps = 15, []Gap{{From: 16, To: 25}} },
		"valid until then":    func(b *Backup) { b.Snapshots[0].Until, b.Snapshots[1].Until, b.Snapshots[2].Time = 29, 30, 31 },
		"without slots yet":   func(b *Backup) { b.Layouts, b.Streams, b.Snapshots[2].Time = nil, []Stream{{}}, 31 },
	} {
		notes := []Note{{Time: 1}, {Time: 2}, {Time: 31}}
		b := &Backup{From: 5, To: 50, LogNeeded: 50, Users: notes, Runs: []Run{{"a", 0}, {"b", 2}, {"c", 21}},
			Snapshots: []Snapshot{{Time: 1}, {Time: 2, LogStart: 2}, {Time: 20, LogStart: 20}}, History: History{Layouts: []Layout{{0, []Part{{}}}}}}
		change(b)
		if b.Trim(30); (b.Snapshots[0].Time == 2) == (name == "replaced") || b.LogStart != b.Snapshots[0].LogStart || len(b.Users) != 2 || len(b.Runs) != 2 {
			t.Errorf("%s: left is %+v", name, b)
		}
	}
}

func TestBackupWhoseWriterStillRunsIsNotDeleted(t *testing.T) {
	for _, times := range [][3]int{{1, 55, 0}, {1, 1, 55}, {55, 1, 0}} {
		backups := singles("1:9 30:9 60:9")
		backups[0].To, backups[0].Saved, backups[0].Next = hour(times[0]), hour(times[1]), hour(times[2])
		if d := (Policy{Period: 10 * time.Hour, Keep: 1}).Decide(backups, hour(60)); len(d.Delete) > 0 {
			t.Errorf("%v: retention deletes %q", times, d.Delete)
		}
	}
}

func TestWhichSnapshotsCountTowardsKeep(t *testing.T) {
	for name, second := range map[string]Snapshot{"counts": {Time: hour(58)}, "missing": {Time: hour(58), Missing: true},
		"about to be trimmed": {Time: hour(40)}, "in the future": {Time: hour(70)}, "of another shard": {Time: hour(58), Shard: 7}} {
		backups := singles("1:9 55:9 90:9") // the last is from a wrong clock
		backups[1].From, backups[1].Snapshots = hour(30), append(backups[1].Snapshots, second)
		if d := (Policy{10 * time.Hour, 2, true}).Decide(backups, hour(60)); (len(d.Delete) > 0) != (name == "counts") {
			t.Errorf("%s: retention deletes %q", name, d.Delete)
		}
	}
}

func TestManifestOfANewerReleaseIsNotPassedOver(t *testing.T) {
	w := newWriter(t)
	w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq+1)] = fmt.Appendf(nil, "{\"format\":%d}\n", Format+1)
	if err := w.save(); !errors.Is(err, errTooNew) {
		t.Errorf("got %v", err)
	}
}

func TestIndexesNameNoFileOutsideTheBackup(t *testing.T) {
	w, ctx := newWriter(t), t.Context()
	write := func(content any) File {
		f, err := w.a.writeJSON(ctx, w.b.Place(), kindIndex, "", content)
		w.check(err)
		return f
	}
	outside := []LogFile{{File: File{Name: "log-/../a.zst", RawSize: 1}}}
	for _, content := range []any{History{Logs: outside}, "no history"} {
		if err := w.a.loadIndex(ctx, &Backup{ID: w.b.ID, Index: new(write(content))}); !errors.Is(err, ErrDamaged) {
			t.Errorf("%v: got %v", content, err)
		}
	}
	for _, files := range [][]LogFile{outside, {{File: File{Name: "logindex-0-a.zst"}, Level: 1}}} {
		w.b.Logs, w.b.LogEnd = []LogFile{{File: write(files), Level: 1, Covers: 1}}, 1
		if err := w.a.EachLogFile(ctx, w.b, 0, func(LogFile) error { return nil }, nil); !strings.Contains(fmt.Sprint(err), "it lists the file") {
			t.Errorf("%v: got %v", files, err)
		}
	}
}

func TestMalformedRecordsAreRefused(t *testing.T) {
	for _, log := range []string{"#1 0 0 0", "+1 0 0 0\r\n", "#1 0 0\r\n", "#1 x 0 0\r\n", "#1 -1 0 0\r\n", "#1 0 0 9\r\n", "#1 0 0 6\r\nPING\r\n", "#1 0 0 4\r\n*1\r\n"} {
		err := readRecords(bufio.NewReader(strings.NewReader(log)), func(r Record) error {
			return new(Splitter).Units(r, func([]byte, Time, int64) error { return nil })
		})
		if err == nil {
			t.Errorf("%q is accepted", log)
		}
	}
}

func TestLostIndexLeavesNoGapRestorable(t *testing.T) {
	w := newWriter(t)
	b := &Backup{From: 1, To: 50, Gaps: []Gap{{From: 5, To: 20}}, Index: &File{Name: "lost"}, History: History{Layouts: []Layout{{From: 10}}}}
	if w.check(w.a.loadIndex(t.Context(), b)); !slices.Equal(b.Ranges(), []Range{{20, 50}}) {
		t.Errorf("restorable: %d", b.Ranges())
	}
}

func TestEveryChangedByteOfAManifestIsNoticed(t *testing.T) {
	w := newWriter(t)
	text := w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq)]
	for i := range text {
		text[i] ^= 2
		if _, err := parseManifest(text); err == nil {
			t.Errorf("accepted: %s", text[:i+1])
		}
		text[i] ^= 2
	}
}

// Without its index, the log from 10 to 30 is found by the names of its files. Writer b took over at 20.
func TestWhichLogFilesAreFoundByName(t *testing.T) {
	w := newWriter(t)
	w.b.Runs = []Run{{"a", 0}, {"b", 20}}
	content := w.m.files[w.b.ID+"/"+w.b.Snapshots[0].Name]
	for _, tt := range []struct {
		start   int64
		rest    string
		content []byte
		found   bool
	}{
		{10, "20.a.zst", content, true},
		{10, "20.a.zst", content[:9], false},
		{10, "20.a.zst.1.tmp", content, false},
		{0, "10.a.zst", content, false},
		{10, "21.a.zst", content, false},
		{10, "21.b.zst", content, false},
		{20, "31.b.zst", content, false},
	} {
		w.m.files = map[string][]byte{w.b.ID + "/" + stemAt(kindLog, tt.start) + "-x.1." + tt.rest: tt.content}
		found := false
		if w.check(w.a.findLog(t.Context(), w.b, 0, 10, 30, func(LogFile) error { found = true; return nil })); found != tt.found {
			t.Errorf("%s: found is %v", w.m.matching(""), found)
		}
	}
}

func TestLostLogFileIsNotReplacedByThatOfAnotherWriter(t *testing.T) {
	w := newWriter(t)
	w.takeOver().commit("b")
	w.append("a")
	delete(w.m.files, w.b.ID+"/"+w.b.Logs[0].Name)
	for range 2 { // the second time, the newest manifest lists the lost file too
		if err := w.a.ReadLog(t.Context(), w.b, 0, Forever, func(Record) error { return nil }); !IsLost(err) {
			t.Errorf("got %v", err)
		}
		w.b = w.stored()
		delete(w.m.files, w.b.ID+"/"+w.b.Logs[0].Name)
	}
}

func TestLogAfterAHoleIsNoGarbage(t *testing.T) {
	w := trimmable(t)
	w.b.Logs = slices.Delete(w.b.Logs, 1, 2)
	s, err := w.a.Survey(t.Context(), w.b, 0)
	if w.check(err); s.LogIntact == 0 || strings.Contains(fmt.Sprint(s.Garbage), kindLog+"-") {
		t.Errorf("got %+v", s)
	}
}

func TestTrimThatCannotBeSavedIsAnError(t *testing.T) {
	w := trimmable(t)
	w.m.limit = 1
	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To)
	if w.check(w.a.checkLastSnapshots(t.Context(), w.stored())); !IsFull(err) {
		t.Errorf("got %v", err)
	}
}

func TestSlotsThatAreHeldBackStayInAView(t *testing.T) {
	b := &Backup{Snapshots: []Snapshot{{Time: 10}}, History: History{Layouts: []Layout{{5, []Part{{Slots: "0-1"}}}}}}
	given := []View{{Slots: Slots{1}, Time: 20}, {Slots: Slots{2}, Time: 30}}
	if views, err := b.HoldBack(given, Slots{2}, 20); len(views) != 1 || views[0].Slots.String() != "0-1" {
		t.Errorf("%d views; error %v", len(views), err)
	}
	if _, err := b.HoldBack(given, Slots{2}, 9); err == nil {
		t.Error("a slot is held back to a time before its snapshot")
	}
}

// undeletable is storage that keeps its checkpoints.
type undeletable struct{ *memory }

func (u undeletable) Remove(ctx context.Context, name string) error {
	if strings.Contains(name, kindCheckpoint) {
		return fs.ErrPermission
	}
	return u.memory.Remove(ctx, name)
}

// A backup with a checkpoint is still listed, so it must be whole.
func TestCheckpointsAreDeletedBeforeTheData(t *testing.T) {
	w := newWriter(t)
	if (&Archive{storage: undeletable{w.m}}).Delete(t.Context(), w.b.ID) == nil {
		t.Error("the backup counts as deleted")
	}
	w.check(w.a.checkLastSnapshots(t.Context(), w.stored()))
}

// The writer pauses for so long that the number of its last manifest is used, and then free again.
func TestLastManifestOfAReplacedWriterIsNoSuccess(t *testing.T) {
	w := newWriter(t)
	w.b.Next, w.m.beforePut = 0, func() { w.takeOver().commit(strings.Repeat("a", keptManifests+1)) }
	if err := w.save(); !errors.As(err, new(Conflict)) {
		t.Errorf("got %v", err)
	}
}

func TestLastTimeOfAFinishedBackupCanBeRebuilt(t *testing.T) {
	w := newWriter(t)
	w.b.To, w.b.Next = hour(9), 0
	w.check(w.save())
	b, err := w.a.Rebuild(t.Context(), w.b.ID)
	if w.check(err); b.To != hour(9) {
		t.Errorf("restorable up to %v", b.To)
	}
}

func TestTrimGivesUpNoTimeForNothing(t *testing.T) {
	w := newWriter(t)
	if w.commit("ab"); w.b.Trim(w.b.To) || w.b.From != hour(0) {
		t.Errorf("restorable from %v on", w.b.From)
	}
}
