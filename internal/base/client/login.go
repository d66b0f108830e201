package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"
)

// ReplyTime is how long a tool that works on a whole data set waits for a silent server.
const ReplyTime = time.Minute

// Login says how to connect to any node of a cluster.
type Login struct {
	User, Password string
	Dial           DialFunc
	Flags          string // for Suggest
}

// Open connects to addr and logs in. The connection is closed when ctx ends.
func (l Login) Open(ctx context.Context, addr string) (*Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := l.Dial(dialing, addr)
	if err != nil {
		return nil, err
	}
	c, err := On(&boundConn{Conn: conn, unbind: context.AfterFunc(ctx, func() { conn.Close() })}, l.User, l.Password, dialTimeout)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// Info returns the fields of INFO.
func (c *Conn) Info(sections ...string) (map[string]string, error) {
	v, err := c.Ask(ReplyTime, append([]string{"INFO"}, sections...)...)
	return Fields(v.Text()), err
}

// Nodes returns what the node at addr knows of its cluster, or nil if it is a standalone server.
// A proxy port leads to the cluster behind it.
func (l Login) Nodes(ctx context.Context, addr string) ([]Node, error) {
	addr, err := l.Resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := l.Open(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	info, err := c.Info()
	if err != nil {
		return nil, fmt.Errorf("%s: INFO: %w", addr, err)
	}
	if info["redis_mode"] == "sentinel" || info["server_mode"] == "sentinel" {
		return nil, fmt.Errorf("%s is a sentinel; name a server instead", addr)
	}
	if info["cluster_enabled"] != "1" {
		return nil, nil
	}
	v, err := c.Ask(ReplyTime, "CLUSTER", "NODES")
	if err != nil {
		return nil, fmt.Errorf("%s: CLUSTER NODES: %w", addr, err)
	}
	return ParseNodes(v.Text(), addr)
}

// boundConn is a connection that a context closes.
type boundConn struct {
	net.Conn
	unbind func() bool
	heard  bool // the server has sent something
}

// NetConn returns the underlying connection.
func (c *boundConn) NetConn() net.Conn { return c.Conn }

func (c *boundConn) secure() bool {
	_, ok := c.Conn.(*tls.Conn)
	return ok
}

// Read explains a connection that ends before its first reply, as TLS and its absence make it do.
func (c *boundConn) Read(p []byte) (int, error) {
	const tlsAlert = 21 // the type of a record; no reply begins with it
	n, err := c.Conn.Read(p)
	switch {
	case c.heard:
	case HandshakeRefused(err):
		return 0, TLSError{err, "the server requires a client certificate that it trusts; give one with --cert and --key"}
	case !c.secure() && (n > 0 && p[0] == tlsAlert || err == io.EOF || errors.Is(err, syscall.ECONNRESET)):
		return 0, TLSError{cmp.Or(err, io.EOF), "the server closed the connection without a reply. If it requires TLS, add --tls or write its address with rediss://"}
	}
	c.heard = c.heard || n > 0
	return n, err
}

func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

// KeepClusterErrors exempts the connection from hide-cluster-errors. Call it before using keys. It has no
// effect on other servers.
func (c *Conn) KeepClusterErrors(limit time.Duration) error {
	if _, err := c.Ask(limit, "INFO", "proxy"); !Refused(err) {
		return err
	}
	return nil
}
