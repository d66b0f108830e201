package engine

import (
	"maps"
	"slices"
	"unsafe"

	"github.com/skeindb/skein/internal/base/glob"
)

// A transaction or a script keeps its messages, keyspace events and invalidations until it has
// ended, so that whoever hears one finds all of its writes. PUBLISH replies at once with the number
// of receivers, so these are chosen at once too, and their UNSUBSCRIBE waits for the message.
// Shard channels need neither: they are locked like keys.

// maxKeptMessages is how many bytes a transaction or a script holds back. Beyond that they are
// sent at once, and the subscribers' output limits apply.
const maxKeptMessages = 16 << 20

type keptMessages struct {
	list  []keptMessage
	bytes int
	sent  chan struct{} // nil until receivers are chosen; closed when they have their messages
}

// keptMessage is a message with its receivers, or an invalidation.
type keptMessage struct {
	message
	to []receiver

	cache *Session // if not nil, the client whose keys have changed
	keys  [][]byte
}

type receiver struct {
	s       *Session
	pattern []byte // nil: it has subscribed to the channel itself
}

// keepMessage holds a copy of a message back, and returns the number of its receivers.
func (s *Session) keepMessage(m message) (n int) {
	kept := keptMessage{message: m}
	if m.shard {
		n = s.e.pubsub.listeners(true, m.channel)
	} else {
		kept.to = s.chooseReceivers(m.channel)
		n = len(kept.to)
	}
	if n > 0 || m.forward {
		kept.channel, kept.text = slices.Clone(m.channel), slices.Clone(m.text)
		s.keep(kept, len(m.channel)+len(m.text)+cap(kept.to)*int(unsafe.Sizeof(receiver{})))
	}
	return n
}

// keepInvalidation holds back the news for a client that keys have changed; no keys mean all.
func (s *Session) keepInvalidation(cache *Session, keys [][]byte) {
	size := 0
	for _, key := range keys {
		size += len(key) + int(unsafe.Sizeof(key))
	}
	s.keep(keptMessage{cache: cache, keys: copyArgs(keys)}, size)
}

func (s *Session) keep(m keptMessage, size int) {
	k := s.kept()
	k.list = append(k.list, m)
	if k.bytes += size + int(unsafe.Sizeof(m)); k.bytes > maxKeptMessages {
		s.sendMessages()
	}
}

func (s *Session) kept() *keptMessages {
	if s.multi.kept == nil {
		s.multi.kept = new(keptMessages)
	}
	return s.multi.kept
}

// chooseReceivers returns who listens to a channel now. If anybody does, the caller must keep a
// message.
func (s *Session) chooseReceivers(channel []byte) (to []receiver) {
	p := &s.e.pubsub
	p.mu.RLock()
	defer p.mu.RUnlock()
	to = slices.Grow(to, len(p.channels[string(channel)]))
	for sub := range p.channels[string(channel)] {
		to = append(to, receiver{s: sub})
	}
	for pattern, subs := range p.patterns {
		if glob.Match([]byte(pattern), channel, false) {
			name := []byte(pattern)
			for sub := range subs {
				to = append(to, receiver{sub, name})
			}
		}
	}
	if len(to) > 0 && s.kept().sent == nil {
		s.multi.kept.sent = make(chan struct{})
		p.openMu.Lock()
		p.open[s.multi.kept] = struct{}{}
		p.openMu.Unlock()
	}
	return to
}

// sendMessages sends what was held back. A transaction also does so before it changes its own
// subscriptions.
func (s *Session) sendMessages() {
	e, k := s.e, s.multi.kept
	if k == nil {
		return
	}
	s.multi.kept = nil
	for i := range k.list {
		switch m := &k.list[i]; {
		case m.cache != nil:
			if o := m.cache.track.options.Load(); o != nil {
				e.sendInvalid(m.cache, o, m.keys...)
			}
		case m.shard:
			e.send(m.message)
		default:
			if e.pubsub.deliverKept(m); m.forward {
				e.Publish(false, m.channel, m.text)
			}
		}
	}
	if k.sent != nil {
		e.pubsub.openMu.Lock()
		delete(e.pubsub.open, k)
		e.pubsub.openMu.Unlock()
		close(k.sent)
	}
}

// deliverKept sends a message to its receivers, except those that have left without waiting for it.
func (p *pubsub) deliverKept(m *keptMessage) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	turn := &p.order
	turn.Lock()
	defer turn.end()
	for i, r := range m.to {
		if i == 0 || (r.pattern == nil) != (m.to[i-1].pattern == nil) || !slices.Equal(r.pattern, m.to[i-1].pattern) {
			turn.two, turn.three = turn.two[:0], turn.three[:0]
		}
		kind, all, name := "message", p.channels, m.channel
		if r.pattern != nil {
			kind, all, name = "pmessage", p.patterns, r.pattern
		}
		if _, listens := all[string(name)][r.s]; listens || r.s.leaving {
			r.s.pushMessage(turn, kind, r.pattern, m.channel, m.text)
		}
	}
}

// beginLeaving returns the kept messages that may be for a subscription that s has just ended. The
// caller holds pubsub.mu, and calls awaitKept next. A transaction holds locks, and cannot wait.
func (s *Session) beginLeaving() []*keptMessages {
	p := &s.e.pubsub
	p.openMu.Lock()
	defer p.openMu.Unlock()
	if s.multi.running || len(p.open) == 0 {
		return nil
	}
	s.leaving = true
	return slices.Collect(maps.Keys(p.open))
}

// awaitKept waits until the messages are sent, or a script has exceeded busy-reply-threshold.
func (s *Session) awaitKept(due []*keptMessages) {
	if len(due) == 0 {
		return
	}
	for _, k := range due {
		if s.e.scriptBusy() || !s.e.awaitUnlessBusy(k.sent) {
			break
		}
	}
	s.e.pubsub.mu.Lock()
	s.leaving = false
	s.e.pubsub.mu.Unlock()
}
