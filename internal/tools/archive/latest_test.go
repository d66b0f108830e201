package archive

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"
)

// another adds a finished backup that began and ended at the given hour.
func (w *writer) another(at int, continuous bool) *writer {
	other := &writer{w.t, w.m, w.a, w.a.NewBackup(hour(at))}
	other.b.Continuous, other.b.From, other.b.To, other.b.Layouts = continuous, hour(at), hour(at), w.b.Layouts
	other.b.BeginRun()
	w.check(w.a.Mark(w.t.Context(), other.b.ID))
	other.snapshot()
	w.check(other.save())
	return other
}

// wantLatest fails unless the watcher finds the backup of want, as it was last saved. It returns the number of requests.
func wantLatest(t *testing.T, watcher *Watcher, want *writer) int {
	t.Helper()
	before := want.m.requests
	b, err := watcher.Latest(t.Context())
	if err != nil || b == nil || b.ID != want.b.ID || b.Seq != want.b.Seq {
		t.Fatalf("Latest() = %+v, %v; want manifest %d of %s", b, err, want.b.Seq, want.b.ID)
	}
	return want.m.requests - before
}

// The archive has many finished, stopped and failed backups. The oldest is continued, and then overtaken again.
func TestWatcherFollowsALargeArchiveWithFewRequests(t *testing.T) {
	const each, few = 20, 16
	oldest := newWriter(t)
	var newest *writer
	for i := 1; i <= each; i++ {
		oldest.another(3*i, true)
		newest = oldest.another(3*i+1, false)
		oldest.check(oldest.a.Mark(t.Context(), oldest.a.NewBackup(hour(3*i+2)).ID))
	}
	watcher := &Watcher{Archive: oldest.a}
	wantLatest(t, watcher, newest)

	oldest.b.To, oldest.b.Next = hour(100), TimeOf(time.Now().Add(time.Hour))
	oldest.commit("a")
	for range each + 1 {
		before := oldest.m.requests
		_, err := watcher.Latest(t.Context())
		if n := oldest.m.requests - before; err != nil || n > few {
			t.Fatalf("a call took %d requests: %v", n, err)
		}
	}
	for range 3 {
		oldest.commit("b")
		wantLatest(t, watcher, oldest)
	}

	overtaking := oldest.another(200, false)
	wantLatest(t, watcher, overtaking)
	oldest.check(oldest.a.Delete(t.Context(), overtaking.b.ID))
	wantLatest(t, watcher, oldest)
}

// hurried ends a context after a number of downloads.
type hurried struct {
	*memory
	left   atomic.Int64
	cancel context.CancelFunc
}

func (h *hurried) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if h.left.Add(-1) < 0 {
		h.cancel()
		return nil, ctx.Err()
	}
	return h.memory.Open(ctx, name)
}

func TestWatcherKeepsTheProgressOfCallsThatRunOutOfTime(t *testing.T) {
	oldest := newWriter(t)
	var newest *writer
	for i := range 50 {
		newest = oldest.another(1+i, false)
	}
	oldest.b.To = hour(100)
	oldest.commit("a")

	storage := &hurried{memory: oldest.m}
	watcher := &Watcher{Archive: &Archive{storage: storage}}
	for range 5 {
		ctx, cancel := context.WithCancel(t.Context())
		storage.cancel = cancel
		storage.left.Store(20)
		b, err := watcher.Latest(ctx)
		cancel()
		if err == nil && b.ID == oldest.b.ID {
			return
		}
		if !errors.Is(err, context.Canceled) || b == nil || b.ID != newest.b.ID {
			t.Fatalf("Latest() = %+v, %v; want the newest backup and the error of the context", b, err)
		}
	}
	t.Error("the watcher never reaches the oldest backup")
}

// The storage is too slow to reach a continuous backup that is older, but has the last restorable time.
func TestWatcherFailsIfItCannotReachTheLatestBackup(t *testing.T) {
	oldest := newWriter(t)
	oldest.another(1, false)
	oldest.b.To = hour(100)
	oldest.commit("a")
	storage := &hurried{memory: oldest.m}
	slowly := func(watcher *Watcher) (*Backup, error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		storage.cancel = cancel
		storage.left.Store(1)
		return watcher.Latest(ctx)
	}
	wantError := func(when string, watcher *Watcher) {
		t.Helper()
		if b, err := slowly(watcher); b != nil || !errors.Is(err, context.Canceled) {
			t.Errorf("%s: Latest() returns a backup: %t, and %v; want only the error of the context", when, b != nil, err)
		}
	}

	restarted := &Watcher{Archive: &Archive{storage: storage}}
	if b, err := slowly(restarted); b == nil {
		t.Fatalf("the first call does not return the best so far: %v", err)
	}
	wantError("without progress", restarted)

	watcher := &Watcher{Archive: restarted.Archive}
	storage.left.Store(100)
	wantLatest(t, watcher, oldest)
	wantError("after it was found", watcher)
	oldest.another(2, false)
	wantError("with a new backup", watcher)
}

// A bucket that forbids deletions keeps every manifest. All but the last are damaged here, so only that one will do.
func TestLastOfManyManifestsIsFoundWithFewRequests(t *testing.T) {
	for _, last := range []int64{999, 1000, 1001, 1999, 2000, 3500, 40_000} {
		w := newWriter(t)
		path := func(seq int64) string { return w.b.ID + "/" + manifestPath(seq) }
		intact := w.m.files[path(1)]
		for seq := int64(1); seq < last; seq++ {
			w.m.files[path(seq)] = nil
		}
		w.m.files[path(last)], w.b.Seq = intact, last

		watcher := &Watcher{Archive: w.a}
		if first, second := wantLatest(t, watcher, w), wantLatest(t, watcher, w); first > 16 || second > 3 {
			t.Errorf("%d manifests: the calls took %d and %d requests", last, first, second)
		}

		w.m.files[path(last)], w.m.files[path(last-1)], w.b.Seq = nil, intact, last-1
		wantLatest(t, watcher, w)
	}
}
