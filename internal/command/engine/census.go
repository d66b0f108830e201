package engine

// The groups of connections that are counted as they change, so that INFO need not look at each.
const (
	censusNew = iota
	censusOrdinary
	censusSubscriber
	censusReplica
	censusGone // killed or closed, for good
)

// Census holds numbers of connections.
type Census struct {
	Clients, Replicas            int
	Subscribers, Watching, Timed int // among Clients; Timed are blocked with a timeout
}

// Census counts the connections. O(1).
func (e *Engine) Census() Census {
	n := &e.clients.byGroup
	subscribers := int(n[censusSubscriber].Load())
	return Census{Clients: int(n[censusOrdinary].Load()) + subscribers, Replicas: int(n[censusReplica].Load()),
		Subscribers: subscribers, Watching: e.Watches.Watchers(), Timed: int(e.clients.timed.Load())}
}

// recount follows a change of the session's published state.
func (cl *Client) recount() {
	switch {
	case cl.IsReplica():
		cl.countAs(censusReplica)
	case cl.Subscribed():
		cl.countAs(censusSubscriber)
	default:
		cl.countAs(censusOrdinary)
	}
}

// countAs moves the session to another group. Any goroutine may call it.
func (cl *Client) countAs(group uint32) {
	for was := cl.census.Load(); was != group && was != censusGone; was = cl.census.Load() {
		if cl.census.CompareAndSwap(was, group) {
			cl.e.clients.byGroup[group].Add(1)
			cl.e.clients.byGroup[was].Add(-1)
		}
	}
}

// countParked adds n to the blocked clients.
func (e *Engine) countParked(p *parked, n int64) {
	if e.Stats.blocked.Add(n); p.deadline != 0 {
		e.clients.timed.Add(n)
	}
}
