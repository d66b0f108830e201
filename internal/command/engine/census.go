package engine

// The kinds of connections that are counted as they change, so that INFO need not look at each.
const (
	kindNew = iota
	kindOrdinary
	kindSubscriber
	kindReplica
	kindGone // killed or closed, for good
)

// Census holds numbers of connections.
type Census struct {
	Clients, Replicas            int
	Subscribers, Watching, Timed int // among Clients; Timed are blocked with a timeout
}

// Census counts the connections. O(1).
func (e *Engine) Census() Census {
	n := &e.clients.byKind
	subscribers := int(n[kindSubscriber].Load())
	return Census{Clients: int(n[kindOrdinary].Load()) + subscribers, Replicas: int(n[kindReplica].Load()),
		Subscribers: subscribers, Watching: e.Watches.Watchers(), Timed: int(e.clients.timed.Load())}
}

// recount follows a change of the session's published state.
func (s *Session) recount() {
	switch {
	case s.IsReplica():
		s.countAs(kindReplica)
	case s.Subscribed():
		s.countAs(kindSubscriber)
	default:
		s.countAs(kindOrdinary)
	}
}

// countAs moves the session to another kind. Any goroutine may call it.
func (s *Session) countAs(kind uint32) {
	for was := s.kind.Load(); was != kind && was != kindGone; was = s.kind.Load() {
		if s.kind.CompareAndSwap(was, kind) {
			s.e.clients.byKind[kind].Add(1)
			s.e.clients.byKind[was].Add(-1)
		}
	}
}

// countParked adds n to the blocked clients.
func (e *Engine) countParked(p *parked, n int64) {
	if e.Stats.blocked.Add(n); p.deadline != 0 {
		e.clients.timed.Add(n)
	}
}
