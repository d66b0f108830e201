// Package journal keeps the last events of a node: the lines of its log, as a list that
// clients and the status page can read.
//
// Each line becomes an event when it is logged, so both agree and nothing needs to be
// reported twice. All lines from level notice up are kept. Verbose lines are kept too if
// the logger has a Kind, even if loglevel drops them from the log.
package journal

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Event is one entry.
type Event struct {
	ID    int64 // counts from 1
	At    time.Time
	Kind  string // its subject: server, cluster, replication, slots, admin, slow, delay, refused
	Alarm bool   // logged as a warning
	Text  string
	Node  string // whom it is about, a node's id or address; "": the node itself, or nobody
	Other string // another party involved
	Code  string // of package reasons; most events have none
}

// Journal holds the last events. All methods may be called from any goroutine.
type Journal struct {
	mu    sync.Mutex
	ring  ring
	slow  ring // slow commands are kept apart, so that they cannot displace other events
	last  int64
	added chan struct{} // the next event closes it
	count map[string]int64

	// Now dates the events. Set it before the first; nil: time.Now.
	Now func() time.Time
}

// Most is how many events a node keeps.
const Most = 10_000

// mostSlow is how many events of the kind "slow" a journal keeps besides the others.
const mostSlow = 200

// ring holds the last most events that were added to it.
type ring struct {
	events []Event
	most   int
	oldest int // index into events
}

func (r *ring) add(e Event) {
	if len(r.events) < r.most {
		r.events = append(r.events, e)
		return
	}
	r.events[r.oldest] = e
	r.oldest = (r.oldest + 1) % r.most
}

// appendAfter appends the last events with an ID above id, up to count, newest first.
func (r *ring) appendAfter(dst []Event, id int64, count int) []Event {
	n := len(r.events)
	for i := range min(n, count) {
		e := r.events[(r.oldest+n-1-i)%n]
		if e.ID <= id {
			break
		}
		dst = append(dst, e)
	}
	return dst
}

// New returns an empty journal of the last most events.
func New(most int) *Journal {
	return &Journal{ring: ring{most: most}, slow: ring{most: min(most, mostSlow)}, added: make(chan struct{}), count: map[string]int64{}}
}

// Add appends an event. It sets the ID, and At if that is zero.
func (j *Journal) Add(e Event) {
	if e.At.IsZero() {
		e.At = j.now()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last++
	e.ID = j.last
	j.count[e.Kind]++
	if e.Kind == "slow" {
		j.slow.add(e)
	} else {
		j.ring.add(e)
	}
	close(j.added)
	j.added = make(chan struct{})
}

func (j *Journal) now() time.Time {
	if j.Now != nil {
		return j.Now()
	}
	return time.Now()
}

// After returns up to count events with an ID above id: the last ones, oldest first.
func (j *Journal) After(id int64, count int) []Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	out := j.slow.appendAfter(j.ring.appendAfter(nil, id, count), id, count)
	slices.SortFunc(out, func(a, b Event) int { return cmp.Compare(a.ID, b.ID) })
	return out[max(len(out)-max(count, 0), 0):]
}

// Counts returns how many events of each kind there have been.
func (j *Journal) Counts() map[string]int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.count)
}

// Added returns a channel that the next event closes.
func (j *Journal) Added() <-chan struct{} {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.added
}

// kindKey is the attribute that Kind sets. It never reaches the log.
const kindKey = "\x00kind"

// Kind returns an attribute that tells the subject of a logger's lines. Pass it to the
// logger's With.
func Kind(name string) slog.Attr { return slog.String(kindKey, name) }

const codeKey = "reason-code"

// Code returns an attribute that sets Event.Code.
func Code(name string) slog.Attr { return slog.String(codeKey, name) }

// Tap returns a logger that writes to log and also adds its lines to j.
func (j *Journal) Tap(log *slog.Logger) *slog.Logger {
	return slog.New(&handler{j: j, next: log.Handler(), kind: "server", from: slog.LevelInfo})
}

// verbose is the level below notice.
const verbose = slog.Level(-2)

type handler struct {
	j     *Journal
	next  slog.Handler
	kind  string
	from  slog.Level // the lowest level that is kept
	attrs []slog.Attr
}

// Unwrap returns the handler that writes the lines.
func (h *handler) Unwrap() slog.Handler { return h.next }

func (h *handler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= h.from || h.next.Enabled(ctx, l)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	to := *h
	rest := make([]slog.Attr, 0, len(attrs))
	for _, a := range attrs {
		if a.Key == kindKey {
			to.kind, to.from = a.Value.String(), verbose
		} else {
			rest = append(rest, a)
		}
	}
	to.attrs = append(slices.Clip(h.attrs), rest...)
	if len(rest) > 0 {
		to.next = h.next.WithAttrs(rest)
	}
	return &to
}

func (h *handler) WithGroup(name string) slog.Handler {
	to := *h
	to.next = h.next.WithGroup(name)
	return &to
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= h.from {
		e := Event{Kind: h.kind, Alarm: r.Level >= slog.LevelWarn}
		var text strings.Builder
		text.WriteString(r.Message)
		add := func(a slog.Attr) bool {
			switch v := a.Value.Resolve().String(); a.Key {
			case "node", "primary", "replica", "target":
				if e.Node == "" {
					e.Node = v
					break
				}
				fallthrough
			case "other":
				e.Other = v
			case codeKey:
				e.Code = v
			case "info":
				text.WriteString(": " + v)
			default:
				text.WriteString(", " + a.Key + " " + v)
			}
			return true
		}
		for _, a := range h.attrs {
			add(a)
		}
		r.Attrs(add)
		e.Text = text.String()
		h.j.Add(e)
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}
