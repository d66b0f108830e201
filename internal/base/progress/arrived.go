package progress

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
)

// Arrived reads as much of a stream as has arrived. A plain socket does that by itself, but TLS returns one record for each call.
// The zero value reads once. One goroutine may use it.
type Arrived struct {
	socket syscall.RawConn // below TLS; nil without
	skip   int             // reads until it looks at the socket again
}

const (
	// twoRecords is more than two TLS records take. With so much in the socket, a read cannot wait for long, even if one of them has no data.
	twoRecords = 2 * (18 << 10)
	// lookEvery keeps the cost of a light load down.
	lookEvery = 16
)

// NewArrived returns the Arrived of a connection. It looks through wrappers as Queued does.
func NewArrived(conn any) (a Arrived) {
	for secure := false; ; {
		switch c := conn.(type) {
		case *tls.Conn:
			conn, secure = c.NetConn(), true
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		case syscall.Conn:
			if secure {
				a.socket, _ = c.SyscallConn() // only a closed connection has none
			}
			return a
		default:
			return a
		}
	}
}

// Read is r.Read, and reads on while that needs no wait. r is the connection, or has all its bytes in their order.
func (a *Arrived) Read(r io.Reader, b []byte) (n int, err error) {
	n, err = r.Read(b)
	if a.socket == nil {
		return n, err
	}
	if a.skip > 0 && n < twoRecords/4 {
		a.skip--
		return n, err
	}

	a.skip = lookEvery
	for err == nil && n < len(b) && a.unread() >= twoRecords {
		var more int
		more, err = r.Read(b[n:])
		n, a.skip = n+more, 0
	}
	return n, err
}

func (a *Arrived) unread() (bytes int) {
	a.socket.Control(func(fd uintptr) { bytes = unreadInSocket(int(fd)) })
	return bytes
}
