package observe

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
)

// slowEntry is one command in the slow log, or in a log of large requests or replies.
type slowEntry struct {
	id, at, micros int64 // at: Unix seconds; micros: bytes in the logs of large ones
	args           []string
	addr, name     string
}

// slowTotals sums up all entries since the start or CONFIG RESETSTAT, including those that were dropped.
type slowTotals struct{ count, sumMicros, maxMicros int64 }

// SlowLog keeps the last commands that took long, or were large.
type SlowLog struct {
	mu      sync.Mutex
	nextID  int64
	entries []slowEntry // oldest first
	totals  slowTotals
}

// NewSlowLog returns an empty log.
func NewSlowLog() *SlowLog { return &SlowLog{} }

// Add records a command. The log holds at most keep entries.
func (l *SlowLog) Add(nowMs, micros int64, args []string, addr, name string, keep int) {
	e := slowEntry{at: nowMs / 1000, micros: micros, args: args, addr: addr, name: name}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.id = l.nextID
	l.nextID++
	l.totals = slowTotals{l.totals.count + 1, l.totals.sumMicros + micros, max(l.totals.maxMicros, micros)}
	l.entries = append(l.entries, e)
	l.trim(keep)
}

func (l *SlowLog) trim(keep int) {
	if over := len(l.entries) - max(keep, 0); over > 0 {
		clear(l.entries[:over])
		l.entries = l.entries[over:] // append copies the entries when the array is full
	}
}

// Trim drops the oldest entries beyond keep (slowlog-max-len).
func (l *SlowLog) Trim(keep int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trim(keep)
}

// Reset drops all entries; ids are not reused.
func (l *SlowLog) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// resetTotals zeroes what collect reports.
func (l *SlowLog) resetTotals() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals = slowTotals{}
}

// collect adds the slow log's fields of INFO stats.
func (l *SlowLog) collect(s *stats.Set) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Counter("slowlog_commands_count", stats.Int(l.totals.count), "Commands that have entered the slow log.")
	s.Gauge("slowlog_commands_time_ms_max", stats.Float(float64(l.totals.maxMicros)/1000, 2), "The run time in milliseconds of the slowest command that has entered the slow log.")
	s.Counter("slowlog_commands_time_ms_sum", stats.Float(float64(l.totals.sumMicros)/1000, 2), "The total run time in milliseconds of the commands that have entered the slow log.")
}

// Len returns the number of entries.
func (l *SlowLog) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

// last returns up to n entries, newest first.
func (l *SlowLog) last(n int) []slowEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	n = min(n, len(l.entries))
	out := make([]slowEntry, n)
	for i := range out {
		out[i] = l.entries[len(l.entries)-1-i]
	}
	return out
}

// shorten copies at most maxArgs arguments and maxBytes of each, without secrets.
func shorten(argv [][]byte, maxArgs, maxBytes int) []string {
	n := min(len(argv), maxArgs)
	out := make([]string, n)
	for i := range out {
		switch a := argv[i]; {
		case i == maxArgs-1 && len(argv) > maxArgs:
			out[i] = fmt.Sprintf("... (%d more arguments)", len(argv)-maxArgs+1)
		case secret(argv, i):
			out[i] = "(redacted)"
		case len(a) > maxBytes:
			out[i] = fmt.Sprintf("%s... (%d more bytes)", a[:maxBytes], len(a)-maxBytes)
		default:
			out[i] = string(a)
		}
	}
	return out
}

// secret reports whether argument i may be a password.
func secret(argv [][]byte, i int) bool {
	if i == 0 {
		return false
	}
	switch name := argv[0]; {
	case command.Word(name, "auth"):
		return true
	case command.Word(name, "hello"):
		for j := 2; j < i; j++ {
			if command.Word(argv[j], "auth") && i <= j+2 {
				return true
			}
		}
	case command.Word(name, "acl") && i > 1:
		return command.Word(argv[1], "setuser")
	case command.Word(name, "migrate"):
		return command.Word(argv[i-1], "auth") || i > 2 && command.Word(argv[i-2], "auth2") || command.Word(argv[i-1], "auth2")
	}
	return false
}

// Recorder receives slow commands, for the slow log, for LATENCY, or for both. It
// implements engine.SlowLog.
type Recorder struct {
	Config *config.Config
	Slow   *SlowLog
	// Logs of large requests and replies.
	Requests, Replies *SlowLog

	Latency *Latency
	Table   func() *command.Table
	Now     func() time.Time
}

// ThresholdMicros returns the lower of the two thresholds, negative if both are off.
func (r *Recorder) ThresholdMicros() int64 {
	slow, event := r.Config.SlowlogLogSlowerThan.Get(), r.Config.LatencyMonitorThreshold.Get()
	if event <= 0 {
		return slow
	}
	if event = min(event, math.MaxInt64/1000) * 1000; slow < 0 || event < slow {
		return event
	}
	return slow
}

