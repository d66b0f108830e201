package alerts

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

const delayedByLocks = `redis_skein_delayed{cause="lock"}`

// waitBehindAScript records a node at which a client waits for a lock, and then ends that node.
func waitBehindAScript(r *recording, n *proc.Node, length time.Duration) scrapes {
	r.delaysLast = true
	n.Must("CONFIG", "SET", "busy-reply-threshold", 600_000)
	for range 2 { // one waits for the other
		r.send(n, `EVAL "while true do end" 1 key`)
	}
	defer n.Kill() // the script would keep a core busy
	return r.record(length, shows(delayedByLocks, "1", n))
}

func TestOnlyLastingWaitsRaiseAWarning(t *testing.T) {
	r := newRecording(t)
	n := r.start()
	calm := r.record(interval, shows(delayedByLocks, "0", n))
	slow := waitBehindAScript(r, n, interval)

	replay := func(times int, slowFor, calmFor time.Duration, want ...string) {
		t.Helper()
		r.phases = nil
		for range times {
			r.add(slowFor, slow)
			r.add(calmFor, calm)
		}
		r.evaluate(firing(`severity="warning",cause="lock"`, want...), pages())
	}
	replay(1, lasting+3*time.Minute, time.Minute, "ClientsWait")
	replay(8, 3*interval, interval, "ClientsWait")
	replay(1, time.Minute, longest)
	replay(8, interval, 3*time.Minute)
}

// In each half minute, 100 SETs run for 10 µs, and half of them wait 100 ms. The replica applies them, and a monitor sends INFO.
func TestGrafanaShowsTheLatencyOfClients(t *testing.T) {
	r := newRecording(t)
	primary, replica := r.pair()
	first := r.record(interval)
	r.phases = nil
	for i := range 6 {
		next := scrapes{}
		for target, scraped := range first {
			next[target] = maps.Clone(scraped)
		}
		grow := func(s samples, series string, step float64) {
			text, _ := json.Marshal(step * float64(i))
			s[series] = string(text)
		}
		for _, s := range []samples{next[labelsOf(primary)], next[labelsOf(replica)]} {
			grow(s, `redis_commands_total{cmd="set"}`, 100)
			grow(s, `redis_commands_duration_seconds_total{cmd="set"}`, 0.001)
			grow(s, `redis_commands_total{cmd="cluster|info"}`, 500)
		}
		s := next[labelsOf(primary)]
		for series, step := range map[string]float64{`redis_skein_wait_seconds_sum{cause="replica"}`: 5, "redis_skein_total_wait_seconds_count": 50} {
			r.edit(s, series, "0") // it must exist
			grow(s, series, step)
		}
		for _, le := range []string{"0.262144", "1.048576", "4.194304", "+Inf"} {
			r.edit(s, `redis_skein_total_wait_seconds_bucket{le="`+le+`"}`, "0")
			grow(s, `redis_skein_total_wait_seconds_bucket{le="`+le+`"}`, 50)
		}
		r.add(interval, next)
	}

	micros := func(title string, target int) string {
		return "round(1e6 * (" + r.grafanaQuery("../../deploy/grafana.json", title, target) + ")) > 0"
	}
	r.evaluate(check{micros("Mean latency by cause", 0), map[string]float64{"{}": 10}},
		check{micros("Mean latency by cause", 1), map[string]float64{`{cause="replica"}`: 50_000}},
		check{micros("p99 wait", 0), map[string]float64{"{}": 258_212}})
}

// grafanaQuery returns a query of a panel, for all instances.
func (r *recording) grafanaQuery(path, title string, target int) string {
	type panel struct {
		Title   string
		Targets []struct{ Expr string }
	}
	var board struct{ Panels []panel }
	text, err := os.ReadFile(path)
	r.must(err)
	r.must(json.Unmarshal(text, &board))
	found := board.Panels[slices.IndexFunc(board.Panels, func(p panel) bool { return p.Title == title })]
	return strings.ReplaceAll(found.Targets[target].Expr, "$instance", ".*")
}
