package observe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/waits"
)

// This file shows the engine's ledger of waits in INFO, /metrics, LATENCY DOCTOR and the events.

// collectWaits adds section Waitstats.
func (ob *Observer) collectWaits(s *stats.Set) {
	if !s.Begin(stats.WaitStats) {
		return
	}

	ledger := ob.o.Engine.Waits
	for c := range waits.Causes {
		addWaits(s, c.String(), ledger.Totals(c))
	}
	addWaits(s, "all", ledger.All())

	stalled, throttled := ledger.WithoutCPU()
	s.Counter("cpu_throttled_usec", stats.Micros(throttled.Microseconds()), throttledHelp)
	s.Counter("cpu_stalled_usec", stats.Micros(stalled.Microseconds()), stalledHelp)
	for _, d := range ledger.Delays() {
		d.AddTo(s, waits.DelayFamily)
	}
	for _, d := range ledger.ReplicationDelays() {
		d.AddTo(s, waits.ReplicationDelayFamily)
	}
}

const (
	throttledHelp = "Time for which a CPU quota has stopped the node."
	stalledHelp   = "Time for which the node has stood still, in stalls of 50 ms or more."
)

func addWaits(s *stats.Set, cause string, t waits.Totals) {
	s.Row("waitstat_", cause, stats.Col("calls", stats.Int(t.Calls)), stats.Col("usec", stats.Micros(t.Micros)),
		stats.Col("usec_per_call", stats.Float(ratio(t.Micros, t.Calls), 2)), stats.Col("waiting", stats.Int(t.Waiting)))

	if buckets := bucketColumns(t.Hist[:]); buckets != nil {
		s.Row("waithist_", cause, buckets...)
	}
}

// bucketColumns returns a column for each bucket that has calls. Bucket i holds those under 2^i microseconds.
func bucketColumns(hist []int64) (columns []stats.Column) {
	for i, n := range hist {
		if n > 0 {
			columns = append(columns, stats.Col(strconv.FormatInt(1<<i, 10), stats.Int(n)))
		}
	}
	return columns
}

// waitMetrics returns the same for /metrics.
func (ob *Observer) waitMetrics() []sampled {
	byCause := sampled{metric: metric{"skein_wait_seconds", "histogram", "How long commands have waited, by cause."}}
	total := sampled{metric: metric{"skein_total_wait_seconds", "histogram", "How long commands have waited for all causes together."}}
	waiting := sampled{metric: metric{"skein_waiting_clients", gauge, "Clients that wait now, by cause."}}
	delayed := sampled{metric: metric{"skein_delayed", gauge, "1 while clients wait noticeably for a cause."}}

	ledger := ob.o.Engine.Waits
	delays := ledger.Delays()
	for c := range waits.CPU + 1 {
		cause, noticed := "cause="+label(c.String()), 0
		if slices.ContainsFunc(delays, func(d waits.Delay) bool { return d.Cause == c }) {
			noticed = 1
		}
		delayed.samples = append(delayed.samples, fmt.Sprintf("{%s} %d", cause, noticed))
		if c < waits.Causes {
			t := ledger.Totals(c)
			byCause.samples = append(byCause.samples, waitSamples(cause, t)...)
			waiting.samples = append(waiting.samples, fmt.Sprintf("{%s} %d", cause, t.Waiting))
		}
	}
	total.samples = waitSamples("", ledger.All())

	stalled, throttled := ledger.WithoutCPU()
	return []sampled{byCause, total, waiting, delayed,
		{metric{"skein_cpu_throttled_seconds_total", counter, throttledHelp}, []string{" " + seconds(throttled.Microseconds())}},
		{metric{"skein_cpu_stalled_seconds_total", counter, stalledHelp}, []string{" " + seconds(stalled.Microseconds())}}}
}

// waitSamples returns a histogram with every second bucket from 64 microseconds to 4 seconds. labels may be empty.
func waitSamples(labels string, t waits.Totals) (samples []string) {
	alone, first := "", ""
	if labels != "" {
		alone, first = "{"+labels+"}", labels+","
	}

	sum := int64(0)
	for i, n := range t.Hist[:23] {
		sum += n
		if i >= 6 && i%2 == 0 {
			samples = append(samples, fmt.Sprintf("_bucket{%sle=%q} %d", first, seconds(1<<i), sum))
		}
	}
	return append(samples, fmt.Sprintf(`_bucket{%sle="+Inf"} %d`, first, t.Calls), "_sum"+alone+" "+seconds(t.Micros), fmt.Sprint("_count", alone, " ", t.Calls))
}

func seconds(micros int64) string { return strconv.FormatFloat(float64(micros)/1e6, 'f', -1, 64) }

// explainDelays writes the first part of LATENCY DOCTOR.
func (ob *Observer) explainDelays(b *strings.Builder) {
	delays := ob.o.Engine.Waits.Delays()
	for _, d := range delays {
		fmt.Fprintln(b, d.Explain("This node"))
	}
	if len(delays) > 0 {
		b.WriteByte('\n')
	}
}

// delayEvents is the state of NoteDelays. Only the goroutine that calls it uses it.
type delayEvents struct {
	told [waits.CPU + 1]time.Time // when each cause last made an event
	load loadReading              // of the last second, if commands had long waits then
}

// delayEvery is how often the same cause makes an event.
const delayEvery = time.Minute

// NoteDelays is called once a second. It writes delays to the journal, where they can be seen after they have ended.
func (ob *Observer) NoteDelays(j *journal.Journal, now time.Time) {
	ob.measureLoad(now)
	for _, d := range ob.o.Engine.Waits.Delays() {
		if told := &ob.delays.told[d.Cause]; now.Sub(*told) >= delayEvery {
			*told = now
			j.Add(journal.Event{At: now, Kind: "delay", Text: d.Explain("This node").Text, Other: d.Holder.Client})
		}
	}
}

// measureLoad tells the ledger how busy the node is. That looks at every client, so it happens only while commands wait for long.
func (ob *Observer) measureLoad(now time.Time) {
	ledger, old := ob.o.Engine.Waits, &ob.delays.load
	if !ledger.WantsLoad() || ob.o.Simulated {
		*old = loadReading{}
		ledger.SetLoad(waits.Load{})
		return
	}

	reading := ob.readLoad(now)
	ledger.SetLoad(reading.since(*old))
	*old = reading
}
