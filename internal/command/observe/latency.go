package observe

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/command/hotkeys"

	"github.com/skeindb/skein/internal/command"
)

// How many samples of an event are kept, as in redis-server.
const latencySamples = 160

type latencySample struct{ at, ms int64 } // at: Unix seconds

// latencyEvent is the history of one kind of event.
type latencyEvent struct {
	samples []latencySample // oldest first; at most latencySamples
	worst   int64
	sum, n  int64 // of all times, also those that are not kept
}

// Latency records when parts of the server took longer than latency-monitor-threshold.
type Latency struct {
	mu     sync.Mutex
	events map[string]*latencyEvent
}

// NewLatency returns an empty Latency.
func NewLatency() *Latency { return &Latency{events: map[string]*latencyEvent{}} }

// Add records that an event took ms milliseconds. For each second it keeps only the worst
// sample.
func (l *Latency) Add(event string, at, ms int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.events[event]
	if e == nil {
		e = &latencyEvent{}
		l.events[event] = e
	}
	e.worst, e.sum, e.n = max(e.worst, ms), e.sum+ms, e.n+1
	if n := len(e.samples); n > 0 && e.samples[n-1].at == at {
		e.samples[n-1].ms = max(e.samples[n-1].ms, ms)
		return
	}
	e.samples = append(e.samples, latencySample{at, ms})
	if len(e.samples) > latencySamples {
		e.samples = e.samples[1:]
	}
}

// Reset deletes the named events, or all if none is named, and returns how many it deleted.
func (l *Latency) Reset(events ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(events) == 0 {
		n = len(l.events)
		clear(l.events)
	}
	for _, name := range events {
		if l.events[name] != nil {
			delete(l.events, name)
			n++
		}
	}
	return n
}

