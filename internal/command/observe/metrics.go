package observe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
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
	// The percentiles are exported as a summary, straight from the histograms.
	sections := slices.DeleteFunc(selectSections([]string{"everything"}), func(s stats.Section) bool { return s == stats.LatencyStats })
	set := ob.collect(append(sections, stats.ClusterInfo), false)

	b := metric{"up", gauge, "1: the node answers."}.appendTo(nil, " 1")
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
	for _, m := range ob.others() {
		b = m.appendTo(b, m.samples...)
	}
	for _, m := range rowMetrics {
		b = m.appendTo(b, rowSamples(set, m.family, m.column)...)
	}
	return b
}

// rowSamples returns one column of each row of a family.
func rowSamples(set *stats.Set, family, column string) (samples []string) {
	for i := range set.Fields {
		f := &set.Fields[i]
		if f.Family != family {
			continue
		}
		v := f.Column(column)
		value := number(v)
		if v.Unit == stats.UnitMillis || v.Unit == stats.UnitMicros {
			value = strconv.FormatFloat(v.Seconds(), 'f', -1, 64)
		}
		samples = append(samples, "{"+rowLabels(f)+"} "+value)
	}
	return samples
}

func number(v stats.Value) string { return string(v.AppendNumber(nil)) }

// label quotes the value of a label.
func label(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(s) + `"`
}
