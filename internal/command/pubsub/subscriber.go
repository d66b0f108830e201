package pubsub

import "sync/atomic"

// Conn is a client connection, as this package needs it.
type Conn interface {
	// Push sends b outside of the order of replies. It does not keep b, and never blocks. Any
	// goroutine may call Push, RESP3 and Kill; the other methods are called by the client's commands.
	Push(b []byte)
	RESP3() bool
	Kill()

	// Publish sends a message as soon as that is allowed, and returns the number of its receivers.
	Publish(shard bool, channel, text []byte) int
	// BeforeChange is called before subscriptions change. If joining is set, messages must wait
	// until the command has replied.
	BeforeChange(joining bool)
	// Await waits until all channels are closed, or a script has run for too long.
	Await(due []<-chan struct{})
	// MessagesFirst puts all messages so far before the command's next reply.
	MessagesFirst()
	// AfterChange is called after subscriptions have changed.
	AfterChange()
	// InTransaction reports whether the command holds the locks of a transaction, and so cannot wait.
	InTransaction() bool
	// AtProxyPort reports whether the command comes from the proxy port of some node.
	AtProxyPort() bool
}

// Subscriber holds the subscriptions of one connection. Only the connection's goroutine changes
// them, under the broker's lock; but shard subscriptions also end when the node loses their slot.
type Subscriber struct {
	broker  *Broker
	conn    Conn
	names   [Kinds]map[string]struct{}
	bytes   atomic.Int64
	role    Role
	leaving bool // it waits for the batches of a subscription that has ended; under the broker's lock

	confirmed bool   // see Confirm; under the broker's lock
	newest    uint64 // the number of its last subscription (Watch); likewise
}

// subscriptionBytes is roughly what a subscription takes in three maps, besides its name.
const subscriptionBytes = 280

// Init connects a new Subscriber with its broker and its connection.
func (s *Subscriber) Init(b *Broker, c Conn) { s.broker, s.conn = b, c }

// Any reports whether there is a subscription. Only the connection's goroutine may call it.
func (s *Subscriber) Any() bool {
	if len(s.names[Channel])+len(s.names[Pattern]) > 0 {
		return true
	}
	if s.names[Shard] == nil {
		return false
	}
	_, _, shard := s.Counts()
	return shard > 0
}

// Counts returns the number of subscriptions of each kind. Any goroutine may call it.
func (s *Subscriber) Counts() (channels, patterns, shard int) {
	s.broker.mu.RLock()
	defer s.broker.mu.RUnlock()
	return len(s.names[Channel]), len(s.names[Pattern]), len(s.names[Shard])
}

// MemUsed returns about how many bytes the subscriptions take. Any goroutine may call it.
func (s *Subscriber) MemUsed() int64 { return s.bytes.Load() }

// Mute stops all deliveries to a connection that is being closed. Any goroutine may call it.
func (s *Subscriber) Mute() {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	s.mute()
}

func (s *Subscriber) mute() {
	for kind, names := range s.names {
		for name := range names {
			s.unlist(Kind(kind), name)
		}
	}
}

// Reset ends all subscriptions without telling the client.
func (s *Subscriber) Reset() {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	s.mute()
	clear(s.names[:])
}

// join adds a subscription and returns the count that confirms it.
func (s *Subscriber) join(kind Kind, name string) int {
	b := s.broker
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.names[kind] == nil {
		s.names[kind] = map[string]struct{}{}
	}
	s.names[kind][name] = struct{}{}
	if b.listeners[kind] == nil {
		b.listeners[kind] = map[string]map[*Subscriber]struct{}{}
	}
	subs := b.listeners[kind][name]
	if subs == nil {
		subs = map[*Subscriber]struct{}{}
		b.listeners[kind][name] = subs
	}
	if _, listed := subs[s]; !listed {
		subs[s] = struct{}{}
		s.report(kind, name, 1)
		s.bytes.Add(int64(len(name) + subscriptionBytes))
	}
	return s.count(kind)
}

// leave ends a subscription and returns the count that confirms it. Messages that PUBLISH has
// already counted for it arrive first.
func (s *Subscriber) leave(kind Kind, name string) int {
	b := s.broker
	var due []<-chan struct{}
	b.mu.Lock()
	if _, ok := s.names[kind][name]; ok {
		delete(s.names[kind], name)
		s.unlist(kind, name)
		if kind != Shard && !s.conn.InTransaction() {
			due = b.openBatches()
			s.leaving = len(due) > 0
		}
	}
	n := s.count(kind)
	b.mu.Unlock()
	if len(due) > 0 {
		s.conn.Await(due)
		b.mu.Lock()
		s.leaving = false
		b.mu.Unlock()
	}
	s.conn.MessagesFirst()
	return n
}

// unlist removes s from the listeners of a name. The caller holds the broker's lock.
func (s *Subscriber) unlist(kind Kind, name string) {
	byName := s.broker.listeners[kind]
	if _, ok := byName[name][s]; ok {
		delete(byName[name], s)
		s.report(kind, name, -1)
		s.bytes.Add(-int64(len(name) + subscriptionBytes))
	}
	if len(byName[name]) == 0 {
		delete(byName, name)
	}
}

// count returns the number that a confirmation has: shard channels are counted separately from
// channels and patterns. The caller holds the broker's lock.
func (s *Subscriber) count(kind Kind) int {
	if kind == Shard {
		return len(s.names[Shard])
	}
	return len(s.names[Channel]) + len(s.names[Pattern])
}