// names returns the events in alphabetical order.
func (l *Latency) names() []string {
	var names []string
	for name := range l.events {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// history returns a copy of an event's samples.
func (l *Latency) history(event string) ([]latencySample, int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.events[event]
	if e == nil {
		return nil, 0
	}
	return slices.Clone(e.samples), e.worst
}

func (ob *Observer) latencyLatest(c *command.Ctx) {
	l := ob.Latency
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Array(len(l.events))
	for _, name := range l.names() {
		e := l.events[name]
		last := e.samples[len(e.samples)-1]
		figures := []int64{last.at, last.ms, e.worst}
		if c.Env.Valkey {
			figures = append(figures, e.sum, e.n)
		}
		c.Array(1 + len(figures))
		c.BulkString(name)
		for _, n := range figures {
			c.Int(n)
		}
	}
}

func (ob *Observer) latencyHistory(c *command.Ctx) {
	samples, _ := ob.Latency.history(string(c.Arg(2)))
	c.Array(len(samples))
	for _, s := range samples {
		c.Array(2)
		c.Int(s.at)
		c.Int(s.ms)
	}
}

func (ob *Observer) latencyReset(c *command.Ctx) {
	var events []string
	for _, a := range c.Argv[2:] {
		events = append(events, string(a))
	}
	c.Int(int64(ob.Latency.Reset(events...)))
}

// latencyGraph draws the samples as columns, with the newest on the right.
func (ob *Observer) latencyGraph(c *command.Ctx) {
	event := string(c.Arg(2))
	samples, worst := ob.Latency.history(event)
	if len(samples) == 0 {
		c.Error("ERR No samples available for event '" + event[:min(len(event), 128)] + "'")
		return
	}
	const rows = 4
	low, high := int64(math.MaxInt64), int64(0)
	for _, s := range samples {
		low, high = min(low, s.ms), max(high, s.ms)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s - high %d ms, low %d ms (all time high %d ms)\n", event, high, low, worst)
	b.WriteString(strings.Repeat("-", 80) + "\n")
	for row := rows - 1; row >= 0; row-- {
		for _, s := range samples {
			level := rows * 3 // in thirds of a row
			if high > 0 {
				level = int(s.ms * rows * 3 / high)
			}
			switch part := level - row*3; {
			case part >= 3:
				b.WriteByte('#')
			case part == 2:
				b.WriteByte('o')
			case part == 1 || row == 0:
				b.WriteByte('_')
			default:
				b.WriteByte(' ')
			}
		}
		b.WriteByte('\n')
	}
	now := c.Now / 1000
	b.WriteByte('\n')
	first := samples[0].at
	fmt.Fprintf(&b, "from %s ago to %s ago\n", ago(now-first), ago(now-samples[len(samples)-1].at))
	c.Verbatim("txt", b.String())
}

func ago(seconds int64) string {
	switch {
	case seconds < 60:
		return fmt.Sprintf("%ds", seconds)
	case seconds < 3600:
		return fmt.Sprintf("%dm", seconds/60)
	case seconds < 86400:
		return fmt.Sprintf("%dh", seconds/3600)
	}
	return fmt.Sprintf("%dd", seconds/86400)
}

// latencyDoctor says what delays clients now, and puts the numbers of LATENCY LATEST into words.
func (ob *Observer) latencyDoctor(c *command.Ctx) {
	limit := ob.o.Config.LatencyMonitorThreshold.Get()
	l := ob.Latency
	l.mu.Lock()
	names := l.names()
	l.mu.Unlock()
	var b strings.Builder
	ob.explainDelays(&b)
	switch {
	case limit == 0:
		b.WriteString("Latency monitoring is off. Switch it on with CONFIG SET latency-monitor-threshold <milliseconds>.\n")
	case len(names) == 0:
		fmt.Fprintf(&b, "No event took %d ms or longer since the monitor was last reset.\n", limit)
	}
	for i, name := range names {
		samples, worst := l.history(name)
		if len(samples) == 0 {
			continue
		}
		sum := int64(0)
		for _, s := range samples {
			sum += s.ms
		}
		avg := sum / int64(len(samples))
		dev := int64(0)
		for _, s := range samples {
			dev += max(s.ms-avg, avg-s.ms)
		}
		fmt.Fprintf(&b, "%d. %s: %d latency spikes (average %d ms, mean deviation %d ms, over %s). Worst all time event %d ms.\n",
			i+1, name, len(samples), avg, dev/int64(len(samples)), ago(c.Now/1000-samples[0].at), worst)
	}
	for _, name := range names {
		switch name {
		case "command", "fast-command":
			b.WriteString("- Look for slow commands with SLOWLOG GET; a command locks its slots while it runs, so other commands on those slots wait.\n")
		case "aof-fsync-always", "aof-write", "aof-fstat", "rdb-write":
			b.WriteString("- The disk is slow: look for other processes that write to it, or relax appendfsync.\n")
		case "eviction-cycle", "eviction-del":
			b.WriteString("- Eviction takes long: raise maxmemory or, if keys are big, set lazyfree-lazy-eviction yes.\n")
		case "expire-cycle":
			b.WriteString("- Many keys expire at the same moment: add a random amount to their TTLs.\n")
		}
	}
	c.Verbatim("txt", b.String())
}

// latencyHistogram replies, for each command, how many calls took at most so many
// microseconds.
func (ob *Observer) latencyHistogram(c *command.Ctx) {
	table, st := ob.o.Engine.Table, ob.o.Engine.Stats
	var specs []*command.Spec
	if len(c.Argv) == 2 {
		specs = table.All()
	}
	for _, name := range c.Argv[2:] {
		if s := table.ByName(string(name)); s != nil {
			specs = append(append(specs, s), s.Subs...)
		}
	}
	m, n := c.Defer(), 0
	for _, s := range specs {
		h := histogramOf(st.Command(s))
		if h.calls == 0 {
			continue
		}
		n++
		c.BulkString(s.Full)
		c.Map(2)
		c.BulkString("calls")
		c.Int(h.calls)
		c.BulkString("histogram_usec")
		inner, lines, sum := c.Defer(), 0, int64(0)
		for i, count := range h.counts {
			if count == 0 {
				continue
			}
			sum += count
			c.Int(bucketMicros(i))
			c.Int(sum)
			lines++
		}
		c.EndMap(inner, lines)
	}
	c.EndMap(m, n)
}

// latencyHotkeys replies with the hottest keys and slots, each with its share in percent.
func (ob *Observer) latencyHotkeys(c *command.Ctx) {
	count, a := int64(10), c.ArgsFrom(2)
	if a.More() {
		count = a.Int()
	}
	if count < 0 {
		a.Fail(command.ErrMustPositive)
	}
	if !a.Done() {
		return
	}
	keys, slots := ob.o.Engine.Hot.Hottest(int(min(count, math.MaxInt32)))
	percent := func(h hotkeys.Hot) { c.Double(math.Round(h.Share*1000) / 10) }
	c.Map(2)
	c.BulkString("keys")
	c.Array(len(keys))
	for _, h := range keys {
		c.Array(2)
		c.BulkString(h.Key)
		percent(h)
	}
	c.BulkString("slots")
	c.Array(len(slots))
	for _, h := range slots {
		c.Array(2)
		c.Int(int64(h.Slot))
		percent(h)
	}
}

func latencyHelp(c *command.Ctx) {
	c.Help("DOCTOR",
		"    Say what clients wait for, and return a readable analysis of the latency samples.",
		"GRAPH <event>",
		"    Draw the samples of <event> as a text graph.",
		"HISTOGRAM [<command> ...]",
		"    Return the cumulative distribution of command latencies, in microseconds.",
		"HISTORY <event>",
		"    Return the samples of <event>: Unix time and latency in milliseconds.",
		"HOTKEYS [<count>]",
		"    Return the keys and slots that got the most commands in the last 30 seconds, each with",
		"    its share of the sampled commands in percent.",
		"LATEST",
		"    Return the last sample of each event: name, Unix time, latency and highest latency.",
		"RESET [<event> ...]",
		"    Delete the samples of some events, or of all.")
}
