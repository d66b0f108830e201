package repl

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// A scan may go on at any server with the same data, and releases up to 0.7.0 take a wide cursor for the end. A cluster
// node learns of such nodes on the bus. Among standalone servers, the primary at the top chooses the format. News of an
// older replica goes up to it in the ACKs. Its choice comes down in the handshake, and in a PING when it changes.

const (
	// wideWord is a word of REPLCONF capa. A primary that knows it replies wideReply while cursors may be wide.
	wideWord  = "skein-wide-cursors"
	wideReply = "OK " + wideWord

	// narrowWord is the option of an ACK that reports an older replica. Both words are also arguments of that PING.
	narrowWord = "skein-narrow-cursors"

	// narrowCursorsTime outlasts a reconnect of the older server.
	narrowCursorsTime = time.Minute
)

// cursorFormat is what a replica has been told.
type cursorFormat int32

const (
	untold cursorFormat = iota
	narrowCursors
	wideCursors
)

// cursorState is what a standalone server knows of older servers with its data.
type cursorState struct {
	olderBelow  atomic.Bool // among its replicas, or theirs
	narrowUntil time.Time   // for a primary; guarded by Repl.mu
}

// toldCursors is the choice that a follower has last heard. It outlasts the link, since scans go on during an outage.
type toldCursors struct{ format atomic.Int32 }

func (t *toldCursors) load() cursorFormat   { return cursorFormat(t.format.Load()) }
func (t *toldCursors) store(f cursorFormat) { t.format.Store(int32(f)) }

// hear takes the argument of a PING, and reports whether it names a format.
func (t *toldCursors) hear(word []byte) bool {
	switch {
	case command.Word(word, narrowWord):
		t.store(narrowCursors)
	case command.Word(word, wideWord):
		t.store(wideCursors)
	default:
		return false
	}
	return true
}

// leadsToOlderLocked reports whether a replica, or one below it, may be an older one. Redis sends no version.
func (p *peer) leadsToOlderLocked() bool {
	older := p.isCopyLocked() && !p.isSide && p.version != 0 && !p.readsWide
	return older || p.olderBelow.Load()
}

// chosenCursorsLocked returns the format that the primary at the top has chosen.
func (r *Repl) chosenCursorsLocked(now time.Time) cursorFormat {
	switch {
	case r.IsReplica():
		return r.follower.Load().cursors.load()
	case now.Before(r.cursors.narrowUntil):
		return narrowCursors
	}
	return wideCursors
}

// tickCursors selects the format of a standalone server's cursors.
func (r *Repl) tickCursors(now time.Time) {
	if r.o.Cluster != nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	below := slices.ContainsFunc(r.peers, (*peer).leadsToOlderLocked)
	r.cursors.olderBelow.Store(below)
	if below || (r.IsReplica() && r.chosenCursorsLocked(now) == narrowCursors) { // a replica may be promoted
		r.cursors.narrowUntil = now.Add(narrowCursorsTime)
	}

	chosen := r.chosenCursorsLocked(now)
	r.e.Env.NarrowCursors.Store(below || chosen != wideCursors)
	if !r.IsReplica() && !r.e.Gates.Load().OffsetFixed() {
		r.announceCursorsLocked(chosen)
	}
}

// announceCursorsLocked sends the PING if a replica that understands it has yet to hear the choice.
func (r *Repl) announceCursorsLocked(chosen cursorFormat) {
	due := false
	for _, p := range r.peers {
		if p.readsWide && p.state == peerOnline && p.cursors != chosen {
			p.cursors, due = chosen, true
		}
	}

	switch {
	case due && chosen == wideCursors:
		r.Append(resp.AppendCommandStrings(nil, "PING", wideWord))
	case due:
		r.Append(resp.AppendCommandStrings(nil, "PING", narrowWord))
	}
}
