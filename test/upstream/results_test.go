package main

import (
	"fmt"
	"slices"
	"testing"
)

func TestResultsAgainstTheList(t *testing.T) {
	const end = "\n   The End\n"
	for _, tt := range []struct{ name, file, output, list, want string }{
		{"all pass", "f", "[ok]: a (3 ms)" + end, "", "1 of 1 [] []"},
		{"a failure is unexpected", "f", "[ok]: a\n[err]: b in tests/f.tcl" + end, "# f: b", "1 of 2 [f: b] []"},
		{"a listed failure is accepted", "f", "[err]: b 17 in tests/f.tcl" + end, "f: b *", "0 of 1 [] []"},
		{"a listed test that passes is reported", "f", "[ok]: a (3 ms)" + end, "f: a\ng: a", "1 of 1 [] [f: a]"},
		{"no output is a failure", "f", "", "", "0 of 1 [f: (aborted)] []"},
		{"an exception is a failure", "f", "[ok]: a\n[exception]: no server" + end, "", "1 of 2 [f: (aborted)] []"},
		{"the older runner", "cluster/tests/f", "10:00:00> a: note\nOK\n10:00:01> b: FAILED: no\nWARNING 1 test(s) failed.", "", "1 of 2 [cluster/tests/f: b] []"},
	} {
		results := parse(tt.file, tt.output)
		passed, total := passRate(results)
		unexpected, fixed := compare(results, tt.list)
		if got := fmt.Sprint(passed, " of ", total, unexpected, fixed); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestUnreachedTestsCountAgainstTheReference(t *testing.T) {
	a, b := result{"f", "a", true}, result{"f", "b", true}
	if passed, total := passRateBeside([]result{a}, []result{a, a, b, {"f", "c", false}}); passed != 1 || total != 3 {
		t.Errorf("%d of %d, want 1 of 3", passed, total)
	}
}

func TestSplitByFailure(t *testing.T) {
	whole, failed := splitByFailure([]result{{"a", "1", true}, {"a", "2", false}, {"a", aborted, false}, {"b", "1", true}})
	if !slices.Equal(whole, []result{{"b", "1", true}}) || !slices.Equal(failed, []string{"a"}) {
		t.Errorf("whole files: %v; files with failures: %v", whole, failed)
	}
}
