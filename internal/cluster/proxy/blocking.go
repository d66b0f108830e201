package proxy

import (
	"context"
	"math"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command"
)

// blocked is a command that may wait for long. It runs on a goroutine of its own, so that the connection
// goes on reading, and notices at once when the client leaves. Its methods accept a nil receiver.
type blocked struct {
	request
	p      *Proxy
	ctx    context.Context // ends when the command is to return as after its timeout
	cancel context.CancelFunc
	limit  timeLimit
	done   chan struct{}
	reply  reply // once done

	mu      sync.Mutex
	errText string                // of CLIENT UNBLOCK ERROR
	links   map[*link]func() bool // where it waits, and how to stop watching ctx for each
}

// block starts a blocking command. Feed gives its reply.
func (c *Client) block(r request) {
	r.argv = cloneArgs(r.argv)
	b := &blocked{request: r, p: c.p, done: make(chan struct{}), links: map[*link]func() bool{}, limit: c.p.timeLimit(r)}
	b.ctx, b.cancel = context.WithCancel(c.p.ctx)
	c.blocked.Store(b)
	c.p.spawn(func() {
		b.reply = c.runBlocking(b)
		close(b.done)
		c.conn.Kick()
	})
}

func (c *Client) runBlocking(b *blocked) reply {
	p, slot := &c.p.policies[b.spec.ID], c.slotOf(b.request)
	if p.run != nil || slot == noSlot || b.limit.arg == 0 && b.limit.optional {
		return c.execute(b.request)
	}
	if slot != manySlot || c.OneShard() {
		c.resolveLastIDs(b, max(slot, 0))
		one := newCall(request{b.spec, cloneArgs(b.argv)}, max(slot, 0))
		one.private = true
		if c.do(one); one.state == answered {
			c.p.release(one.link)
		}
		if one.state == failed && b.ctx.Err() != nil {
			return c.nullArray()
		}
		if !one.crossed() {
			return one.result()
		}
	}
	if p.pop == nil {
		return errorReply(errCrossSlot)
	}
	return c.popAny(b, p.pop)
}

// resolveLastIDs replaces $ in XREAD with each stream's last ID, so that no entry is missed if the command
// has to be sent again.
func (c *Client) resolveLastIDs(b *blocked, slot int) {
	if !b.limit.optional || !b.repeatable() {
		return
	}
	var keys []int
	b.spec.EachKey(b.argv, func(arg int, _ command.KeyFlags) { keys = append(keys, arg) })
	for _, key := range keys {
		if id := key + len(keys); id < len(b.argv) && string(b.argv[id]) == "$" {
			last := c.do(newCall(c.p.request("xrevrange", string(b.argv[key]), "+", "-", "COUNT", "1"), slot))
			if entries := last.elems(); len(entries) > 0 && len(entries[0].elems()) > 0 {
				b.argv[id] = entries[0].elems()[0].text()
			} else if !last.failed() {
				b.argv[id] = []byte("0-0")
			}
		}
	}
}

// Parked reports whether a command waits.
func (c *Client) Parked() bool { return c.blocked.Load() != nil || c.Session.Parked() }

// Feed runs the commands in the input, once a blocking command has its reply.
func (c *Client) Feed(in []byte) (used int) {
	if r := c.relay.Load(); r != nil && r.ended.Load() {
		c.CloseAfterReply()
		return 0
	}
	if b := c.blocked.Load(); b != nil {
		select {
		case <-b.done:
		default:
			if c.leaving() {
				b.cancel()
			}
			return 0
		}
		if c.p.policies[b.spec.ID].pop != nil && c.conn.Gone() && b.took() {
			c.CloseAfterReply() // and Close puts the elements back
			return 0
		}
		if c.leaving() && b.ctx.Err() != nil && b.reply != nil && b.reply.null() {
			b.reply = nil // it was withdrawn, and has not timed out
		}
		c.blocked.Store(nil)
		b.cancel()
		b.mu.Lock()
		if b.errText != "" && b.reply != nil && (b.reply.null() || !b.spec.HasKeys()) {
			b.reply = errorReply(b.errText)
		}
		b.mu.Unlock()
		c.answer(b.spec, b.reply)
	}
	if c.leaving() && !c.Session.Parked() {
		c.leave()
		return 0
	}
	if used = c.Session.Feed(in); used == len(in) && c.blocked.Load() == nil {
		c.gaveUp = time.Time{}
	}
	return used
}

