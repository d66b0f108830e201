package rig

import (
	"math"
	"slices"
	"testing"
)

func TestShares(t *testing.T) {
	got := Shares("GET", 7, parseSamples(`
		7 10.5: 4a10 example.org/skein/engine.(*Session).parse
		7 10.6: 4a20 example.org/skein/engine.(*Session).parse
		7 10.7: ffffffff81 tcp_sendmsg
		0 10.8: ffffffff82 do_idle
		Warning: 1 lost event`))
	want := []string{"GET", "50 %", "25 %", "0 %", "25 %", "`engine.Session.parse` 50 %", "`tcp_sendmsg` 25 %"}
	if !slices.Equal(got, want) {
		t.Errorf("Shares = %q, want %q", got, want)
	}
}

func TestMedianRoundIgnoresAChangeOfSpeed(t *testing.T) {
	// The machine becomes twice as fast in the middle of the second round.
	if got := MedianRound([][]float64{{14, 20, 22}, {14, 10, 11}, {6, 10, 11}}); !slices.Equal(got, []float64{14, 20, 22}) {
		t.Errorf("with peers: %v", got)
	}
	if got := MedianRound([][]float64{{3}, {1}, {2}}); got[0] != 2 {
		t.Errorf("alone: %v", got)
	}
}

func TestMedianAndRatio(t *testing.T) {
	if odd, even := Median([]float64{9, 1, 2}), Median([]float64{9, 1, 2, 4}); odd != 2 || even != 3 {
		t.Errorf("medians %v and %v, want 2 and 3", odd, even)
	}
	never := math.Inf(1)
	for _, tt := range []struct {
		results      []float64
		moreIsBetter bool
		want         string
	}{
		{[]float64{1, 4, 2}, false, "0.50"},
		{[]float64{3, 4, 2}, false, "**1.50**"},
		{[]float64{3, 4, 2}, true, "**0.75**"},
		{[]float64{8, 4, 2}, true, "2.00"},
		{[]float64{0.999, 1}, false, "**1.00**"},
		{[]float64{9, never}, false, "n/a"},
		{[]float64{never, 9}, false, "**n/a**"},
		{[]float64{never, never}, false, "**n/a**"},
		{[]float64{1}, false, ""},
	} {
		if got := ratio(tt.results, tt.moreIsBetter); got != tt.want {
			t.Errorf("ratio(%v, %v) = %q, want %q", tt.results, tt.moreIsBetter, got, tt.want)
		}
	}
}
