package feed

import (
	"math"
	"testing"
	"time"
)

// Writers that take all they may never bring a replica over its limit, whether the
// foresight of the time is right, far too short or far too long; and where there is
// room they are not slowed.
func TestSyncRateKeepsBelowTheLimit(t *testing.T) {
	const limit = 256 << 20
	const step = 10 * time.Millisecond
	for _, takes := range []time.Duration{time.Second, 20 * time.Second, 5 * time.Minute} {
		for _, seen := range []float64{0.01, 0.5, 1, 10} { // foreseen, of what it takes
			lag := 0.0
			for at := time.Duration(0); at < takes; at += step {
				left := time.Duration(float64(takes-at) * seen)
				rate := syncRate(int64(lag), limit, left)
				lag += min(rate, 400<<20) * step.Seconds() // a machine has an end
			}
			if lag > 0.9*limit {
				t.Errorf("%v, foreseen as %v of it: lag %.0f MB of %d", takes, seen, lag/(1<<20), limit>>20)
			}
		}
	}
	if rate := syncRate(limit/10, limit, time.Minute); !math.IsInf(rate, 1) {
		t.Errorf("writers are slowed to %v while a tenth of the limit is used", rate)
	}
	if rate := syncRate(1<<40, 0, time.Minute); !math.IsInf(rate, 1) {
		t.Errorf("writers are slowed to %v without a limit", rate)
	}
}

// After a full sync the replica gets below the soft limit in time, with drains of
// every speed, and the writers then go as fast as it takes.
func TestDrainRateGetsBelowTheSoftLimit(t *testing.T) {
	const hard, soft, softTime = 256 << 20, 64 << 20, time.Minute
	const step = 10 * time.Millisecond
	for _, drain := range []float64{5 << 20, 20 << 20, 200 << 20} {
		lag, at := 0.8*hard, time.Duration(0)
		for ; lag > soft && at < softTime; at += step {
			lag += (min(drainRate(int64(lag), hard, soft, softTime-at, drain), 400<<20) - drain) * step.Seconds()
		}
		if lag > soft {
			t.Errorf("%v bytes a second: still %.0f MB behind after %v", drain, lag/(1<<20), at)
		}
		for range 100000 {
			lag = max(lag+(min(drainRate(int64(lag), hard, soft, softTime, drain), 400<<20)-drain)*step.Seconds(), 0)
		}
		if lag > soft || (drain < 400<<20 && lag < soft/4) {
			t.Errorf("%v bytes a second: settles at %.0f MB behind, want below %d and with the link in use", drain, lag/(1<<20), soft>>20)
		}
	}
	if rate := drainRate(soft/4, hard, soft, softTime, 1000); !math.IsInf(rate, 1) {
		t.Errorf("writers are slowed to %v for a replica that is in sync", rate)
	}
	if rate := drainRate(1<<40, 0, 0, 0, 1000); !math.IsInf(rate, 1) {
		t.Errorf("writers are slowed to %v without limits", rate)
	}
}

// What is encoded and not sent settles within its bound.
func TestCollectRate(t *testing.T) {
	const out = 20 << 20 // a link of 20 MB a second
	const step = 10 * time.Millisecond
	held, stream, in := 0.0, 100e6, 300e6 // each stream byte brings three of the snapshot
	for range 10000 {
		rate := min(collectRate(int64(held), stream, in, out), 100e6)
		stream, in = rate, 3*rate
		held = max(held+(in-out)*step.Seconds(), 0)
		if held > maxCollected {
			t.Fatalf("%.0f MB wait", held/(1<<20))
		}
	}
}

// Whoever writes waits until the stream may be that long, not longer than the
// bound, and nobody once the limit is lifted.
func TestPacer(t *testing.T) {
	var p pacer
	now := time.Unix(1000, 0)
	p.set(1<<20, 5000, now)
	for _, tt := range []struct {
		off  int64
		want time.Duration
	}{
		{5000, 0},
		{5000 + paceBurst, 0},
		{5000 + paceBurst + 1<<19, 500 * time.Millisecond},
		{5000 + paceBurst + 1<<30, paceMost},
	} {
		if got := p.delay(tt.off, now); got != tt.want {
			t.Errorf("delay at %d = %v, want %v", tt.off, got, tt.want)
		}
	}
	off := int64(5000 + paceBurst + 1<<19)
	if got := p.delay(off, now.Add(500*time.Millisecond)); got != 0 {
		t.Errorf("half a second later: %v, want 0", got)
	}
	p.set(2<<20, 5000+1<<19, now.Add(100*time.Millisecond))
	if got := p.delay(off, now.Add(100*time.Millisecond)); got <= 0 || got > 400*time.Millisecond/2 {
		t.Errorf("at twice the rate: %v, want the rest in half the time", got)
	}
	p.set(0, off, now)
	if got := p.delay(off, now); got != 0 || p.on.Load() {
		t.Errorf("without a limit: %v, on %v", got, p.on.Load())
	}
}
