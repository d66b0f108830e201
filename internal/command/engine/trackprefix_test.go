package engine_test

import (
	"fmt"
	"strings"
	"testing"
)

// Prefixes of a broadcasting client add up, however many they are, and every one that
// begins with another, or the other way round, is refused with the first such pair.
func TestManyTrackingPrefixes(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	c.do("HELLO 3")
	var all strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&all, " PREFIX b%04d:", i*3)
	}
	c.is("CLIENT TRACKING ON BCAST"+all.String(), "+OK")
	for _, i := range []int{1, 4000, 8998, 9998} {
		c.is(fmt.Sprintf("CLIENT TRACKING ON BCAST PREFIX b%04d: PREFIX a%d", i, i), "+OK")
	}
	for _, tt := range [][3]string{
		{"PREFIX z PREFIX b0003:x", "b0003:x", "existing prefix 'b0003:'"},
		{"PREFIX b000", "b000", "existing prefix 'b0000:'"},
		{"PREFIX y PREFIX zz PREFIX z", "zz", "provided prefix 'z'"},
		{"PREFIX y PREFIX y", "y", "provided prefix 'y'"},
	} {
		got := c.do("CLIENT TRACKING ON BCAST " + tt[0])
		if !strings.HasPrefix(got, "-ERR Prefix '"+tt[1]+"' overlaps with an") || !strings.Contains(got, tt[2]) {
			t.Errorf("%s: %s", tt[0], got)
		}
	}
	if _, _, _, n := l.Tracking.Counts(); n != 3008 {
		t.Errorf("%d prefixes, want 3008", n)
	}
	c.is("CLIENT TRACKING OFF", "+OK")
	if _, _, _, n := l.Tracking.Counts(); n != 0 {
		t.Errorf("%d prefixes are left", n)
	}
}
