package observe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
)

// metric is the name, without the prefix "redis_", the type and the help text of a metric.
type metric struct{ name, kind, help string }

const (
	gauge   = "gauge"
	counter = "counter"
)

// appendTo appends a metric and its samples, or nothing if there are none. A sample is what
// follows the metric's name: its labels, a space and its value.
func (m metric) appendTo(b []byte, samples ...string) []byte {
	if len(samples) > 0 {
		b = fmt.Appendf(b, "# HELP redis_%s %s\n# TYPE redis_%s %s\n", m.name, m.help, m.name, m.kind)
	}
	for _, sample := range samples {
		b = fmt.Appendf(b, "redis_%s%s\n", m.name, sample)
	}
	return b
}

// Metrics returns the statistics of INFO and CLUSTER INFO in Prometheus's text format.
func (ob *Observer) Metrics() []byte {
	// The percentiles and the waits are exported straight from the histograms.
	sections := slices.DeleteFunc(selectSections([]string{"everything"}), func(s stats.Section) bool { return s == stats.LatencyStats || s == stats.WaitStats })
	set := ob.collect(append(sections, stats.ClusterInfo), 0, false)
	addRefusalCounters(set)

	b := metric{"up", gauge, "Always 1, because the node has answered the scrape."}.appendTo(nil, " 1")
	var labels []string
	for _, name := range instanceLabels {
		labels = append(labels, name+"="+label(set.Value(name).String()))
	}
	b = metric{"instance_info", gauge, "Version, role and other facts about the node, as labels."}.appendTo(b, "{"+strings.Join(labels, ",")+"} 1")
	for _, m := range metricNames {
		f := set.Find(m.field)
		if f == nil {
			continue
		}
		kind := gauge
		if f.Kind == stats.Counter {
			kind = counter
		}
		b = metric{m.name, kind, f.Help}.appendTo(b, " "+number(f.Value))
	}
	for _, m := range slices.Concat(ob.others(), ob.availability(), ob.waitMetrics()) {
		b = m.appendTo(b, m.samples...)
	}
	for _, m := range rowMetrics {
		b = m.appendTo(b, rowSamples(set, m.family, m.column)...)
	}
	return b
}

// rowSamples returns one column of each row of a family.
func rowSamples(set *stats.Set, family, column string) (samples []string) {
	var otherErrors int64
	for i := range set.Fields {
		f := &set.Fields[i]
		if f.Family != family {
			continue
		}
		v := f.Column(column)
		if family == errorFamily && !command.OwnErrorCode(f.Key) { // a script can begin its error with any data
			n, _ := strconv.ParseInt(number(v), 10, 64)
			otherErrors += n
			continue
		}
		value := number(v)
		if v.Unit == stats.UnitMillis || v.Unit == stats.UnitMicros {
			value = strconv.FormatFloat(v.Seconds(), 'f', -1, 64)
		}
		samples = append(samples, "{"+rowLabels(f)+"} "+value)
	}
	if otherErrors > 0 {
		samples = append(samples, fmt.Sprintf(`{err="OTHER"} %d`, otherErrors))
	}
	return samples
}

const errorFamily = "errorstat_"

func number(v stats.Value) string { return string(v.AppendNumber(nil)) }

// label quotes the value of a label. Prometheus drops a whole scrape if one is not valid UTF-8.
func label(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(strings.ToValidUTF8(s, "\uFFFD")) + `"`
}
