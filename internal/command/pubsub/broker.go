// Package pubsub keeps subscriptions and delivers messages to them. A server has one Broker, and
// each connection has one Subscriber. The engine decides when a message may be sent: at once, at the
// end of a transaction (Batch), or when a write is confirmed.
//
// Read broker.go, subscriber.go, batch.go, commands.go, cluster.go, relay.go.
package pubsub

import (
	"sync"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// Broker records who listens to what, and delivers messages. Its lock is a leaf, except that
// messages are pushed to connections under it.
type Broker struct {
	// Forward, when set, carries a message to the other nodes of a cluster. Set it before the
	// first client connects.
	Forward func(shard bool, channel, text []byte)
	// Cluster is set together with Forward.
	Cluster Cluster
	// Full reports whether a publisher must wait, because the links that its messages take are full. It may be nil.
	Full func(reach Reach) bool
	// Sent, when set, is told how many bytes a message on a shard channel has taken.
	Sent func(channel []byte, bytes int)
	// Publishing is held while a client's message is delivered and passed to replicas and other
	// nodes, so that their subscribers see the same order. It is taken before mu.
	Publishing sync.Mutex

	mu        sync.RWMutex
	listeners [Kinds]map[string]map[*Subscriber]struct{}
	changed   func(kind Kind, name string, proxied bool, change int) uint64 // see Watch

	// order is held while a message is delivered, so that all subscribers see all messages in
	// the same order. It is taken under mu.
	order turn

	openMu sync.Mutex                 // taken under mu
	open   map[chan struct{}]struct{} // Batch.sent of the batches that have receivers
}

// Kind is a kind of subscription.
type Kind uint8

// The kinds of subscription.
const (
	Channel Kind = iota
	Pattern
	Shard
	Kinds // their number
)

// Message is a published message or a keyspace event.
type Message struct {
	Channel, Text []byte
	Shard         bool
	Event         bool // a keyspace event
	Forward       bool // it goes to the other nodes too
	Wanted        bool // it goes to their proxy ports, at least
	Repeated      bool // it is a shard message or an event that another node has sent first
	Paced         bool // a client has sent its text, and sends no more while Cluster.Congested
}

// Send delivers a message, forwards it if it says so, and returns how many local subscribers
// got it.
func (b *Broker) Send(m Message) int {
	n := b.deliver(m.Shard, m.audience(), m.Channel, m.Text)
	b.passOn(m)
	return n
}

func (b *Broker) passOn(m Message) {
	if m.Forward {
		b.Forward(m.Shard, m.Channel, m.Text)
	}
	if b.Cluster != nil && (m.Forward || m.Wanted) {
		b.Cluster.Send(m)
	}
}

// Deliver sends a message from the bus to this node's subscribers and returns how many got it. Any
// goroutine may call it, holding any locks but leaf ones.
func (b *Broker) Deliver(from [40]byte, shard bool, channel, text []byte) int {
	who := (&Message{Repeated: shard}).audience()
	if b.Cluster != nil && b.Cluster.Carries(from) {
		who &^= 1 << Proxied
	}
	return b.deliver(shard, who, channel, text)
}

func (b *Broker) deliver(shard bool, who audience, channel, text []byte) int {
	b.mu.RLock()
	defer b.mu.RUnlock()
	word, direct := "message", b.listeners[Channel][string(channel)]
	if shard {
		word, direct = "smessage", b.listeners[Shard][string(channel)]
	}
	if len(direct) == 0 && (shard || len(b.listeners[Pattern]) == 0) {
		return 0
	}
	turn := &b.order
	turn.Lock()
	defer turn.end()
	turn.next()
	n, bytes := 0, 0
	for s := range direct {
		if s.hears(who) {
			bytes += turn.push(s, word, nil, channel, text)
			n++
		}
	}
	if shard {
		if b.Sent != nil {
			b.Sent(channel, bytes)
		}
		return n
	}
	for pattern, subs := range b.listeners[Pattern] {
		if glob.Match([]byte(pattern), channel, false) {
			turn.next()
			for s := range subs {
				if s.hears(who) {
					turn.push(s, "pmessage", []byte(pattern), channel, text)
					n++
				}
			}
		}
	}
	return n
}

// DeliverEach sends a message to this node's subscribers, with a text of its own for each. text is
// called under the broker's locks.
func (b *Broker) DeliverEach(channel []byte, text func(Conn) []byte) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	b.order.Lock()
	defer b.order.end()
	push := func(subs map[*Subscriber]struct{}, word string, pattern []byte) {
		for s := range subs {
			b.order.next()
			b.order.push(s, word, pattern, channel, text(s.conn))
		}
	}
	push(b.listeners[Channel][string(channel)], "message", nil)
	for pattern, subs := range b.listeners[Pattern] {
		if glob.Match([]byte(pattern), channel, false) {
			push(subs, "pmessage", []byte(pattern))
		}
	}
}

