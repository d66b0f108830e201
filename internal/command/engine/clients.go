package engine

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// clients are the open sessions.
type clients struct {
	mu   sync.Mutex
	byID map[int64]*Session

	byGroup [censusGone + 1]atomic.Int64 // see census.go
	timed   atomic.Int64

	quiet   sync.Cond // signalled when a killed session has stopped
	quietMu sync.Mutex
}

func (c *clients) init() {
	c.byID = map[int64]*Session{}
	c.quiet.L = &c.quietMu
}

func (c *clients) add(s *Session) {
	c.mu.Lock()
	c.byID[s.ID] = s
	c.mu.Unlock()
}

func (c *clients) remove(s *Session) {
	c.mu.Lock()
	delete(c.byID, s.ID)
	c.mu.Unlock()
}

// Clients returns the open sessions, sorted by id.
func (e *Engine) Clients() []*Session {
	e.clients.mu.Lock()
	out := make([]*Session, 0, len(e.clients.byID))
	for _, s := range e.clients.byID {
		out = append(out, s)
	}
	e.clients.mu.Unlock()
	slices.SortFunc(out, func(a, b *Session) int { return int(a.ID - b.ID) })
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

// Name returns the name set with CLIENT SETNAME. Any goroutine may call it.
func (cl *Client) Name() string {
	cl.shown.mu.Lock()
	defer cl.shown.mu.Unlock()
	return cl.shown.name
}

// User returns the name under which the client has logged in. Only its own goroutine may
// call it.
func (cl *Client) User() string { return cl.login.user }

// Local reports whether the client is on this machine: on a unix socket or on
// the loopback interface.
func (cl *Client) Local() bool {
	if cl.forwarded() {
		return false
	}
	if cl.conn.Unix() {
		return true
	}
	host, _, err := net.SplitHostPort(cl.conn.RemoteAddr())
	return err == nil && (host == "127.0.0.1" || host == "::1")
}

// Killed reports whether Kill was called.
func (cl *Client) Killed() bool { return cl.kill.Load() }

// Kill closes the connection at once, from any goroutine. A running command may still go
// on: see awaitStopped.
func (cl *Client) Kill() {
	cl.kill.Store(true)
	cl.countAs(censusGone)
	cl.e.clients.wake()
	cl.conn.Close()
}

func (c *clients) wake() {
	c.quietMu.Lock()
	c.quiet.Broadcast()
	c.quietMu.Unlock()
}

// KillAll closes all connections. Commands that wait for the end of a pause give up at
// once.
func (e *Engine) KillAll() {
	for _, s := range e.Clients() {
		s.Kill()
	}
	e.Gates.WakeAll()
}

// begin marks the session as running commands, and reports whether it may run them. rest removes the
// mark when they have finished or start to wait. Only the session's goroutine calls them.
func (x *executor) begin() bool {
	x.busy.Store(true)
	if x.kill.Load() {
		x.replies.closeAfterSending()
		x.rest()
		return false
	}
	return true
}

func (cl *Client) rest() {
	cl.busy.Store(false)
	if cl.kill.Load() {
		cl.e.clients.wake()
	}
}

// awaitStopped returns when a killed session no longer runs anything and, if it was
// blocked, nobody serves it any more. It also returns when by, the session that waits, is
// itself killed. The caller holds no locks.
func (s *Session) awaitStopped(by *Session) {
	c := &s.e.clients
	c.quietMu.Lock()
	for s.busy.Load() && !by.kill.Load() {
		c.quiet.Wait()
	}
	c.quietMu.Unlock()
	s.blocked.own.Lock()
	//lint:ignore SA2001 whoever serves it has seen that it was killed
	s.blocked.own.Unlock()
}

// Library returns the client library's name as set with CLIENT SETINFO. Any goroutine may call it.
func (cl *Client) Library() string {
	cl.shown.mu.Lock()
	defer cl.shown.mu.Unlock()
	return cl.shown.libName
}

// KillClients closes connections for a command of s. If s is among them, it closes after the reply.
// When KillClients returns, the others run nothing any more. In a transaction it does not wait for
// that: nothing else runs then, and a command that waits for its locks cannot stop.
func (s *Session) KillClients(victims []*Session) {
	caller := s.FindClient(s.ClientID()) // not s, if that is a link
	for _, v := range victims {
		if v == s {
			s.replies.closeAfterSending()
		} else if v == caller {
			v.Dismiss()
		} else {
			v.Kill()
			v.leave()
		}
	}
	for _, v := range victims {
		if v != s && !s.ctx.Global {
			v.awaitStopped(s)
		}
	}
}
