// Package monitor formats commands for MONITOR and sends them to the clients that watch.
package monitor

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
)

// Conn is a client connection. Push sends b outside of the order of replies; it does not keep b, and
// never blocks.
type Conn interface{ Push(b []byte) }

// Feed is the set of connections in MONITOR. Its lock is a leaf, except that lines are pushed under it.
type Feed struct {
	n     atomic.Int32
	mu    sync.Mutex
	conns map[Conn]struct{}
}

// Active reports whether there is a monitor.
func (f *Feed) Active() bool { return f.n.Load() != 0 }

// Add makes a connection a monitor.
func (f *Feed) Add(c Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conns == nil {
		f.conns = map[Conn]struct{}{}
	}
	f.conns[c] = struct{}{}
	f.n.Store(int32(len(f.conns)))
}

// Remove undoes Add.
func (f *Feed) Remove(c Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
	f.n.Store(int32(len(f.conns)))
}

// Show sends a command, without its secrets, to all monitors except the one that ran it. origin
// names the client.
func (f *Feed) Show(by Conn, unixMicro int64, db int, origin string, spec *command.Spec, argv [][]byte) {
	line := fmt.Appendf(nil, "+%d.%06d [%d %s]", unixMicro/1e6, unixMicro%1e6, db, origin)
	for _, a := range Redact(spec, argv) {
		line = appendQuoted(append(line, ' '), a)
	}
	line = append(line, '\r', '\n')
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.conns {
		if c != by {
			c.Push(line)
		}
	}
}

// appendQuoted appends an argument in double quotes, with C escapes.
func appendQuoted(dst, b []byte) []byte {
	dst = append(dst, '"')
	for _, c := range b {
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, '\\', 'n')
		case c == '\r':
			dst = append(dst, '\\', 'r')
		case c == '\t':
			dst = append(dst, '\\', 't')
		case c == '\a':
			dst = append(dst, '\\', 'a')
		case c == '\b':
			dst = append(dst, '\\', 'b')
		case c < ' ' || c > '~':
			dst = append(dst, '\\', 'x')
			const hex = "0123456789abcdef"
			dst = append(dst, hex[c>>4], hex[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

var redacted = []byte("(redacted)")

// Redact returns argv without passwords and names of users, for MONITOR and SLOWLOG. MONITOR
// never shows CONFIG SET, and the slow log hides its secrets by the table of directives.
func Redact(spec *command.Spec, argv [][]byte) [][]byte {
	if spec.Secrets == nil {
		return argv
	}
	from, to := spec.Secrets(argv)
	if from < to {
		argv = slices.Clone(argv)
	}
	for i := from; i < min(to, len(argv)); i++ {
		argv[i] = redacted
	}
	return argv
}
