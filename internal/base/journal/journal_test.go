package journal

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"testing"
)

// The last events stay, in order and without gaps, whatever was asked for.
func TestAfter(t *testing.T) {
	const most = 5
	j := New(most)
	for n := range 13 {
		for _, ask := range []struct {
			after int64
			count int
		}{{0, 100}, {0, 2}, {int64(n) - 1, 100}, {int64(n), 100}, {100, 100}, {-3, 1}} {
			first := max(ask.after, int64(n)-int64(ask.count), int64(n)-most, 0) + 1
			var want []string
			for id := first; id <= int64(n); id++ {
				want = append(want, strconv.FormatInt(id, 10)+" "+strconv.FormatInt(id, 10))
			}
			var got []string
			for _, e := range j.After(ask.after, ask.count) {
				got = append(got, strconv.FormatInt(e.ID, 10)+" "+e.Text)
			}
			if strings.Join(got, ",") != strings.Join(want, ",") {
				t.Errorf("of %d events After(%d, %d) is %v, want %v", n, ask.after, ask.count, got, want)
			}
		}
		added := j.Added()
		j.Add(Event{Text: strconv.Itoa(n + 1)})
		select {
		case <-added:
		default:
			t.Error("nobody is told of an event")
		}
	}
}

// Lines become events, also those that the log's level drops; the log shows no kinds.
func TestTap(t *testing.T) {
	var out bytes.Buffer
	j := New(Most)
	log := j.Tap(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn})))
	cluster := log.With(Kind("cluster"), "id", 7)
	log.Info("ready", "addr", "a:1")
	log.Log(t.Context(), verbose, "a client came")
	cluster.Log(t.Context(), verbose, "node suspected", "node", "abc", "other", "def")
	cluster.Debug("detail")
	cluster.Warn("state", "info", "no majority")
	want := []Event{
		{Kind: "server", Text: "ready, addr a:1"},
		{Kind: "cluster", Text: "node suspected, id 7", Node: "abc", Other: "def"},
		{Kind: "cluster", Text: "state, id 7: no majority", Alarm: true},
	}
	got := j.After(0, Most)
	if len(got) != len(want) {
		t.Fatalf("%d events, want %d: %+v", len(got), len(want), got)
	}
	for i, e := range got {
		if e.At.IsZero() || e.ID != int64(i+1) {
			t.Errorf("%+v has no time or another number", e)
		}
		e.At, e.ID = want[i].At, 0
		if e != want[i] {
			t.Errorf("%+v, want %+v", e, want[i])
		}
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "level=WARN msg=state id=7 info=\"no majority\"\n") {
		t.Errorf("the log has %q", got)
	}
}

func TestSlowCommandsDisplaceNoOtherEvents(t *testing.T) {
	j := New(10)
	j.Add(Event{Kind: "cluster", Text: "election won"})
	for range 100 {
		j.Add(Event{Kind: "slow"})
	}
	if got := j.After(0, 100); len(got) != 11 || got[0].Text != "election won" || got[10].ID != 101 {
		t.Errorf("After(0, 100) = %v, want the election and the last 10 slow commands", got)
	}
}
