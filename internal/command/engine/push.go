package engine

import (
	"sync"

	"github.com/skeindb/skein/internal/command"
)

// pushState keeps what is sent to a client besides its replies (messages, invalidations,
// MONITOR lines) until the command that runs has replied; then they follow that reply.
// Clients rely on this order: an invalidation that overtook the reply with its value would
// leave the old value in the client's cache, and a client that publishes to itself gets the
// message after the reply to PUBLISH.
//
// Only sessions that can be sent such things hold them back, so the others pay
// nothing.
type pushState struct {
	first   int32 // the bytes that invalidationsFirst has put before the running command's reply
	holding bool  // the owner's copy of held

	held  bool       // under mu
	mu    sync.Mutex // a leaf
	later []byte
}

// maxHeld is how many bytes may be held back for a client whose replies are being written.
// A client that does not read them is disconnected. The hard output limit of subscribers
// has the same default.
const maxHeld = 32 << 20

// holdPushes makes pushes wait for releasePushes. Only the session's owner calls it.
func (cl *Client) holdPushes() {
	if cl.special&(specialSub|specialTracking|specialMonitor) != 0 {
		cl.holdPushesNow()
	}
}

func (cl *Client) holdPushesNow() {
	p := &cl.pushes
	if p.holding {
		return
	}
	p.holding = true
	p.mu.Lock()
	p.held = true
	p.mu.Unlock()
}

// mergePushes puts what was held back behind the reply of the command that has just run.
// Only the session's owner calls it, with holding set.
func (x *executor) mergePushes() {
	p := &x.pushes
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.later) > 0 {
		x.replies.Raw(p.later)
		p.reuse()
	}
}

// pushesFirst puts what was held back before the reply of the running command, which has just
// ended a subscription. After that reply, the client would take a message for its next reply.
func (x *executor) pushesFirst() {
	p := &x.pushes
	if !x.multi.inAtomicUnit {
		x.mergePushes()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !x.replies.RESP3() { // in RESP3 a push cannot be mistaken for a reply, and these may concern the transaction's own commands
		x.replies.insert(x.multi.replyAt, p.later)
		x.multi.replyAt += replyMark(len(p.later))
		p.reuse()
	}
}

// reuse empties the buffer of held-back pushes. The caller holds mu.
func (p *pushState) reuse() {
	if cap(p.later) > flushAt {
		p.later = nil
	}
	p.later = p.later[:0]
}

// releasePushes sends what was held back. The replies must have been sent.
func (cl *Client) releasePushes() {
	p := &cl.pushes
	if !p.holding {
		return
	}
	p.holding = false
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = false
	if len(p.later) > 0 {
		cl.conn.Push(p.later)
	}
	p.reuse()
}

// push sends b to the client outside of the order of replies, and does not keep b. Any
// goroutine may call it, holding any locks but this one; it never blocks.
func (cl *Client) push(b []byte) {
	p := &cl.pushes
	p.mu.Lock()
	switch {
	case !p.held:
		cl.conn.Push(b)
	case len(p.later)+len(b) > maxHeld:
		cl.Kill()
	default:
		p.later = append(p.later, b...)
	}
	p.mu.Unlock()
}

// afterSpecial ends what lasts for one command only: CLIENT REPLY SKIP and CLIENT CACHING.
// quiet says that replies were off before the command ran; then the buffer holds only its
// reply.
func (x *executor) afterSpecial(p *planned, quiet bool) {
	if x.rule().replies == errorEndsImport {
		x.afterImport()
		return
	}
	if x.special&specialReply != 0 {
		if quiet && x.flags&(flagReplyOff|flagReplySkip) != 0 && !p.hasFlag(command.RepliesByPush) {
			x.replies.drop()
		}
		x.flags &^= flagReplySkip
		if x.flags&flagReplySkipNext != 0 {
			x.flags = x.flags&^flagReplySkipNext | flagReplySkip
		}
		if x.flags&(flagReplyOff|flagReplySkip) == 0 {
			x.special &^= specialReply
		}
	}
	if x.special&specialMulti == 0 && !p.hasFlag(command.KeepsCaching) {
		x.cache.EndCaching()
	}
}

// hasFlag reports whether the command is known and has a flag.
func (p *planned) hasFlag(f command.Flags) bool { return p.spec != nil && p.spec.Flags&f != 0 }

// ReplyMode is an argument of CLIENT REPLY.
type ReplyMode uint8

// The reply modes.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip // no reply to the next command
)

// SetReplyMode sets whether the client gets replies.
func (cl *Client) SetReplyMode(mode ReplyMode) {
	switch {
	case mode == ReplyOn:
		cl.flags &^= flagReplyOff | flagReplySkip | flagReplySkipNext
		cl.special &^= specialReply
	case mode == ReplyOff:
		cl.flags |= flagReplyOff
		cl.special |= specialReply
	case cl.flags&flagReplyOff == 0:
		cl.flags |= flagReplySkipNext
		cl.special |= specialReply
	}
}