func (b *blocked) took() bool { return b.reply != nil && len(b.reply.elems()) >= 2 }

// Interrupt implements engine.Dispatcher.
func (c *Client) Interrupt(errText string) bool {
	b := c.blocked.Load()
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil {
		return false
	}
	b.errText = errText
	b.cancel()
	return true
}

// abandonBlocked ends the blocking command of a client that has left, and puts back what it has taken.
func (c *Client) abandonBlocked() {
	b := c.blocked.Load()
	if b == nil {
		return
	}
	b.cancel()
	<-b.done
	if pop := c.p.policies[b.spec.ID].pop; pop != nil && b.took() {
		c.blocked.Store(&blocked{ctx: c.p.ctx, cancel: func() {}}) // so that pause does not ask for the client
		c.troubled, c.gaveUp = time.Time{}, time.Time{}
		c.execute(c.p.request(pop.undo(b.argv, b.reply.elems())...))
	}
}

// enter notes that the command is about to wait on a link. To end the wait, the owner is asked to unblock
// it: closing the link could lose an element that is on its way.
func (b *blocked) enter(l *link) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.links[l] = context.AfterFunc(b.ctx, func() {
		defer l.close(net.ErrClosed)
		end := time.Now().Add(b.p.timeout())
		for delay := time.Millisecond; l.open() && time.Now().Before(end); delay = min(2*delay, checkEvery) {
			if peer := l.peer.Load(); peer != nil {
				b.p.link(linkKey{l.key.node, l.key.identity, 0}).do("", newCall(b.p.request("cluster", "forward", "unblock", peer.session), noSlot))
			}
			time.Sleep(delay)
		}
	})
}

// leave notes the end of that wait.
func (b *blocked) leave(l *link) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.links[l]() {
		l.close(net.ErrClosed) // a late UNBLOCK must not hit the link's next user
	}
	delete(b.links, l)
}

// resume shortens the timeout of a call that is sent again, and reports whether it is still wanted.
func (b *blocked) resume(one *call) bool {
	if b != nil && one.private && one.state != fresh && !b.limit.end.IsZero() {
		one.argv[b.limit.arg] = b.limit.left(b.p.o.Clock)
	}
	return b == nil || b.ctx.Err() == nil
}

// timeLimit is the timeout of a blocking command.
type timeLimit struct {
	arg      int       // its position, 0 if none was found
	optional bool      // it follows the word BLOCK, and is in milliseconds
	end      time.Time // zero: never
}

func (p *Proxy) timeLimit(r request) (t timeLimit) {
	switch at := r.spec.TimeoutArg; {
	case at == command.AfterBlock:
		t.optional = true
		for i := 1; i+1 < len(r.argv) && !command.Word(r.argv[i], "streams"); i++ {
			if command.Word(r.argv[i], "group") {
				i += 2
			} else if command.Word(r.argv[i], "block") {
				t.arg = i + 1
			}
		}
	case at < 0:
		t.arg = len(r.argv) + at
	default:
		t.arg = at
	}
	n, ok := command.ParseFloat(r.argv[t.arg])
	if !t.optional {
		n *= 1000
	}
	if ok && n > 0 && n < math.MaxInt64/2e6 {
		t.end = p.o.Clock.Now().Add(time.Duration(math.Ceil(n)) * time.Millisecond)
	}
	return t
}

func (t timeLimit) left(c *clock.Clock) []byte {
	ms := max(c.Until(t.end).Milliseconds(), 0) + 1
	if t.optional {
		return strconv.AppendInt(nil, ms, 10)
	}
	return strconv.AppendFloat(nil, float64(ms)/1000, 'f', 3, 64)
}
