package pubsub

import (
	"slices"
	"unsafe"

	"github.com/skeindb/skein/internal/base/glob"
)

// Batch stands for the messages that a transaction or a script holds back until it ends. PUBLISH
// replies at once with the number of receivers, so these are chosen at once too, and their
// UNSUBSCRIBE waits for the batch. Shard channels need neither: they are locked like keys.
// The zero value is an empty batch.
type Batch struct {
	sent chan struct{} // nil until receivers are chosen; closed when they have their messages
}

// Held is a message of a Batch, with its receivers.
type Held struct {
	Message
	to []receiver
}

type receiver struct {
	s       *Subscriber
	pattern []byte // nil: it has subscribed to the channel itself
}

// Size returns about how many bytes the message takes.
func (h *Held) Size() int {
	return len(h.Channel) + len(h.Text) + cap(h.to)*int(unsafe.Sizeof(receiver{}))
}

// Hold chooses the receivers of a message and returns their number. If there are any, or the message
// is to be forwarded, it also returns a copy, which the caller passes to SendHeld before it calls
// EndBatch.
func (b *Broker) Hold(batch *Batch, m Message) (h Held, receivers int) {
	if m.Shard {
		receivers = b.Listeners(m)
	} else {
		h.to = b.choose(batch, m.Channel, m.audience())
		receivers = len(h.to)
	}
	if receivers > 0 || m.Forward || m.Wanted {
		h.Message = m
		h.Channel, h.Text = slices.Clone(m.Channel), slices.Clone(m.Text)
	}
	return h, receivers
}

// choose returns who listens to a channel now.
func (b *Broker) choose(batch *Batch, channel []byte, who audience) (to []receiver) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	direct := b.listeners[Channel][string(channel)]
	to = slices.Grow(to, len(direct))
	for s := range direct {
		to = append(to, receiver{s: s})
	}
	for pattern, subs := range b.listeners[Pattern] {
		if glob.Match([]byte(pattern), channel, false) {
			name := []byte(pattern)
			for s := range subs {
				to = append(to, receiver{s, name})
			}
		}
	}
	to = slices.DeleteFunc(to, func(r receiver) bool { return !r.s.hears(who) })
	if len(to) > 0 && batch.sent == nil {
		batch.sent = make(chan struct{})
		b.openMu.Lock()
		defer b.openMu.Unlock()
		if b.open == nil {
			b.open = map[chan struct{}]struct{}{}
		}
		b.open[batch.sent] = struct{}{}
	}
	return to
}

// SendHeld sends a message to its receivers, except those that have left without waiting for it.
func (b *Broker) SendHeld(h *Held) {
	if h.Shard {
		b.Send(h.Message)
	} else {
		b.deliverHeld(h)
		b.passOn(h.Message)
	}
}

func (b *Broker) deliverHeld(h *Held) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	turn := &b.order
	turn.Lock()
	defer turn.end()
	for i, r := range h.to {
		if i == 0 || (r.pattern == nil) != (h.to[i-1].pattern == nil) || !slices.Equal(r.pattern, h.to[i-1].pattern) {
			turn.next()
		}
		word, kind, name := "message", Channel, h.Channel
		if r.pattern != nil {
			word, kind, name = "pmessage", Pattern, r.pattern
		}
		if _, listens := b.listeners[kind][string(name)][r.s]; listens || r.s.leaving {
			turn.push(r.s, word, r.pattern, h.Channel, h.Text)
		}
	}
}

// EndBatch releases the subscribers that wait for a batch.
func (b *Broker) EndBatch(batch *Batch) {
	if batch.sent != nil {
		b.openMu.Lock()
		delete(b.open, batch.sent)
		b.openMu.Unlock()
		close(batch.sent)
	}
}

// openBatches returns what to wait for until all batches that have receivers now are sent.
func (b *Broker) openBatches() (due []<-chan struct{}) {
	b.openMu.Lock()
	defer b.openMu.Unlock()
	for sent := range b.open {
		due = append(due, sent)
	}
	return due
}
