package fault

import (
	"flag"
	"regexp"
	"strings"
	"testing"
)

var crossingsFlag = flag.String("crossings", "", "run the crossings whose names match this regular expression, in place of the short form's sample")

// TestFaultCrossings lets each event meet each held phase. The short form runs one of the eight variants
// of each pair, and those of keptCrossings.
func TestFaultCrossings(t *testing.T) {
	const variants = 8
	runner, selects := newRunner(t), regexp.MustCompile(*crossingsFlag)
	var chosen []Crossing
	for i, c := range Crossings() {
		name := strings.Join(c, "/")
		sampled := i%variants == i/variants%variants || keptCrossings.MatchString(name)
		if selects.MatchString(name) && (sampled || *crossingsFlag != "" || !testing.Short()) {
			chosen = append(chosen, c)
		}
	}
	if len(chosen) == 0 {
		t.Fatalf("no crossing matches %q", *crossingsFlag)
	}
	inParallel(len(chosen), func(i int) {
		name, result := strings.Join(chosen[i], "/"), runner.Run(chosen[i].Schedule())
		if result.Check != "" {
			t.Errorf("%s: %s: %s", name, result.Check, result.Message)
		}
		if *logFlag {
			t.Logf("%s\n%s", name, result.Timeline)
		}
	})
	t.Logf("%d crossings", len(chosen))
}

// keptCrossings need a certain variant to show a loss.
var keptCrossings = regexp.MustCompile(`replica/receiving/(failover|hand-over|switch-over)/one-connection|standalone/primary/starting/restart-primary/one-connection`)
