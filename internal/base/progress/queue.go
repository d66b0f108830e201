package progress

import (
	"net"
	"syscall"
)

// Queued returns how many bytes were written to conn that the peer's machine has not yet acknowledged, or 0 if that
// is unknown. A send buffer holds megabytes, so on a slow link they move long after the last Write has returned.
//
// Queued looks through wrappers that have a method NetConn, as tls.Conn does. A connection that is not a socket
// can give the number with a method Queued.
func Queued(conn net.Conn) (bytes int) {
	switch c := conn.(type) {
	case interface{ Queued() int }:
		return c.Queued()
	case interface{ NetConn() net.Conn }:
		return Queued(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { bytes = QueuedInSocket(int(fd)) })
		}
	}
	return bytes
}
