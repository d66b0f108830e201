package rig

import (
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

func TestReplaceMarked(t *testing.T) {
	got, err := replaceMarked("a\n<!-- x -->\nold\n<!-- end of x -->\nb\n", "x", "new\n")
	if want := "a\n<!-- x -->\n\nnew\n\n<!-- end of x -->\nb\n"; got != want || err != nil {
		t.Errorf("replaceMarked = %q, %v, want %q", got, err, want)
	}
	if _, err := replaceMarked("a\n", "x", "new\n"); err == nil {
		t.Error("replaceMarked accepts a page without the marks")
	}
}

func TestMedianAndRatio(t *testing.T) {
	if odd, even := Median([]float64{9, 1, 2}), Median([]float64{9, 1, 2, 4}); odd != 2 || even != 3 {
		t.Errorf("medians %v and %v, want 2 and 3", odd, even)
	}
	if met, missed := Ratio(0.604, 0.6), Ratio(0.606, 0.6); met != "0.60" || missed != "**0.61**" {
		t.Errorf("ratios %s and %s, want 0.60 and **0.61**", met, missed)
	}
}
