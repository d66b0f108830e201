package netio

// Hangup returns a channel that is closed when the client has closed its side. It is for a
// Handler that waits within Feed, while nobody reads for it. Connections that no loop serves
// have no such channel, and return nil: ask Gone from time to time.
func (c *Conn) Hangup() <-chan struct{} {
	k := c.sock
	if k == nil {
		return nil
	}
	k.loop.mu.Lock()
	defer k.loop.mu.Unlock()
	if k.hangup == nil {
		k.hangup = make(chan struct{})
		if k.hungUp {
			close(k.hangup)
		}
	}
	return k.hangup
}

// hangUp records that the poller has reported the end of the input. The caller holds loop.mu.
func (k *socket) hangUp() {
	if !k.hungUp && k.hangup != nil {
		close(k.hangup)
	}
	k.hungUp = true
}

// Gone reports whether the connection is closed, or the client has closed its side.
func (c *Conn) Gone() bool {
	gone := c.closed.Load()
	c.control(func(fd int) { gone = gone || peerClosed(fd) })
	return gone
}
