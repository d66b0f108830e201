package fault

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// timeline is the record of a run.
type timeline struct {
	verbose bool // show the nodes' whole logs, not only their warnings
	events  []event
	names   []string // pairs of a node ID and a name
	trace   uint64
}

type event struct {
	at   time.Time
	node string
	text string
	log  *logLine // for a line of a node's log, which is formatted only if it is shown
}

type logLine struct {
	from   *process
	record slog.Record
}

func (e *event) String() string {
	if e.log == nil {
		return e.text
	}
	text := "log: " + e.log.record.Message
	e.log.record.Attrs(func(a slog.Attr) bool {
		text += fmt.Sprintf(" %s=%v", a.Key, a.Value.Resolve())
		return true
	})
	return text
}

func (t *timeline) note(node, format string, args ...any) {
	t.record(event{node: node, text: fmt.Sprintf(format, args...)})
}

func (t *timeline) record(e event) {
	e.at = time.Now()
	t.mix(uint64(e.at.UnixNano()))
	t.events = append(t.events, e)
}

// mix adds a number to the trace (FNV-1a, a word at a time).
func (t *timeline) mix(x uint64) { t.trace = (t.trace ^ x) * 1099511628211 }

// logged reports whether a node's present process has logged a text.
func (t *timeline) logged(n *node, text string) bool {
	return slices.ContainsFunc(t.events, func(e event) bool {
		return e.log != nil && e.log.from == n.process && strings.Contains(e.String(), text)
	})
}

// render returns the timeline, with names in place of node IDs and addresses.
func (r *run) render() string {
	names := r.names
	for ip, n := range r.byIP {
		names = append(names, ip, n.name)
	}
	named := strings.NewReplacer(names...)
	var b strings.Builder
	shown := map[string]time.Time{}
	formed := time.Now().After(r.origin)
	for _, e := range r.events {
		if !r.verbose && (formed && e.at.Before(r.origin) || e.log != nil && e.log.record.Level < slog.LevelWarn) {
			continue
		}
		line := fmt.Sprintf("%-3s %s", e.node, named.Replace(e.String()))
		if last, ok := shown[line]; ok && e.log != nil && !r.verbose && e.at.Sub(last) < 10*time.Second {
			continue
		}
		shown[line] = e.at
		fmt.Fprintf(&b, "%9s %s\n", seconds(e.at.Sub(r.origin)), line)
	}
	return b.String()
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }

// logHandler puts the log of one process into the timeline.
type logHandler struct {
	r *run
	n *node
	p *process
}

func (h *logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}
func (h *logHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h *logHandler) WithGroup(string) slog.Handler      { return h }

func (h *logHandler) Handle(_ context.Context, record slog.Record) error {
	fromScript := h.p.sleepInScript(record) || (h.n.process == h.p && h.r.noteRun(record))
	if !fromScript && h.n.process == h.p {
		h.r.record(event{node: h.n.name, log: &logLine{h.p, record.Clone()}})
		h.r.noteSuspicion(h.n, record)
		h.r.noteHandOver(h.n, record)
		h.r.notePassedOrder(h.n, record)
		h.r.noteFullSync(h.p, record)
		h.r.holdAt(h.n, record)
	}
	return nil
}
