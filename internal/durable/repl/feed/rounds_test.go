package feed

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSameHost(t *testing.T) {
	for ends, want := range map[[2]string]bool{
		{"10.0.0.1:7000", "10.0.0.1:41000"}: true,
		{"[::1]:7000", "[::1]:41000"}:       true,
		{"10.0.0.1:7000", "10.0.0.2:41000"}: false,
		{"pipe", "pipe"}:                    false,
	} {
		if got := sameHost(ends[0], ends[1]); got != want {
			t.Errorf("sameHost(%q) = %v", ends, got)
		}
	}
}

// A round ends with its acknowledgement, not with an earlier one, and without one when patience does.
func TestEndOfARound(t *testing.T) {
	for acked, want := range map[int64]time.Duration{100: roundPatience / 4, 99: roundPatience} {
		synctest.Test(t, func(t *testing.T) {
			p, began := &peer{acked: make(chan struct{}, 1)}, time.Now()
			time.AfterFunc(roundPatience/4, func() {
				p.ackOff.Store(acked)
				p.acked <- struct{}{}
			})
			new(rounds).await(p, 100)
			if time.Since(began) != want {
				t.Errorf("%d of 100 acknowledged: waited %v, want %v", acked, time.Since(began), want)
			}
		})
	}
}
