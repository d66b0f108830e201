package bus

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Transport makes the bus's connections, so that the bus needs to know neither certificates nor
// simulated networks.
type Transport interface {
	// Opened returns a listener for an address that is open already, or nil.
	Opened(addr string) net.Listener
	// Dial connects to another node's bus port, without TLS.
	Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error)
	// TLS returns the configurations for the next accepted and the next dialled bus connection.
	// nil means no encryption.
	TLS() (accept, dial *tls.Config)
	// HandshakeFailed reports a failed TLS handshake with another node, in either direction. It
	// may be called often.
	HandshakeFailed(peer string, err error)
	// OpenClientPort connects to a node's client port, with the rights of a replication link.
	OpenClientPort(ctx context.Context, n *model.NodeView) (*client.Conn, error)
}

// plainTCP is the Transport without TLS and passwords.
type plainTCP struct{}

func (plainTCP) Opened(string) net.Listener      { return nil }
func (plainTCP) TLS() (accept, dial *tls.Config) { return nil, nil }
func (plainTCP) HandshakeFailed(string, error)   {}

func (plainTCP) Dial(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	return d.DialContext(ctx, "tcp", addr)
}

func (t plainTCP) OpenClientPort(ctx context.Context, n *model.NodeView) (*client.Conn, error) {
	conn, err := client.Dial(ctx, net.JoinHostPort(n.Addr.IP, strconv.Itoa(int(n.Addr.Port))))
	return client.New(conn), err
}
