package pubsub

// In a cluster, a published message reaches every node, but keyspace events and shard messages stay in
// their shard. A client of the proxy port gets these two kinds through a subscriber at each primary.

// Role says which messages a Subscriber gets from its own broker.
type Role uint8

// The roles.
const (
	Direct  Role = iota // all
	Proxied             // those that reach every node; the others come by Relay
	Feed                // the others, for a Proxied subscriber
)

// SetRole sets the role, before the first subscription.
func (s *Subscriber) SetRole(r Role) { s.role = r }

func (s *Subscriber) hears(inShard bool) bool { return s.role == Direct || inShard == (s.role == Feed) }

// hearing returns how many of the subscribers get a message.
func hearing(subs map[*Subscriber]struct{}, inShard bool) (n int) {
	for s := range subs {
		if s.hears(inShard) {
			n++
		}
	}
	return n
}

// Each calls visit for every subscription, under the broker's lock.
func (s *Subscriber) Each(visit func(kind Kind, name string)) {
	s.broker.mu.RLock()
	defer s.broker.mu.RUnlock()
	for kind, names := range s.names {
		for name := range names {
			visit(Kind(kind), name)
		}
	}
}

// Relay delivers a message that a Feed has got for the subscription name, unless that has ended. Any
// goroutine may call it.
func (s *Subscriber) Relay(kind Kind, name, channel, text []byte) {
	b := s.broker
	b.mu.RLock()
	defer b.mu.RUnlock()
	if _, listens := b.listeners[kind][string(name)][s]; !listens {
		return
	}
	if kind != Pattern {
		name = nil
	}
	b.order.Lock()
	defer b.order.end()
	b.order.next()
	b.order.push(s, [kinds]string{"message", "pmessage", "smessage"}[kind], name, channel, text)
}

// Patterns returns the patterns that have subscribers.
func (b *Broker) Patterns() (patterns []string) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for pattern := range b.listeners[Pattern] {
		patterns = append(patterns, pattern)
	}
	return patterns
}
