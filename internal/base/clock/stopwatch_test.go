package clock

import (
	"testing"
	"time"
)

// A gauge that has seen three readings a tenth of a second apart knows the rate only if the counter ran evenly.
func TestGauge(t *testing.T) {
	for _, tt := range []struct {
		name  string
		ticks [3]uint64
		known bool
	}{
		{"3 GHz", [...]uint64{5, 300e6, 600e6}, true},
		{"24 MHz", [...]uint64{5, 2.4e6, 4.8e6}, true},
		{"a counter that changes its pace", [...]uint64{5, 300e6, 500e6}, false},
		{"one that jumps back", [...]uint64{5, 300e6, 100}, false},
		{"none", [...]uint64{0, 0, 0}, false},
	} {
		var g Gauge
		for i, ticks := range tt.ticks {
			g.compare(int64(i+1)*100e6, ticks)
		}
		w := Stopwatch{nanos: 1000, ticks: 77, rate: g.Rate()}
		tenMicros := tt.ticks[1] / 10_000
		if got, ok := w.at(77 + tenMicros); ok != tt.known || ok && (got > 11_000 || got < 10_800) {
			t.Errorf("%s: 10 us after 1000 ns it is %d, %v", tt.name, got, ok)
		}
		for _, ticks := range []uint64{76, 77 + 3*tenMicros, 77 + 1<<44} {
			if got, ok := w.at(ticks); ok {
				t.Errorf("%s: from tick 77 to %d the stopwatch goes on to %d", tt.name, ticks, got)
			}
		}
	}
}

// With the real counter a stopwatch is never ahead of the clock.
func TestStopwatchIsBehindTheClock(t *testing.T) {
	now := func() int64 { return int64(time.Since(begin)) }
	var g Gauge
	for tick := time.Tick(20 * time.Millisecond); g.Rate() == 0; <-tick {
		if g.Compare(now()); g.nanos > 20e9 || g.ticks == 0 {
			t.Skip("this processor has no even counter")
		}
	}
	var w Stopwatch
	told := 0
	for range 100_000 {
		got, ok := w.Read()
		if !ok {
			w.Start(now(), g.Rate())
		} else if told++; got > now()+1000 { // some clocks count microseconds
			t.Fatalf("the stopwatch says %d, the clock %d", got, now())
		}
	}
	if told == 0 {
		t.Error("the stopwatch never told the time")
	}
}
