package changelog

import (
	"testing"
	"time"
)

// Generations grow from one history to the next even if the clock goes back, and stand still
// during a recovery.
func TestGenerations(t *testing.T) {
	now := time.UnixMilli(5000)
	l := newLog(func() time.Time { return now })
	want := func(step string, generation uint64) {
		t.Helper()
		if id := l.History().ID; len(id) != 40 || Generation(id) != generation {
			t.Fatalf("%s: the ID %s has generation %d, want %d", step, id, Generation(id), generation)
		}
	}
	want("at the start", 5000)
	now = time.UnixMilli(1000)
	l.Fork(1 << 10)
	want("after a promotion with the clock set back", 5001)
	l.SetEpoch(7)
	l.Fork(1 << 10)
	want("after an election", 7<<timeBits|5002)
	l.SetEpoch(0)
	l.DropBacklog()
	want("with a smaller epoch", 7<<timeBits|5003)
	l.BeginRecovery()
	want("before the data is loaded", 0)
	l.SetDataTime(time.UnixMilli(700))
	l.Fork(1 << 10)
	want("during the recovery", 700)
	before := l.History()
	l.EndRecovery()
	l.EndRecovery()
	want("after the recovery", 1000)
	if h := l.History(); h.ID2 != before.ID2 || h.Second != before.Second {
		t.Errorf("the previous history is %s up to %d, want %s up to %d", h.ID2, h.Second, before.ID2, before.Second)
	}
	for _, id := range []string{"", "?", noID, "8f1e0c5b7a3d49e2b6c1f0a9d8e7c6b5a4f3e2d1"} {
		if Generation(id) != 0 {
			t.Errorf("Generation(%q) = %d, want 0", id, Generation(id))
		}
	}
}
