package waits

import (
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
)

// Delay is a cause that clients notice. For CPU, a call is a time that the node stood still.
type Delay struct {
	Cause         Cause
	Calls         int64         // the commands whose long waits have ended in the window
	Waiting       int64         // if not 0, the Delay is about so many clients that still wait, instead
	Mean, Longest time.Duration // of those waits
	Covered       time.Duration // how much of the window they cover
	By            Culprit
	Load          Load // of the node itself; only for Replica and CPU

	// These describe the longest wait for a lock.
	Slot   int    // or AnySlot
	Holder Holder // its Command is empty if no slow command has run meanwhile
}

// These begin the names in INFO of the results of Ledger.Delays and Ledger.ReplicationDelays.
const (
	DelayFamily            = "delay_"
	ReplicationDelayFamily = "replication_delay_"
)

// separators replaces what would end a column of INFO. The path of a Unix socket may contain it.
var separators = strings.NewReplacer(",", "_", "=", "_", "\r", "_", "\n", "_")

// AddTo adds the delay to INFO.
func (d Delay) AddTo(s *stats.Set, family string) {
	micros := func(name string, t time.Duration) stats.Column {
		return stats.Col(name, stats.Micros(t.Microseconds()))
	}
	columns := []stats.Column{stats.Col("calls", stats.Int(d.Calls)), stats.Col("waiting", stats.Int(d.Waiting)),
		micros("mean_usec", d.Mean), micros("max_usec", d.Longest), micros("covered_usec", d.Covered)}
	text := func(name, value string) {
		if value != "" {
			columns = append(columns, stats.Col(name, stats.String(separators.Replace(value))))
		}
	}

	text("by", d.By.Name)
	text("node", d.By.Node)
	if d.By.Paused {
		text("paused", "1")
	}
	if d.By.Only {
		text("only", "1")
	}
	if l := d.Load; l.Cores > 0 {
		columns = append(columns, stats.Col("cores", stats.Int(l.Cores)), stats.Col("busy_percent", stats.Int(l.BusyPercent)),
			stats.Col("time_percent", stats.Int(l.ByTime.Percent)), stats.Col("bytes_per_sec", stats.Int(l.BytesPerSecond)), stats.Col("bytes_percent", stats.Int(l.ByBytes.Percent)))
		text("time_user", l.ByTime.User)
		text("bytes_user", l.ByBytes.User)
	}
	if d.Slot != AnySlot {
		text("slot", strconv.Itoa(d.Slot))
	}
	if h := d.Holder; h.Command != "" {
		text("command", h.Command)
		text("client", h.Client)
		text("user", h.User)
	}
	if ran := d.Holder.Ran; ran > 0 {
		columns = append(columns, micros("command_usec", ran))
	}
	s.Row(family, d.Cause.String(), columns...)
}

// ParseDelay is the reverse of AddTo. What is missing or malformed stays zero.
func ParseDelay(c Cause, columns map[string]string) Delay {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(columns[name], 10, 64)
		return n
	}
	micros := func(name string) time.Duration { return time.Duration(number(name)) * time.Microsecond }

	d := Delay{Cause: c, Calls: number("calls"), Waiting: number("waiting"), Mean: micros("mean_usec"), Longest: micros("max_usec"),
		Covered: micros("covered_usec"), By: Culprit{columns["by"], columns["node"], columns["paused"] == "1", columns["only"] == "1"}, Slot: AnySlot,
		Load: Load{Cores: number("cores"), BusyPercent: number("busy_percent"), BytesPerSecond: number("bytes_per_sec"),
			ByTime: Share{columns["time_user"], number("time_percent")}, ByBytes: Share{columns["bytes_user"], number("bytes_percent")}},
		Holder: Holder{Command: columns["command"], Client: columns["client"], User: columns["user"], Ran: micros("command_usec")}}
	if slot, err := strconv.Atoi(columns["slot"]); err == nil {
		d.Slot = slot
	}
	return d
}
