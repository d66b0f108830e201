package rawio

import (
	"crypto/tls"
	"io"
	"net"
)

// MaxTry is the most that TryWrite takes.
const MaxTry = 16 << 10

// Under returns the Conn that c is, or on which its TLS runs. Otherwise it returns nil.
func Under(c net.Conn) *Conn {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	d, _ := c.(*Conn)
	return d
}

// Ready reports whether TryWrite would take n bytes. d may be nil.
func (d *Conn) Ready(n int) bool {
	if d == nil || n > MaxTry || !d.writing.TryLock() {
		return false
	}
	d.writing.Unlock()
	return true
}

// TryWrite writes b to via, which is d or a layer on top of it, without waiting for the peer. Call it only if d
// is Ready. TLS cannot continue a write, so a goroutine sends what the socket does not take, before any later write.
func (d *Conn) TryWrite(via io.Writer, b []byte) (int, error) {
	d.writing.Lock()
	d.trying = true
	d.writing.Unlock()
	n, err := via.Write(b)
	d.writing.Lock()
	if d.trying = false; d.rest == nil {
		d.writing.Unlock()
		return n, err
	}
	go d.sendRest()
	return n, err
}

// sendRest takes over the lock writing from TryWrite.
func (d *Conn) sendRest() {
	if _, err := d.Conn.Write(d.rest); err != nil {
		d.Conn.Close() // nothing may follow the gap
	}
	d.rest = nil
	d.writing.Unlock()
}

// Flush waits until the socket has all that TryWrite has taken, or has failed. d may be nil.
func (d *Conn) Flush() {
	if d != nil {
		d.Write(nil)
	}
}
