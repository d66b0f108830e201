package archive

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func TestOnlyOneWriterGoesOn(t *testing.T) {
	long := strings.Repeat("b", 2*keptManifests)
	for _, tt := range []struct {
		name, second             string
		duringPut, unconditional bool
	}{
		{name: "the first manifest is slow", duringPut: true},
		{name: "the first writer's next number is free again", second: long},
		{name: "the server ignores conditions", second: "b", unconditional: true},
	} {
		w := newWriter(t)
		w.m.unconditional = tt.unconditional
		w.commit("a")
		w.append("x")
		if second := func() { w.takeOver().commit(tt.second) }; tt.duringPut {
			w.m.beforePut = second
		} else {
			second()
		}
		if err := w.save(); !errors.As(err, new(Conflict)) || w.log() != "a"+tt.second {
			t.Errorf("%s: the first writer gets %v, and the log is %q", tt.name, err, w.log())
		}
	}
}

func TestFolderNeverReplacesAManifest(t *testing.T) {
	d := Folder(t.TempDir())
	first, second := d.PutNew(t.Context(), "a/b", []byte("1")), d.PutNew(t.Context(), "a/b", []byte("2"))
	if names, _ := d.List(t.Context(), "a", Filter{}); first != nil || !errors.Is(second, fs.ErrExist) || len(names) != 1 {
		t.Errorf("got %v and %v, and the files %q", first, second, names)
	}
}

// Whatever happens to manifests and indexes, the log stays whole, and a replaced writer's file stays out of it.
func TestLostMetadataIsRebuilt(t *testing.T) {
	for _, tt := range []struct {
		files  string
		last   int // of these; 0: all
		damage bool
	}{{"manifest", 0, false}, {"manifests/", 0, true}, {"manifests/", 1, true}, {"manifests/", 5, false}, {"logindex", 0, false}, {"logindex", 0, true}, {"checkpoint", 0, false}} {
		old := newWriter(t)
		old.commit("ab")
		old.append("never committed")
		w, rest := old.takeOver(), strings.Repeat("c", fanout+8)
		w.commit(rest)
		names := w.m.matching(tt.files)
		for _, name := range names[len(names)-cmp.Or(tt.last, len(names)):] {
			if w.m.files[name] = []byte("damaged"); !tt.damage {
				delete(w.m.files, name)
			}
		}
		for _, repaired := range []bool{false, true} {
			b := w.stored()
			if w.log() != "ab"+rest || b.To != w.b.To || (len(b.Damage) > 0) != (strings.HasPrefix(tt.files, "manifest") && !repaired) {
				t.Errorf("%v, repaired %t: the log is %q up to %s, with the damage %v", tt, repaired, w.log(), b.To, b.Damage)
			}
			w.check(w.a.Repair(t.Context(), b))
		}
	}
}

// The lost checkpoint had a gap, which the older one does not know.
func TestRebuildDoesNotCoverAnUnknownGap(t *testing.T) {
	w := newWriter(t)
	w.commit("ab")
	w.b.AddGap(Gap{From: hour(2), To: hour(3)})
	w.commit("cd")
	for _, name := range append(w.m.matching("manifest"), w.m.matching(w.b.Checkpoint.Name)...) {
		delete(w.m.files, name)
	}
	if to := w.stored().To; to != hour(2) {
		t.Errorf("restorable up to %s, want %s", to, hour(2))
	}
}

func TestDamagedLogBlocksOnlyLaterTimes(t *testing.T) {
	w := newWriter(t)
	w.commit("abc")
	w.m.files[w.m.matching("/log-")[2]] = nil
	for before, lost := range map[Time]bool{hour(2): false, hour(3): true} {
		if err := w.a.ReadLog(t.Context(), w.b, 0, before, func(Record) error { return nil }); IsLost(err) != lost {
			t.Errorf("up to %s: %v", before, err)
		}
	}
}

// A full destination is pruned while its writer has uploads that no manifest lists yet.
func TestTrimNowBesideAWriter(t *testing.T) {
	w := newWriter(t)
	w.commit(strings.Repeat("a", fanout+2))
	w.snapshot()
	w.commit("bc")
	w.append("d")
	w.snapshot()
	w.m.limit = len(w.m.files)
	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, hour(fanout+3))
	w.check(err)
	conflict, _ := errors.AsType[Conflict](w.save())
	w.b.Adopt(conflict.Newer)
	w.check(w.save())
	s, err := w.a.Survey(t.Context(), w.stored(), 0)
	if logs, snapshots := w.m.matching("/log"), w.m.matching("/shard"); w.log() != "bcd" || len(logs) != 3 || len(snapshots) != 2 || len(s.Missing) > 0 || err != nil {
		t.Errorf("the log is %q in %q, with the snapshots %q; missing: %q, %v", w.log(), logs, snapshots, s.Missing, err)
	}
}

// A week at 10 MB/s is 1.44 million files of 4 MiB. Only their entries are made here.
func TestWeekOfLogStaysCheap(t *testing.T) {
	const fileBytes = 4 << 20
	w, files := newWriter(t), 7*24*3600*10_000_000/fileBytes
	if testlimit.Short() {
		files /= 40
	}
	for range files {
		name := stemAt(kindLog, w.b.LogEnd) + "-abcdefgh.1000000.6000000000000.abcdefghij.0123456789ab.1700000000000000000.zst"
		w.b.Logs = append(w.b.Logs, LogFile{File: File{name, fileBytes, w.b.Snapshots[0].SHA256, fileBytes}, Start: w.b.LogEnd, First: hour(0)})
		w.b.LogEnd += fileBytes
		w.check(w.a.foldLog(t.Context(), w.b))
	}
	w.check(w.save())
	for name, do := range map[string]func(){"list": func() { w.stored() }, "commit": func() { w.commit("a") }, "find a file": func() {
		w.a.EachLogFile(t.Context(), w.b, w.b.LogEnd/3, func(LogFile) error { return ErrStop }, nil)
	}} {
		w.m.requests = 0
		do()
		size := len(w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq)])
		if t.Logf("%s: %d requests, a manifest of %d bytes", name, w.m.requests, size); w.m.requests > 6 || size > 50<<10 {
			t.Fail()
		}
	}
}

// repeating sends each conditional write twice, as a client does that has lost the first reply.
type repeating struct{ *memory }

func (r repeating) PutNew(ctx context.Context, name string, content []byte) error {
	if err := r.memory.PutNew(ctx, name, content); err != nil {
		return err
	}
	return r.memory.PutNew(ctx, name, content)
}

func TestLostRepliesToConditionalWritesFailNothing(t *testing.T) {
	w := newWriter(t)
	w.a.storage = repeating{w.m}
	w.commit("ab")
	w.takeOver().commit("c")

	_, err := w.a.Expire(t.Context(), Contents{Backups: []*Backup{w.b}}, Decision{Delete: []string{w.b.ID}}, hour(9), time.Minute)
	if marks := w.m.matching(expiredPrefix); err != nil || len(marks) != 1 || w.log() != "abc" {
		t.Errorf("Expire: %v; the marks are %q, and the log is %q", err, marks, w.log())
	}
}
