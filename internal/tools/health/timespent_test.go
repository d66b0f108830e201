package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/waits"
)

func TestEachCauseOfWaitsHasASeries(t *testing.T) {
	want := []string{"run"}
	for c := range waits.Causes {
		want = append(want, "wait-"+c.String())
	}
	if got := seriesNames[slices.Index(seriesNames[:], "run"):]; !slices.Equal(got, want) {
		t.Errorf("the series are %q, want %q", got, want)
	}
}

// Of 1,000 commands that run for 3 µs, 100 wait 180 ms for a replica. Earlier waits for a lock do not count.
func TestLatencyIncludesTheWaitsOfItsInterval(t *testing.T) {
	before := map[string]string{"waitstat_lock": "calls=900,usec=900000000", "waithist_all": "1048576=900"}
	after := map[string]string{"waitstat_lock": before["waitstat_lock"], "waitstat_replica": "calls=100,usec=18000000", "waithist_all": "262144=100,1048576=900"}
	old := counters{at: time.Unix(100, 0), calls: 900, spent: timeSpentOf(before, 5000)}
	now := counters{at: time.Unix(110, 0), calls: 1900, latency: histogram{2: 1000}, spent: timeSpentOf(after, 8000)}

	var two activity
	two.add(now.since(old))
	two.add(now.since(old))
	got := fmt.Sprintf("p50 %.0f, p99 %.0f, means %.0f", two.quantile(0.5), two.quantile(0.99), two.appendMeans(nil))
	if want := "p50 3, p99 249037, means [3 0 0 18000 0 0 0 0 0]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	idle := activity{known: true, spent: two.spent} // only monitoring commands have waited
	if got := fmt.Sprint(idle.quantile(0.99), idle.appendMeans(nil)[:4]); got != "NaN [NaN NaN NaN NaN]" {
		t.Errorf("without commands, the latency is %s", got)
	}
}

func TestForwardedCommandsAreNotInANodesMeanLatency(t *testing.T) {
	spent := timeSpentOf(map[string]string{"waitstat_aof": "calls=1,usec=20", "waitstat_node": "calls=9,usec=9000"}, 3)
	if got := spent.atThisNode(); got != 23 {
		t.Errorf("the node's commands took %v µs, want 23", got)
	}
}
