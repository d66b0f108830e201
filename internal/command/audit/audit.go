// Package audit logs who has flushed data, or changed users, settings, functions or the cluster.
//
// A call gets its own line, unless the same user keeps sending that command from the same host. Such calls are summed up
// in one line a minute, until a minute passes without one. So every call is accounted for, and none can flood the log.
//
// Any goroutine may use a Trail, also under slot locks. Its lock is a leaf.
package audit

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Kind is the kind of the events that the lines become.
const Kind = "admin"

const (
	period = time.Minute

	mostEqual  = 3    // lines of one series with the same arguments
	mostLines  = 100  // lines of one series
	mostSeries = 1000 // beyond that, the hosts of a user share their series

	mostArgs, mostArgBytes = 12, 100
)

// Call is a command that has succeeded.
type Call struct {
	User, Addr string
	Name       string   // of the command, such as "config|set"
	Args       [][]byte // after the name, without secrets
	DB         int      // on which it has acted, or NoDB
}

// NoDB is Call.DB for a command that does not depend on the selected database.
const NoDB = -1

// Trail writes the lines of one node.
type Trail struct {
	log *slog.Logger

	mu     sync.Mutex
	series map[sender]*series
}

type sender struct{ user, host, command string }

// series is the calls of one sender since a quiet period.
type series struct {
	told  map[string]int // how many lines each text has had
	lines int

	since          time.Time // when the present period began
	active         bool      // it has had a call
	untold         int       // its calls without a line
	lastAddr, last string    // of the last of those
}

// New returns a trail that writes to log.
func New(log *slog.Logger) *Trail { return &Trail{log: log, series: map[sender]*series{}} }

// Add records a call.
func (t *Trail) Add(now time.Time, c Call) {
	if text := c.text(); t.count(now, c, text) {
		t.log.Info(fmt.Sprintf("User %s at %s ran %s", word(c.User), c.Addr, text))
	}
}

// count adds a call to its series, and reports whether it gets its own line.
func (t *Trail) count(now time.Time, c Call, text string) (tell bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	host, _, _ := net.SplitHostPort(c.Addr)
	from := sender{c.User, host, c.Name}
	if t.series[from] == nil && len(t.series) >= mostSeries {
		from.host = ""
	}
	s := t.series[from]
	if s == nil {
		s = &series{told: map[string]int{}, since: now}
		t.series[from] = s
	}

	s.active = true
	if s.lines == mostLines || s.told[text] == mostEqual {
		s.untold, s.lastAddr, s.last = s.untold+1, c.Addr, text
		return false
	}
	s.told[text]++
	s.lines++
	return true
}

// Tick sums up the periods that have ended. Call it about once a second.
func (t *Trail) Tick(now time.Time) { t.sumUp(now, period) }

// Close sums up all calls that have had no line.
func (t *Trail) Close(now time.Time) { t.sumUp(now, 0) }

func (t *Trail) sumUp(now time.Time, after time.Duration) {
	var lines []string
	t.mu.Lock()
	for from, s := range t.series {
		if now.Sub(s.since) < after {
			continue
		}
		if s.untold > 0 {
			lines = append(lines, s.summary(from))
		}
		if !s.active {
			delete(t.series, from)
		}
		s.since, s.active, s.untold = now, false, 0
	}
	t.mu.Unlock()

	for _, line := range lines {
		t.log.Info(line)
	}
}

func (s *series) summary(from sender) string {
	if s.untold == 1 {
		return fmt.Sprintf("User %s at %s ran %s within the last minute", word(from.user), s.lastAddr, s.last)
	}
	return fmt.Sprintf("User %s ran %s %d more times within the last minute, most recently at %s: %s", word(from.user), title(from.command), s.untold, s.lastAddr, s.last)
}

func title(command string) string { return strings.ToUpper(strings.ReplaceAll(command, "|", " ")) }

func (c Call) text() string {
	text := title(c.Name)
	for _, arg := range c.Args[:min(len(c.Args), mostArgs)] {
		text += " " + word(string(arg[:min(len(arg), mostArgBytes)]))
		if len(arg) > mostArgBytes {
			text += "..."
		}
	}
	if len(c.Args) > mostArgs {
		text += " ..."
	}
	if c.DB != NoDB {
		text += " in database " + strconv.Itoa(c.DB)
	}
	return text
}

// word quotes a client's text unless it is one printable word, so that it cannot forge a line.
func word(text string) string {
	if quoted := strconv.Quote(text); text == "" || len(quoted) > len(text)+2 || strings.Contains(text, " ") {
		return quoted
	}
	return text
}
