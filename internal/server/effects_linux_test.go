package server

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOptionsOfSockets(t *testing.T) {
	// options starts a server in this process, connects, and describes the server's sockets on its client port.
	options := func(t *testing.T, setting ...string) string {
		s := startNode(t, "cluster-enabled", "no", strings.TrimPrefix(setting[0], "--"), setting[1])
		port := int(s.Config.Port.Get())
		c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		(&peer{c, bufio.NewReader(c)}).raw(t, "PING")

		var found []string
		for fd := range 4096 {
			addr, _ := unix.Getsockname(fd)
			if local, ok := addr.(*unix.SockaddrInet4); ok && local.Port == port {
				found = append(found, describeSocket(fd))
			}
		}
		return strings.Join(found, ", ")
	}
	effect(t, "tcp-keepalive", map[string]string{"0": "no probes", "60": "probes after 60 s, every 20 s"}, options)
	effect(t, "tcp-backlog", map[string]string{"17": "backlog 17", "100": "backlog 100"}, options)
}

func describeSocket(fd int) string {
	option := func(level, name int) int {
		value, _ := unix.GetsockoptInt(fd, level, name)
		return value
	}
	if option(unix.SOL_SOCKET, unix.SO_ACCEPTCONN) != 0 {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint("backlog ", info.Sacked) // a listener reports it in this field
	}
	if _, err := unix.Getpeername(fd); err != nil {
		return "not connected" // it reserves the port for the test
	}
	if option(unix.SOL_SOCKET, unix.SO_KEEPALIVE) == 0 {
		return "no probes"
	}
	return fmt.Sprintf("probes after %d s, every %d s", option(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE), option(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL))
}