// Listeners returns how many of this node's subscribers Send would reach.
func (b *Broker) Listeners(m Message) int {
	shard, channel, who := m.Shard, m.Channel, m.audience()
	b.mu.RLock()
	defer b.mu.RUnlock()
	if shard {
		return hearing(b.listeners[Shard][string(channel)], who)
	}
	n := hearing(b.listeners[Channel][string(channel)], who)
	for pattern, subs := range b.listeners[Pattern] {
		if glob.Match([]byte(pattern), channel, false) {
			n += hearing(subs, who)
		}
	}
	return n
}

// Counts returns the numbers of channels, patterns and shard channels with subscribers.
func (b *Broker) Counts() (channels, patterns, shard int) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return len(b.listeners[Channel]), len(b.listeners[Pattern]), len(b.listeners[Shard])
}

// Each calls visit for every subscription, under the broker's lock.
func (b *Broker) Each(visit func(c Conn, kind Kind, name string)) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	b.each(func(s *Subscriber, kind Kind, name string) { visit(s.conn, kind, name) })
}

func (b *Broker) each(visit func(*Subscriber, Kind, string)) {
	for kind, byName := range b.listeners {
		for name, subs := range byName {
			for s := range subs {
				visit(s, Kind(kind), name)
			}
		}
	}
}

// DropShardSubscriptions ends the shard subscriptions of slots for which lost returns true,
// and tells the subscribers.
func (b *Broker) DropShardSubscriptions(lost func(slot uint16) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, subs := range b.listeners[Shard] {
		if !lost(hashslot.Slot([]byte(name))) {
			continue
		}
		for s := range subs {
			if s.role == Proxied {
				continue
			}
			delete(s.names[Shard], name)
			s.unlist(Shard, name)
			w := resp.Writer{Proto: protocol(s.conn)}
			confirm(&w, "sunsubscribe", []byte(name), len(s.names[Shard]))
			s.conn.Push(w.Buf)
		}
	}
}

// turn is the right to deliver messages. It keeps the present message in both protocols, so that
// each is built once.
type turn struct {
	sync.Mutex
	two, three []byte
}

// next begins another message.
func (t *turn) next() { t.two, t.three = t.two[:0], t.three[:0] }

// push sends the present message to a subscriber and returns its size.
func (t *turn) push(s *Subscriber, word string, pattern, channel, text []byte) int {
	buf, proto := &t.two, protocol(s.conn)
	if proto == 3 {
		buf = &t.three
	}
	if len(*buf) == 0 {
		w := resp.Writer{Buf: *buf, Proto: proto}
		if pattern != nil {
			w.Push(4)
			w.BulkString(word)
			w.Bulk(pattern)
		} else {
			w.Push(3)
			w.BulkString(word)
		}
		w.Bulk(channel)
		w.Bulk(text)
		*buf = w.Buf
	}
	s.conn.Push(*buf)
	return len(*buf)
}

// end gives the turn to the next message.
func (t *turn) end() {
	const keep = 16 << 10
	if cap(t.two)+cap(t.three) > keep {
		t.two, t.three = nil, nil
	}
	t.Unlock()
}

func protocol(c Conn) int {
	if c.RESP3() {
		return 3
	}
	return 2
}

// Reach says which nodes get a message. Each value includes the smaller ones.
type Reach uint8

// The values of Reach.
const (
	ThisNode Reach = iota
	OwnShard
	AllNodes
)

// Reach returns which nodes get the message if it is forwarded.
func (m *Message) Reach() Reach {
	if m.Shard {
		return OwnShard
	}
	return AllNodes
}
