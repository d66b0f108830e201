package engine

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command/clientinfo"
	"github.com/skeindb/skein/internal/command/clients"
)

// sessionList has the open sessions.
type sessionList struct {
	mu       sync.Mutex
	byID     map[int64]*Session
	accounts clients.Accounts

	timed atomic.Int64 // those that are blocked with a timeout
}

func (c *sessionList) add(s *Session) {
	c.mu.Lock()
	c.byID[s.Client.ID] = s
	c.mu.Unlock()
}

func (c *sessionList) remove(s *Session) {
	c.mu.Lock()
	if c.byID[s.Client.ID] == s {
		c.accounts.Leave(&s.Client)
	}
	delete(c.byID, s.Client.ID)
	c.mu.Unlock()
}

// rebook calls change, which gives the session another user or kind.
func (c *sessionList) rebook(s *Session, change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[s.Client.ID] == s {
		c.accounts.Leave(&s.Client)
		defer c.accounts.Enter(&s.Client)
	}
	change()
}

// each yields the clients. The caller holds mu.
func (c *sessionList) each(yield func(*clients.Client) bool) {
	for _, s := range c.byID {
		if !yield(&s.Client) {
			return
		}
	}
}

// Usage returns what each user has used of the node. O(clients).
func (e *Engine) Usage() map[string]clients.Usage {
	e.clients.mu.Lock()
	defer e.clients.mu.Unlock()
	return e.clients.accounts.Sum(e.clients.each)
}

func (c *sessionList) resetUsage() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accounts.Reset(c.each)
}

// Clients returns the open sessions, sorted by id.
func (e *Engine) Clients() []*Session {
	e.clients.mu.Lock()
	out := make([]*Session, 0, len(e.clients.byID))
	for _, s := range e.clients.byID {
		out = append(out, s)
	}
	e.clients.mu.Unlock()
	slices.SortFunc(out, func(a, b *Session) int { return int(a.Client.ID - b.Client.ID) })
	return out
}

// Client returns the session with the given id, nil if there is none.
func (e *Engine) Client(id int64) *Session {
	e.clients.mu.Lock()
	defer e.clients.mu.Unlock()
	return e.clients.byID[id]
}

// ClientCount returns the number of open sessions.
func (e *Engine) ClientCount() int {
	e.clients.mu.Lock()
	defer e.clients.mu.Unlock()
	return len(e.clients.byID)
}

// KillAll closes all connections. Commands that wait for the end of a pause give up at
// once.
func (e *Engine) KillAll() {
	for _, s := range e.Clients() {
		s.Client.Kill()
	}
	e.Gates.WakeAll()
}

// begin is Client.Begin, but ends the session if that fails.
func (s *Session) begin() bool {
	alive := s.Client.Begin()
	if !alive {
		s.replies.closeAfterSending()
	}
	return alive
}

// awaitStopped returns when a killed session no longer runs anything and, if it was
// blocked, nobody serves it any more. It also returns when by, the session that waits, is
// itself killed. The caller holds no locks.
func (s *Session) awaitStopped(by *Session) {
	s.Client.AwaitRest(&by.Client)
	s.blocked.own.Lock()
	//lint:ignore SA2001 whoever serves it has seen that it was killed
	s.blocked.own.Unlock()
}

// KillClients closes connections for a command of s. If s is among them, it closes after the reply.
// When KillClients returns, the others run nothing any more. In a transaction it does not wait for
// that: nothing else runs then, and a command that waits for its locks cannot stop.
func (s *Session) KillClients(victims []*Session) {
	caller := s.FindClient(s.Client.ClientID()) // not s, if that is a link
	for _, v := range victims {
		if v == s {
			s.replies.closeAfterSending()
		} else if v == caller {
			v.Client.Dismiss()
		} else {
			v.Client.Kill()
			v.Client.Leave()
		}
	}
	for _, v := range victims {
		if v != s && !s.ctx.Global {
			v.awaitStopped(s)
		}
	}
}

// Info describes the connection. me is the session that asks, on whose goroutine this runs, or nil.
func (s *Session) Info(me *Session) clientinfo.Info {
	if s == me {
		return s.describeSelf()
	}
	return s.Client.Describe(nil, me != nil && me.Dispatcher() != nil)
}

// describeSelf is Info for the session's own command.
func (s *Session) describeSelf() clientinfo.Info {
	s.showQueue()
	return s.Client.Describe(&s.ctx, s.Dispatcher() != nil)
}

// Census holds numbers of connections.
type Census struct {
	Clients, Replicas            int
	Subscribers, Watching, Timed int // among Clients; Timed are blocked with a timeout
}

// Census counts the connections. O(1).
func (e *Engine) Census() Census {
	c := Census{Watching: e.Watches.Watchers(), Timed: int(e.clients.timed.Load())}
	c.Clients, c.Subscribers, c.Replicas = e.roster.Count()
	return c
}

// countParked adds n to the blocked clients.
func (e *Engine) countParked(p *parked, n int64) {
	e.Stats.AddBlocked(n)
	if p.deadline != 0 {
		e.clients.timed.Add(n)
	}
}