// Add records a command that reached the threshold, without keeping argv.
func (r *Recorder) Add(nowMs, micros int64, argv [][]byte, addr, name string) {
	if limit := r.Config.SlowlogLogSlowerThan.Get(); limit >= 0 && micros >= limit && name != resp.DashboardName {
		if keep := int(r.Config.SlowlogMaxLen.Get()); keep > 0 {
			r.Slow.Add(nowMs, micros, r.entry(argv), addr, name, keep)
		}
	}
	event := "command"
	if s := r.Table().Written(argv); s != nil && s.Flags&command.Fast != 0 {
		event = "fast-command"
	}
	r.Event(event, time.Duration(micros)*time.Microsecond)
}

// entry returns what a log keeps of a command.
func (r *Recorder) entry(argv [][]byte) []string {
	return shorten(r.hideSecrets(argv), int(r.Config.SlowlogEntryMaxArgc.Get()), int(min(r.Config.SlowlogEntryMaxStringLen.Get(), math.MaxInt32)))
}

// AddLarge records a command whose request or reply has many bytes, without keeping argv.
func (r *Recorder) AddLarge(reply bool, nowMs, bytes int64, argv [][]byte, addr, name string) {
	log, keep := r.Requests, r.Config.CommandlogLargeRequestMaxLen.Get()
	if reply {
		log, keep = r.Replies, r.Config.CommandlogLargeReplyMaxLen.Get()
	}
	if keep > 0 {
		log.Add(nowMs, bytes, r.entry(argv), addr, name, int(min(keep, math.MaxInt32)))
	}
}

// Event records that a part of the server took long, if it did (latency-monitor-threshold).
func (r *Recorder) Event(event string, took time.Duration) {
	if limit := r.Config.LatencyMonitorThreshold.Get(); limit > 0 && took.Milliseconds() >= limit {
		r.Latency.Add(event, r.Now().Unix(), took.Milliseconds())
	}
}

// Recorder returns the recorder of slow commands, for engine.Options.
func (ob *Observer) Recorder() *Recorder {
	return &Recorder{ob.o.Config, ob.Slow, ob.Requests, ob.Replies, ob.Latency, func() *command.Table { return ob.o.Engine.Table }, func() time.Time { return ob.o.Engine.Clock.Now() }}
}

func (ob *Observer) slowlogGet(c *command.Ctx) {
	n := int64(10)
	if len(c.Argv) > 3 {
		c.SubSyntax()
		return
	}
	if len(c.Argv) > 2 {
		var ok bool
		if n, ok = command.ParseInt(c.Arg(2)); !ok || n < -1 {
			c.Error("ERR count should be greater than or equal to -1")
			return
		}
		if n == -1 {
			n = math.MaxInt32
		}
	}
	writeEntries(c, ob.Slow, n)
}

// writeEntries replies with the last n entries of a log.
func writeEntries(c *command.Ctx, log *SlowLog, n int64) {
	entries := log.last(int(min(n, math.MaxInt32)))
	c.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		c.Array(6)
		c.Int(e.id)
		c.Int(e.at)
		c.Int(e.micros)
		c.Array(len(e.args))
		for _, a := range e.args {
			c.BulkString(a)
		}
		c.BulkString(e.addr)
		c.BulkString(e.name)
	}
}

// withLog calls run with the log whose name is the last argument.
func (ob *Observer) withLog(run func(*command.Ctx, *SlowLog)) func(*command.Ctx) {
	return func(c *command.Ctx) {
		switch name := c.Arg(len(c.Argv) - 1); {
		case command.Word(name, "slow"):
			run(c, ob.Slow)
		case command.Word(name, "large-request"):
			run(c, ob.Requests)
		case command.Word(name, "large-reply"):
			run(c, ob.Replies)
		default:
			c.Error("ERR type should be one of the following: slow, large-request, large-reply")
		}
	}
}

func commandlogGet(c *command.Ctx, log *SlowLog) {
	n, ok := command.ParseInt(c.Arg(2))
	switch {
	case !ok || n < -1:
		c.Error("ERR count should be greater than or equal to -1")
		return
	case n == -1:
		n = math.MaxInt32
	}
	writeEntries(c, log, n)
}

func commandlogHelp(c *command.Ctx) {
	c.Help("GET <count> (SLOW|LARGE-REQUEST|LARGE-REPLY)",
		"    Return the last <count> slow or large commands, newest first (-1: all). Each entry has:",
		"    id, time, microseconds or bytes, arguments, address and name of the client.",
		"LEN (SLOW|LARGE-REQUEST|LARGE-REPLY)",
		"    Return the number of commands in a log.",
		"RESET (SLOW|LARGE-REQUEST|LARGE-REPLY)",
		"    Empty a log.")
}

func slowlogHelp(c *command.Ctx) {
	c.Help("GET [<count>]",
		"    Return the last slow commands, newest first (default: 10, -1: all). Each has: id, time,",
		"    microseconds, arguments, address and name of the client.",
		"LEN",
		"    Return the number of commands in the slow log.",
		"RESET",
		"    Empty the slow log.")
}

// hideSecrets returns argv without the values that CONFIG SET, under whatever name it has been
// given, assigns to sensitive directives.
func (r *Recorder) hideSecrets(argv [][]byte) [][]byte {
	if s := r.Table().Written(argv); s == nil || s.Flags&command.SetsConfig == 0 {
		return argv
	}
	return append(argv[:2:2], config.Redact(argv[2:])...)
}
