package memnet

import "slices"

// PeerClosed reports whether the end of the input has arrived, even behind unread data, as POLLRDHUP does.
func (c *conn) PeerClosed() bool {
	c.proc.lock()
	defer c.proc.host.net.mu.Unlock()
	return slices.ContainsFunc(c.inbox, func(s segment) bool { return s.end != nil && s.arrived() })
}

// Unread returns how many bytes have arrived and have not been read, as FIONREAD does.
func (c *conn) Unread() (bytes int) {
	c.proc.lock()
	defer c.proc.host.net.mu.Unlock()
	for _, s := range c.inbox {
		if s.arrived() {
			bytes += len(s.data)
		}
	}
	return bytes
}
