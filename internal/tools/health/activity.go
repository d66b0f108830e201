package health

import (
	"math"
	"math/bits"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// counters are a node's totals since its start.
type counters struct {
	runID                          string
	at                             time.Time
	calls, hits, misses, evictions int64
	latency                        histogram
	spent                          timeSpent
}

// activity is what one or more nodes did in an interval, per second.
type activity struct {
	known                          bool
	calls, hits, misses, evictions float64
	latency                        histogram
	spent                          timeSpent
}

// askActivity reads the counters for a point of the history. fields are those that askMetrics has got.
func (s *source) askActivity(fields map[string]string, calls int64, spent timeSpent) error {
	now := counters{runID: strings.Clone(s.runID), at: time.Now(), calls: calls, spent: spent,
		hits: number(s.info["keyspace_hits"]), misses: number(s.info["keyspace_misses"]), evictions: number(s.info["evicted_keys"])}
	now.latency = s.counters.latency
	if HasAppStats(fields) {
		now.latency = histogram{}
		for _, row := range commandRows(fields, "apphist_") {
			now.latency.addRow(row)
		}
	} else if !s.noHistogram {
		switch v, err := s.do("LATENCY", "HISTOGRAM"); {
		case err == nil:
			now.latency = histogramOf(v)
		case client.Refused(err):
			s.noHistogram = client.HasCode(err, "ERR", "NOPERM") // asking again would only raise its error counters
		default:
			return err
		}
	}
	s.activity, s.counters = now.since(s.counters), now
	return nil
}

// since returns the activity between two readings. It is unknown after a restart or CONFIG RESETSTAT.
func (c counters) since(old counters) activity {
	if old.at.IsZero() || c.runID != old.runID || c.calls < old.calls || c.hits < old.hits || c.misses < old.misses || c.evictions < old.evictions {
		return activity{}
	}
	seconds := c.at.Sub(old.at).Seconds()
	a := activity{known: true, calls: float64(c.calls-old.calls) / seconds, hits: float64(c.hits-old.hits) / seconds,
		misses: float64(c.misses-old.misses) / seconds, evictions: float64(c.evictions-old.evictions) / seconds, spent: c.spent.perSecond(old.spent, seconds)}
	for i := range a.latency {
		a.latency[i] = max(c.latency[i]-old.latency[i], 0) / seconds
	}
	return a
}

func (a *activity) add(b activity) {
	a.known = a.known || b.known
	a.calls += b.calls
	a.hits += b.hits
	a.misses += b.misses
	a.evictions += b.evictions
	a.spent.add(b.spent)
	for i, n := range b.latency {
		a.latency[i] += n
	}
}

// histogram counts commands by how long they ran or waited. Bucket i ends at about 2^i microseconds.
type histogram [32]float64

// histogramOf adds up the commands of applications in a reply to LATENCY HISTOGRAM.
func histogramOf(v resp.Reply) (h histogram) {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if housekeeping(v.Elems[i].Text()) {
			continue
		}
		buckets, below := v.Elems[i+1].Field("histogram_usec").Elems, int64(0)
		for j := 0; j+1 < len(buckets); j += 2 {
			micros, cumulative := max(buckets[j].Int, 1), buckets[j+1].Int
			h[min(bits.Len64(uint64(micros)), len(h))-1] += float64(cumulative - below)
			below = cumulative
		}
	}
	return h
}

// addRow adds a row of INFO whose columns are named after the ends of their buckets.
func (h *histogram) addRow(row map[string]string) {
	for end, calls := range row {
		if micros := number(end); micros > 0 {
			h[min(bits.Len64(uint64(micros)), len(h))-1] += float64(number(calls))
		}
	}
}

func (h *histogram) count() (n float64) {
	for _, inBucket := range h {
		n += inBucket
	}
	return n
}

// quantile returns microseconds, interpolated within a bucket, or NaN if there were no commands.
func (h *histogram) quantile(q float64) float64 {
	rank := q * h.count()
	for i, n := range h {
		if n > 0 && rank <= n {
			high := int64(1) << i
			return float64(high/2) + float64(high-high/2)*rank/n
		}
		rank -= n
	}
	return math.NaN()
}
