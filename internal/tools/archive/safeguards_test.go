package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestBackupThatMayLackDataReplacesNoOther(t *testing.T) {
	for name, spoil := range map[string]func(*Backup){
		"complete": func(*Backup) {},
		"partial":  func(b *Backup) { b.MissingSlots = "9" },
		"detached": func(b *Backup) { b.Detached = true },
		"damaged":  func(b *Backup) { b.Damage = []error{ErrDamaged} },
	} {
		backups := singles("1:9 30:9 60:9")
		spoil(backups[1])
		spoil(backups[2])
		if d := (Policy{Period: 10 * time.Hour, Keep: 1}).Decide(backups, hour(60)); slices.Contains(d.Delete, "1") != (name == "complete") {
			t.Errorf("with newer backups that are %s, retention deletes %q", name, d.Delete)
		}
	}
}

func TestNothingIsDeletedWithoutAPeriod(t *testing.T) {
	if d := (Policy{Keep: 1}).Decide(singles("1:9 30:9 60:9"), hour(99)); len(d.Delete) > 0 {
		t.Errorf("retention deletes %q", d.Delete)
	}
}

func TestPeriods(t *testing.T) {
	for text, want := range map[string]time.Duration{"7d": 168 * time.Hour, "90s": 90 * time.Second, "-1h": 0, "-1d": 0, "7": 0, "999999d": 0} {
		if got, err := ParsePeriod(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("ParsePeriod(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

// A backup has no manifest until its snapshots are written.
func TestBackupThatMayStillRunIsNotDeleted(t *testing.T) {
	for _, tt := range []struct {
		expired, now int // hours since it began
		stays        bool
	}{{1, 49, false}, {1, 47, true}, {-1, 49, true}} {
		w := newWriter(t)
		w.m.files = map[string][]byte{w.b.ID + "/shard-1-a.0.rdb.zst": nil}
		_, err := w.a.Expire(t.Context(), Contents{Incomplete: []string{w.b.ID}}, Decision{Delete: []string{w.a.NewBackup(hour(tt.expired)).ID}}, hour(tt.now), 0)
		if w.check(err); (len(w.m.files) > 0) != tt.stays {
			t.Errorf("%+v: %d files are left", tt, len(w.m.files))
		}
	}
}

// trimmable returns the writer of a backup that has a log before and after its second snapshot.
func trimmable(t *testing.T) *writer {
	w := newWriter(t)
	w.commit("ab")
	w.snapshot()
	w.commit("cd")
	return w
}

func TestOtherPeoplesFilesAreNeverDeleted(t *testing.T) {
	w := trimmable(t)
	own := []string{w.b.ID + "/notes.txt", w.b.ID + "/shard-notes.txt"}
	for _, name := range own {
		w.m.files[name] = nil
	}
	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To)
	w.check(errors.Join(err, w.a.Delete(t.Context(), w.b.ID)))
	if got := w.m.matching(""); !slices.Equal(got, own) {
		t.Errorf("left: %q, want %q", got, own)
	}
}

func TestNothingIsTrimmedByAnOutdatedManifest(t *testing.T) {
	w := trimmable(t)
	w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq)] = []byte("damaged")
	before := w.m.matching("")
	if _, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To); !errors.Is(err, ErrDamaged) || !slices.Equal(w.m.matching(""), before) {
		t.Errorf("error %v, and the files %q", err, w.m.matching(""))
	}
}

func TestOlderBackupDoesNotStandInForAnUnreadableOne(t *testing.T) {
	w := newWriter(t)
	w.m.files[w.a.NewBackup(hour(5)).ID+"/"+manifestPath(1)] = fmt.Appendf(nil, "{\"format\":%d}\n", Format+1)
	c, err := w.a.List(t.Context(), "")
	w.check(err)
	if _, _, err := c.Choose(0); !errors.Is(err, errTooNew) {
		t.Errorf("the latest time: %v", err)
	}
	_, _, err = c.Choose(hour(0))
	w.check(err)
}

func TestBackupFromAClockThatWasAheadIsNotTheNewest(t *testing.T) {
	backups := singles("2:9 900:9")
	backups[0].Supersedes = []string{"900"}
	if sortBackups(backups); backups[1].ID != "2" {
		t.Errorf("the newest backup is %s", backups[1].ID)
	}
}

func TestOverlappingGapsAreMerged(t *testing.T) {
	b := &Backup{From: 1, To: 20}
	for _, g := range []Gap{{From: 3, To: 6}, {From: 8, To: 9}, {From: 5, To: 12}} {
		b.AddGap(g)
	}
	if r := b.Ranges(); len(r) != 2 || r[0].To != 3 || r[1].From != 12 {
		t.Errorf("restorable: %d", r)
	}
}

