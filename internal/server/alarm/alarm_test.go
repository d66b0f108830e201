package alarm

import (
	"testing"
	"time"
)

// fakeTimer keeps the time of a test.
type fakeTimer struct {
	timer
	now, due    time.Duration
	sets, rings int
}

func (f *fakeTimer) set(after time.Duration) {
	if f.sets, f.due = f.sets+1, 0; after > 0 {
		f.due = f.now + after
	}
}

func TestCostOfQuickWork(t *testing.T) {
	const pieces = 10_000
	for _, tt := range []struct {
		gap, within time.Duration
		mostSets    int
	}{
		{10 * time.Microsecond, shortest, pieces / 50},
		{time.Millisecond, longest, pieces / 4},
		{50 * time.Millisecond, shortest, 2 * pieces},
	} {
		f := new(fakeTimer)
		a := &Alarm{timer: f, gap: longest, inspect: func(time.Duration) bool { return false }}
		for i := range pieces {
			if f.now += tt.gap; f.due != 0 && f.due <= f.now {
				f.rings++
			}
			a.Begin(f.now)
			if left := f.due - f.now; left < Slow || left > longest || i > pieces/2 && left > tt.within {
				t.Fatalf("every %v: the alarm would ring after %v", tt.gap, left)
			}
			a.End()
		}
		if f.rings > 0 || f.sets > tt.mostSets {
			t.Errorf("every %v: %d rings, and %d system calls", tt.gap, f.rings, f.sets)
		}
	}
}

func TestEndLeavesTheTimerToOtherWork(t *testing.T) {
	f := new(fakeTimer)
	a := &Alarm{timer: f, gap: longest, inspect: func(time.Duration) bool { return true }}
	a.Begin(0)
	if a.End(); f.due == 0 {
		t.Error("the timer is cancelled")
	}
}
