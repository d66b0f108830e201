package pubsub

// Role says which messages a Subscriber gets from its own broker.
type Role uint8

// The roles.
const (
	Direct  Role = iota // at an ordinary port
	Proxied             // at the proxy port; it gets the messages of other nodes through Cluster
	Feed                // it fetches keyspace events and shard messages for a Proxied subscriber, if one of the two nodes is of release 0.4.0
)

// SetRole sets the role, before the first subscription.
func (s *Subscriber) SetRole(r Role) { s.role = r }

// audience is a set of roles.
type audience uint8

func (m *Message) audience() audience {
	switch {
	case m.Repeated:
		return 1<<Direct | 1<<Feed
	case m.Shard || m.Event:
		return 1<<Direct | 1<<Proxied | 1<<Feed
	}
	return 1<<Direct | 1<<Proxied
}

func (s *Subscriber) hears(who audience) bool { return who&(1<<s.role) != 0 }

// hearing returns how many of the subscribers get a message.
func hearing(subs map[*Subscriber]struct{}, who audience) (n int) {
	for s := range subs {
		if s.hears(who) {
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
	b.order.push(s, [Kinds]string{"message", "pmessage", "smessage"}[kind], name, channel, text)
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