func TestLogWithAHoleIsNotRead(t *testing.T) {
	w := trimmable(t)
	for i := range w.b.Logs {
		b := w.stored()
		b.Logs = slices.Delete(b.Logs, i, i+1)
		if err := w.a.ReadLog(t.Context(), b, b.LogStart, b.To, func(Record) error { return nil }); !errors.Is(err, ErrDamaged) {
			t.Errorf("without log file %d: %v", i, err)
		}
	}
}

func TestRebuildEndsAtALostLogFile(t *testing.T) {
	w := newWriter(t)
	w.commit("abcd")
	delete(w.m.files, w.b.ID+"/"+w.b.Logs[2].Name)
	b, err := w.a.Rebuild(t.Context(), w.b.ID)
	if w.check(err); b.To != hour(2) {
		t.Errorf("restorable for %v, want 2h", b.To.Sub(hour(0)))
	}
}

func TestTimesOfALostIndexAreNotRestorable(t *testing.T) {
	w := newWriter(t)
	for w.b.Index == nil {
		w.b.Layouts = append(w.b.Layouts, Layout{w.b.To, w.b.Layouts[0].Parts})
		w.commit("a")
	}
	if b := w.stored(); len(b.Layouts) != len(w.b.Layouts) || b.From != hour(0) {
		t.Fatalf("with the index: %d layouts from %v on", len(b.Layouts), b.From)
	}
	delete(w.m.files, w.b.ID+"/"+w.b.Index.Name)
	if b := w.stored(); len(b.Damage) == 0 || b.From <= b.Layouts[0].From {
		t.Errorf("without it: restorable from %v on, damage %v", b.From, b.Damage)
	}
}

// flaky is storage of which one request fails.
type flaky struct {
	*memory
	left atomic.Int64 // requests up to that one
}

var errFlaky = errors.New("the request timed out")

func (f *flaky) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if f.left.Add(-1) == 0 {
		return nil, errFlaky
	}
	return f.memory.Open(ctx, name)
}

func (f *flaky) List(ctx context.Context, dir string, filter Filter) ([]string, error) {
	if f.left.Add(-1) == 0 {
		return nil, errFlaky
	}
	return f.memory.List(ctx, dir, filter)
}

func (f *flaky) PutNew(ctx context.Context, name string, content []byte) error {
	if f.left.Add(-1) == 0 {
		return errFlaky
	}
	return f.memory.PutNew(ctx, name, content)
}

func (f *flaky) Remove(ctx context.Context, name string) error {
	if f.left.Add(-1) == 0 {
		return errFlaky
	}
	return f.memory.Remove(ctx, name)
}

// A failed request must not be taken for a missing file, or for a success. Each request fails in turn.
func TestFailedRequests(t *testing.T) {
	w, ctx := trimmable(t), t.Context()
	files := w.m.files
	intact := func() bool {
		return strings.HasSuffix(w.log(), "cd") && w.a.checkLastSnapshots(ctx, w.stored()) == nil
	}
	for claim, holds := range map[string]func(*Archive) bool{
		"a listing has the last time": func(a *Archive) bool {
			c, err := a.List(ctx, "")
			return errors.Is(err, errFlaky) || len(c.Backups) == 1 && c.Backups[0].To == w.b.To
		},
		"so has a rebuilt manifest": func(a *Archive) bool {
			b, err := a.Rebuild(ctx, w.b.ID)
			return errors.Is(err, errFlaky) || err == nil && b.To == w.b.To
		},
		"a survey misses no file": func(a *Archive) bool {
			s, err := a.Survey(ctx, w.b, 0)
			return errors.Is(err, errFlaky) || len(s.Missing) == 0
		},
		"trimming keeps the last time": func(a *Archive) bool {
			_, _, err := a.TrimNow(ctx, w.b.ID, w.b.To)
			return intact() && (err != nil || len(w.m.matching("shard-")) == 1)
		},
		"a deleted backup is whole or not listed": func(a *Archive) bool {
			if a.Delete(ctx, w.b.ID) == nil {
				return len(w.m.files) == 0
			}
			c, _ := w.a.List(ctx, "")
			return len(c.Backups) == 0 || w.a.checkLastSnapshots(ctx, c.Backups[0]) == nil
		},
	} {
		for n, f := int64(1), (&flaky{memory: w.m}); f.left.Load() <= 0; n++ {
			w.m.files = maps.Clone(files)
			if f.left.Store(n); !holds(&Archive{storage: f, where: w.a.where}) {
				t.Errorf("%s: not if request %d fails", claim, n)
			}
		}
	}
}
