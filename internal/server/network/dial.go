package network

import (
	"context"
	"net"
	"net/netip"
	"strconv"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/server/tlsconf"
)

// Dialer connects to other servers, from bind-source-addr and with TLS where the configuration
// asks for it.
type Dialer struct {
	Config *config.Config
	TLS    *tlsconf.Provider
	// Connect makes the underlying connection, normally by d.DialContext.
	Connect func(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error)
}

// Primary connects to a primary.
func (d *Dialer) Primary(ctx context.Context, host string, port int) (net.Conn, error) {
	return d.Dial(ctx, host, strconv.Itoa(port), d.Config.TLSReplication.Get(), d.Config.ReplMPTCP.Get())
}

// MigrationTarget connects to the server to which keys or slots are migrated.
func (d *Dialer) MigrationTarget(ctx context.Context, host, port string) (net.Conn, error) {
	return d.Dial(ctx, host, port, d.Config.TLSCluster.Get(), false)
}

// Dial connects to a server, with TLS if secure is set and with MPTCP if multipath is.
func (d *Dialer) Dial(ctx context.Context, host, port string, secure, multipath bool) (net.Conn, error) {
	nd := net.Dialer{KeepAlive: -1}
	nd.SetMultipathTCP(multipath)
	if src := d.Config.BindSourceAddr.Get(); src != "" {
		if ip, err := netip.ParseAddr(src); err == nil {
			nd.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
		}
	}

	connect := func(priority bool) (net.Conn, error) {
		conn, err := d.Connect(ctx, &nd, net.JoinHostPort(host, port))
		if err != nil || !secure {
			return conn, err
		}
		return d.TLS.Handshake(ctx, rawio.Wrap(conn), priority)
	}

	conn, err := connect(true)
	if tlsconf.RefusesPriority(err) {
		return connect(false)
	}
	return conn, err
}
