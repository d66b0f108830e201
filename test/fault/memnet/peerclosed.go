package memnet

import "slices"

// PeerClosed reports whether the end of the input has arrived, even behind unread data, as POLLRDHUP does.
func (c *conn) PeerClosed() bool {
	c.proc.lock()
	defer c.proc.host.net.mu.Unlock()
	return slices.ContainsFunc(c.inbox, func(s segment) bool { return s.end != nil && s.arrived() })
}
