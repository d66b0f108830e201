package observe

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/config"
)

// sampled is a metric with its samples.
type sampled struct {
	metric
	samples []string
}

// others returns the metrics for which INFO has no field.
func (ob *Observer) others() (all []sampled) {
	add := func(name, help string, value any) {
		all = append(all, sampled{metric: metric{name, gauge, help}, samples: []string{fmt.Sprint(" ", value)}})
	}
	c := ob.o.Config
	add("start_time_seconds", "When the node was started.", ob.start.Unix())
	add("latest_fork_seconds", "Always 0. Skein does not fork.", 0)
	add("exporter_last_scrape_error", "Always 0. The node exports its own metrics.", 0)
	last := ob.Slow.last(1)
	id, took := int64(0), 0.0
	if len(last) > 0 {
		id, took = last[0].id, (time.Duration(last[0].micros) * time.Microsecond).Seconds()
	}
	add("slowlog_length", "Entries of the slow log.", ob.Slow.Len())
	add("slowlog_last_id", "ID of the last slow log entry.", id)
	add("last_slow_execution_duration_seconds", "Duration of the last slow command.", took)
	add("commandlog_slow_length", "Entries of the slow log.", ob.Slow.Len())
	add("commandlog_execution_slower_than", "The directive slowlog-log-slower-than, in microseconds.", c.SlowlogLogSlowerThan.Get())
	add("commandlog_slow_execution_max_len", "Setting.", c.SlowlogMaxLen.Get())
	add("commandlog_large_request_length", "Entries in the log of large requests.", ob.Requests.Len())
	add("commandlog_large_request_max_len", "Setting.", c.CommandlogLargeRequestMaxLen.Get())
	add("commandlog_request_larger_than", "The directive commandlog-request-larger-than, in bytes.", c.CommandlogRequestLargerThan.Get())
	add("commandlog_large_reply_length", "Entries in the log of large replies.", ob.Replies.Len())
	add("commandlog_large_reply_max_len", "Setting.", c.CommandlogLargeReplyMaxLen.Get())
	add("commandlog_reply_larger_than", "The directive commandlog-reply-larger-than, in bytes.", c.CommandlogReplyLargerThan.Get())
	add("config_io_threads", "The directive io-threads, which has no effect.", c.IOThreads.Get())

	limits := sampled{metric: metric{"config_client_output_buffer_limit_bytes", gauge, "The sizes in the directive client-output-buffer-limit."}}
	overcome := sampled{metric: metric{"config_client_output_buffer_limit_overcome_seconds", gauge, "Seconds for which the soft output buffer limit may be exceeded."}}
	for _, of := range []struct {
		class int
		name  string
	}{{config.ClassNormal, "normal"}, {config.ClassReplica, "slave"}, {config.ClassPubsub, "pubsub"}} {
		l, name := c.ClientOutputBufferLimit.Get()[of.class], of.name
		limits.samples = append(limits.samples, fmt.Sprintf(`{class="%s",limit="hard"} %d`, name, l.Hard), fmt.Sprintf(`{class="%s",limit="soft"} %d`, name, l.Soft))
		overcome.samples = append(overcome.samples, fmt.Sprintf(`{class="%s",limit="soft"} %d`, name, l.SoftSeconds))
	}
	events := sampled{metric: metric{"skein_events_total", counter, "Events that CLUSTER EVENTS has recorded, by kind."}}
	if ob.o.Events != nil {
		counts := ob.o.Events.Counts()
		for _, kind := range slices.Sorted(maps.Keys(counts)) {
			events.samples = append(events.samples, fmt.Sprintf("{kind=%s} %d", label(kind), counts[kind]))
		}
	}
	return append(all, limits, overcome, events, ob.latencies(), ob.percentiles())
}

// percentiles returns the metrics of section Latencystats.
func (ob *Observer) percentiles() sampled {
	m := sampled{metric: metric{"latency_percentiles_usec", "summary", "Latency percentiles of a command, in microseconds."}}
	of := ob.o.Config.LatencyTrackingInfoPercentiles.Get()
	if !ob.o.Config.LatencyTracking.Get() {
		return m
	}
	for _, s := range ob.o.Engine.Table.All() {
		times := ob.o.Engine.Stats.Command(s)
		h := histogramOf(times)
		if h.calls == 0 {
			continue
		}
		cmd := "cmd=" + label(s.Full)
		for _, p := range of {
			m.samples = append(m.samples, fmt.Sprintf("{%s,quantile=%q} %.3f", cmd, strconv.FormatFloat(p, 'f', -1, 64), float64(h.percentile(p))/1000))
		}
		m.samples = append(m.samples, fmt.Sprintf("_sum{%s} %d", cmd, times.Nanos/1000), fmt.Sprintf("_count{%s} %d", cmd, h.calls))
	}
	return m
}

// latencies returns the histograms of LATENCY HISTOGRAM.
func (ob *Observer) latencies() sampled {
	m := sampled{metric: metric{"commands_latencies_usec", "histogram", "How long calls of a command took, in microseconds."}}
	for _, s := range ob.o.Engine.Table.All() {
		times := ob.o.Engine.Stats.Command(s)
		h := histogramOf(times)
		if h.calls == 0 {
			continue
		}
		cmd := "cmd=" + label(s.Full)
		sum := int64(0)
		for i, n := range h.counts {
			if n > 0 {
				sum += n
				m.samples = append(m.samples, fmt.Sprintf("_bucket{%s,le=%q} %d", cmd, strconv.FormatInt(bucketMicros(i), 10), sum))
			}
		}
		m.samples = append(m.samples, fmt.Sprintf("_bucket{%s,le=\"+Inf\"} %d", cmd, sum), fmt.Sprintf("_sum{%s} %d", cmd, times.Nanos/1000), fmt.Sprintf("_count{%s} %d", cmd, sum))
	}
	return m
}
