//go:build linux || darwin

package bus

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/rawio"
)

// limitUnsent keeps a backlog in the outbox, where a ping can pass it, and out of the kernel's send
// buffer. conn may be nil. If the kernel refuses, pings only wait longer on a full link.
func limitUnsent(conn net.Conn) {
	if simulated, ok := conn.(interface{ LimitUnsent(bytes int) }); ok {
		simulated.LimitUnsent(writeBytes)
	}
	if socket := rawio.System(conn); socket != nil {
		socket.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, writeBytes) })
	}
}
