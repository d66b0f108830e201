package yield

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOptionalWorkGetsOnlyACoreThatClientsDoNotMiss(t *testing.T) {
	for _, tt := range []struct {
		name        string
		cores, busy int
		every       int // milliseconds between requests
		want        bool
	}{
		{"no clients", 2, 2, 1000, true},
		{"a monitor", 2, 2, 10, true},
		{"a light load on two cores", 2, 2, 2, false},
		{"a light load on many cores", 8, 4, 1, true},
		{"no core would be left", 8, 8, 1, false},
		{"saturated", 8, 50, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewIdleCore(tt.cores)
			c.busy = func() int { return tt.busy }
			for ms := range 200 {
				if ms%tt.every == 0 {
					NoteRequest()
				}
				if got := c.Found(); got != tt.want && (got || ms >= 30) {
					t.Fatalf("%s: after %d ms, Found() = %v", tt.name, ms, got)
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
}

func TestCallerIsABusyGoroutine(t *testing.T) {
	if n := busyGoroutines(); n < 1 {
		t.Errorf("%d goroutines are busy", n)
	}
}
