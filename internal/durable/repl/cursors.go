package repl

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// A scan may go on at any server with the same data, and releases up to 0.7.0 take a wide cursor for the end. A cluster
// node learns of such nodes on the bus. A standalone server learns of its own primary and replicas in the handshake.
// News of an older replica goes up to the first primary in the ACKs, and from there to all replicas in the stream.

const (
	// wideCursorsCapa is a word of REPLCONF capa. A primary that knows it, like all servers above it, replies wideCursorsReply.
	wideCursorsCapa  = "skein-wide-cursors"
	wideCursorsReply = "OK " + wideCursorsCapa

	// narrowWord is the option of an ACK, and the argument of a PING, that reports an older replica.
	narrowWord = "skein-narrow-cursors"

	// narrowCursorsTime outlasts a reconnect of the older server, and the time between two such PINGs.
	narrowCursorsTime = time.Minute
	narrowPingEvery   = narrowCursorsTime / 3
)

var narrowPing = resp.AppendCommandStrings(nil, "PING", narrowWord)

// cursorState is what a standalone server knows of older servers with its data.
type cursorState struct {
	olderBelow  atomic.Bool // among its replicas, or theirs
	pinged      atomic.Bool // narrowPing has come since the last tick
	narrowUntil time.Time   // guarded by Repl.mu
}

// olderAbove reports whether this server's primary, or one above that, may be an older one.
func (r *Repl) olderAbove() bool { return r.IsReplica() && r.follower.Load().narrowCursors.Load() }

// leadsToOlderLocked reports whether a replica, or one below it, may be an older one. Redis sends no version.
func (p *peer) leadsToOlderLocked() bool {
	older := p.isCopyLocked() && !p.isSide && p.version != 0 && !p.wideCursors
	return older || p.olderBelow.Load()
}

// tickCursors selects the format of a standalone server's cursors.
func (r *Repl) tickCursors(now time.Time) {
	if r.o.Cluster != nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	c := &r.cursors
	below, pinged := slices.ContainsFunc(r.peers, (*peer).leadsToOlderLocked), c.pinged.Swap(false)
	c.olderBelow.Store(below)
	if below || pinged || r.olderAbove() {
		c.narrowUntil = now.Add(narrowCursorsTime)
	}
	r.e.Env.NarrowCursors.Store(now.Before(c.narrowUntil))

	if below && !r.IsReplica() && !r.e.Gates.Load().OffsetFixed() {
		r.pingNarrowLocked(now)
	}
}

// pingNarrowLocked sends narrowPing if a replica that has wide cursors is due to hear it.
func (r *Repl) pingNarrowLocked(now time.Time) {
	due := false
	for _, p := range r.peers {
		if p.wideCursors && p.state == peerOnline && now.Sub(p.toldNarrow) >= narrowPingEvery {
			p.toldNarrow, due = now, true
		}
	}
	if due {
		r.Append(narrowPing)
	}
}
