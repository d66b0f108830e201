package netio

import (
	"container/list"
	"time"
)

// A full server takes a new connection on trial, because it may be a health check, an administrator, or another node that
// acts for its clients. Its Handler decides what it may do meanwhile. A trial ends when a place has become free, when the
// connection turns out to be a node's or an administrator's, or else with the refusal that a full server sends.
//
// If there are too many trials or administrators, the oldest gives way. So no flood of connections keeps out a health
// check or an administrator, who only need a moment. Administrators get at most half of the file descriptors for all of these.

const (
	maxTrials    = 1024
	maxReserve   = 16
	greetingTime = 500 * time.Millisecond // for the first bytes
	trialTime    = 5 * time.Second
	trialGrace   = 100 * time.Millisecond // before a trial gives way, so that a burst of connections do not displace each other
)

// overflow lists the connections beyond MaxClients, the oldest first. Server.mu guards it.
type overflow struct {
	trials, reserve list.List
	anyEnded        chan struct{} // see whenAnyEnded; may be nil
}

// overLimit is the state of such a connection. Only its goroutine uses it, except as noted.
type overLimit struct {
	since time.Time // the start of the trial
	timer *time.Timer

	// Server.mu guards these.
	in      *list.List
	element *list.Element
}

// OverLimit reports whether the connection has no place among MaxClients, and if so whether it is in the reserve. A place that
// becomes free changes the answer only between two calls of Feed. Like the next three methods, only its Handler calls it.
func (c *Conn) OverLimit() (over, reserved bool) {
	return c.over != nil, c.over != nil && c.over.since.IsZero()
}

// Reserve ends the trial of an administrator's connection, which may then stay.
func (c *Conn) Reserve() {
	s := c.s
	c.over.since = time.Time{}
	most := min(maxReserve, s.opt.Budget.Extra()/2)
	s.mu.Lock()
	c.listIn(&s.overflow.reserve)
	var oldest *Conn
	if s.overflow.reserve.Len() > most {
		oldest = s.overflow.reserve.Front().Value.(*Conn)
		oldest.listIn(nil)
	}
	s.mu.Unlock()

	if oldest != nil {
		oldest.tell("Closing, to make room for another administrator beyond maxclients, client")
		oldest.Close()
	}
}

// Rejected counts a connection over the limit that its Handler has refused.
func (c *Conn) Rejected() { c.s.rejected.Add(1) }

// Exempt takes the connection of another node out of the count for MaxClients, because its clients count there. It
// also gives it NodeQueryLimit.
func (c *Conn) Exempt() {
	c.endOverflow()
	c.uncount()
	c.fromNode = true
}

// Counted reports whether the connection has a place among MaxClients. Any goroutine may call it.
func (c *Conn) Counted() bool { return !c.uncounted.Load() }

func (c *Conn) uncount() {
	if c.Counted() {
		c.uncounted.Store(true)
		c.s.uncounted.Add(1)
	}
}

// listIn moves a connection over the limit to the end of a list, or to none. The caller holds Server.mu.
func (c *Conn) listIn(l *list.List) {
	o := c.over
	if o.in != nil {
		o.in.Remove(o.element)
	}
	o.in = l
	if l != nil {
		o.element = l.PushBack(c)
	}
}

func (c *Conn) endOverflow() {
	if c.over == nil {
		return
	}
	if c.over.timer != nil {
		c.over.timer.Stop()
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.listIn(nil)
	c.over = nil
}

// mayTry reports whether there is room for one more trial, if need be at the cost of another connection over the limit. It
// may wait for up to trialGrace, while later connections stay in the listener's backlog.
func (s *Server) mayTry() bool {
	o := &s.overflow
	giveUp := time.Now().Add(trialGrace)
	for {
		anyEnded := s.whenAnyEnded()
		hasFiles := s.opt.Budget.AdmitExtra()
		s.mu.Lock()
		fits, oldest := hasFiles && o.trials.Len() < maxTrials, o.nextToGo()
		if fits || oldest == nil {
			s.mu.Unlock()
			return fits
		}
		if left := min(trialGrace-time.Since(oldest.arrived), time.Until(giveUp)); left > 0 {
			s.mu.Unlock()
			select {
			case <-anyEnded:
			case <-time.After(left):
			}
			continue
		}
		oldest.listIn(nil)
		ended := s.whenEnded(oldest)
		s.mu.Unlock()

		s.rejected.Add(1)
		oldest.Close()
		return hasFiles || awaitEnd(ended) // its file descriptor is needed
	}
}

// nextToGo returns the connection that gives way to a new trial, or nil. Administrators are in the way only if other nodes'
// links have taken the descriptors for trials. The last one stays.
func (o *overflow) nextToGo() *Conn {
	switch {
	case o.trials.Len() > 0:
		return o.trials.Front().Value.(*Conn)
	case o.reserve.Len() > 1:
		return o.reserve.Front().Value.(*Conn)
	}
	return nil
}

// whenAnyEnded returns a channel that is closed when the next connection has ended.
func (s *Server) whenAnyEnded() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflow.anyEnded == nil {
		s.overflow.anyEnded = make(chan struct{})
	}
	return s.overflow.anyEnded
}

// limitTrial starts the time limits of a trial. A TLS handshake comes before that, because it may have to wait for its turn.
func (c *Conn) limitTrial() {
	c.over.since, c.over.timer = time.Now(), time.AfterFunc(greetingTime, c.Kick)
}

// checkTrial gives a connection over the limit a place if one is free. It refuses one whose trial has lasted too long, and then returns false.
func (c *Conn) checkTrial() bool {
	if c.s.hasRoom(int64(c.s.CountedConnections()) + 1) {
		c.endOverflow()
		c.uncounted.Store(false)
		c.s.uncounted.Add(-1)
	}
	if over, reserved := c.OverLimit(); !over || reserved {
		return true
	}
	limit := trialTime
	if in, _ := c.Traffic(); in == 0 {
		limit = greetingTime
	}
	if left := limit - time.Since(c.over.since); left > 0 {
		c.over.timer.Reset(left)
		return true
	}
	c.Rejected()
	c.Write([]byte(refusedFull))
	return false
}
