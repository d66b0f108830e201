package health

import (
	"strings"
	"testing"
)

func TestStatusSaysWhenItLeavesEventsOut(t *testing.T) {
	events := []Event{{Kind: "cluster", Summary: "one"}, {Kind: "cluster", Summary: "two"}, {Kind: "cluster", Summary: "three"}}
	for last, want := range map[int]string{2: "\nRecent events (the last 2; --events shows more)\n", 3: "\nRecent events\n"} {
		if got := new(Picture).Text(events, last, false); !strings.Contains(got, want) {
			t.Errorf("with %d events, want %q in:\n%s", last, want, got)
		}
	}
}
