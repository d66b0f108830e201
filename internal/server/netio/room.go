package netio

import (
	"slices"
	"time"
)

// When the client port is full, a new connection takes the place of one that has not logged in. Otherwise
// idle connections without a password could keep out clients and replicas.

const (
	// loginGrace is how long a client keeps its place without a login, so that a burst of clients
	// do not displace each other.
	loginGrace = time.Second
	// displaceWait limits the wait for the file descriptor of a displaced connection.
	displaceWait = time.Second
)

// hasRoom reports whether the server may have n connections.
func (s *Server) hasRoom(n int64) bool {
	if s.opt.Settings != nil {
		if most := s.opt.Settings().MaxClients; most > 0 && n > int64(most) {
			return false
		}
	}
	return s.opt.Budget.AdmitClient()
}

// FileRoom returns for how many CountedConnections the limit on open files has room, besides the links of other nodes and
// the connections to other ports.
func (s *Server) FileRoom() int {
	s.mu.Lock()
	over := s.overflow.trials.Len() + s.overflow.reserve.Len()
	s.mu.Unlock()
	return max(s.CountedConnections()+over+s.opt.Budget.Free(), 1)
}

// listStrangers notes which of the connections may be displaced.
func (s *Server) listStrangers(conns []*Conn) {
	var list []*Conn
	for _, c := range conns {
		if c.lateForLogin(loginGrace) {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b *Conn) int { return a.arrived.Compare(b.arrived) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strangers = list
}

// displaceStranger closes the oldest connection without a login, and reports whether a place is free now.
func (s *Server) displaceStranger() bool {
	c, ended := s.takeStranger()
	if c == nil {
		return false
	}
	c.tell("Closing, to make room and for lack of a login, client")
	c.Close()
	return awaitEnd(ended)
}

// whenEnded returns a channel that is closed when an open connection has ended. The caller holds mu.
func (s *Server) whenEnded(c *Conn) <-chan struct{} {
	if s.displaced == nil {
		s.displaced = map[*Conn]chan struct{}{}
	}
	if s.displaced[c] == nil {
		s.displaced[c] = make(chan struct{})
	}
	return s.displaced[c]
}

// awaitEnd waits for such a channel, and reports whether it was closed in time.
func awaitEnd(ended <-chan struct{}) bool {
	select {
	case <-ended:
		return true
	case <-time.After(displaceWait):
		return false
	}
}

// takeStranger returns the oldest listed connection that still has no login, or nil, and a channel that
// is closed when the connection has ended.
func (s *Server) takeStranger() (*Conn, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.strangers) > 0 {
		c := s.strangers[0]
		s.strangers = s.strangers[1:]
		if _, open := s.conns[c]; open && s.displaced[c] == nil && c.lateForLogin(loginGrace) {
			return c, s.whenEnded(c)
		}
	}
	return nil, nil
}
