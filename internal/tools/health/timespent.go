package health

import (
	"math"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/command/waits"
)

// timeSpent says where the time of commands has gone, in microseconds. Only Skein reports waits.
type timeSpent struct {
	run    float64
	waited [waits.Causes]float64
	waits  histogram // of the commands that have waited, by the sum of their waits
}

// timeSpentOf reads the fields of INFO waitstats.
func timeSpentOf(info map[string]string, runMicros int64) timeSpent {
	t := timeSpent{run: float64(runMicros)}
	for c := range waits.Causes {
		t.waited[c] = float64(number(client.Pairs(info["waitstat_"+c.String()])["usec"]))
	}
	t.waits.addRow(client.Pairs(info["waithist_all"]))
	return t
}

// atThisNode returns the time of the commands that the node has run. One that it has forwarded counts at its owner.
func (t *timeSpent) atThisNode() float64 {
	sum := t.run
	for c := range waits.Causes {
		if c != waits.Node {
			sum += t.waited[c]
		}
	}
	return sum
}

// perSecond returns the growth since an earlier reading.
func (t timeSpent) perSecond(old timeSpent, seconds float64) timeSpent {
	t.combine(old, func(now, was float64) float64 { return max(now-was, 0) / seconds })
	return t
}

func (t *timeSpent) add(u timeSpent) {
	t.combine(u, func(a, b float64) float64 { return a + b })
}

func (t *timeSpent) combine(u timeSpent, f func(ours, theirs float64) float64) {
	t.run = f(t.run, u.run)
	for i := range t.waited {
		t.waited[i] = f(t.waited[i], u.waited[i])
	}
	for i := range t.waits {
		t.waits[i] = f(t.waits[i], u.waits[i])
	}
}

// quantile estimates the latency that clients experience. No histogram has the sum of a command's run time and its waits,
// so it returns the larger of the two quantiles, which is a lower bound.
func (a *activity) quantile(q float64) float64 {
	run, waited := a.latency.quantile(q), a.spent.waits
	if waited.count() == 0 {
		return run
	}
	waited[0] += max(a.calls-waited.count(), 0)
	return max(run, waited.quantile(q))
}

// appendMeans appends the mean run time of a command, and its mean wait for each cause.
func (a *activity) appendMeans(values []float32) []float32 {
	calls := a.calls
	if calls == 0 {
		calls = math.NaN()
	}
	values = append(values, float32(a.spent.run/calls))
	for _, micros := range a.spent.waited {
		values = append(values, float32(micros/calls))
	}
	return values
}
