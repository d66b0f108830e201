package repl

import (
	"slices"
	"time"
)

// A scan may go on at the primary or at a replica, and releases up to 0.7.0 take a wide cursor for the end. A cluster
// node learns of such nodes on the bus. A standalone server learns of them in the handshake.

const (
	// wideCursorsCapa is a word of REPLCONF capa. A primary that knows it replies wideCursorsReply.
	wideCursorsCapa  = "skein-wide-cursors"
	wideCursorsReply = "OK " + wideCursorsCapa

	// narrowCursorsTime outlasts a reconnect, after which a scan may go on at the older server.
	narrowCursorsTime = time.Minute
)

// tickCursors selects the format of a standalone server's cursors.
func (r *Repl) tickCursors(now time.Time) {
	if r.o.Cluster != nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	mayBeOlder := func(p *peer) bool { return p.isCopyLocked() && !p.isSide && p.version != 0 && !p.wideCursors } // Redis sends no version
	if slices.ContainsFunc(r.peers, mayBeOlder) || (r.IsReplica() && r.follower.Load().narrowCursors.Load()) {
		r.narrowUntil = now.Add(narrowCursorsTime)
	}
	r.e.Env.NarrowCursors.Store(now.Before(r.narrowUntil))
}
