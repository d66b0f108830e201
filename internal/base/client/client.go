// Package client calls a Skein, Redis or Valkey server. The tools use it, and so does a node that
// has a question for another node. Pools and retries are left to the caller.
//
// Read client.go (Conn), login.go, proxyport.go and tls.go (connecting), errors.go (error codes and redirects),
// and the parsers in nodes.go (CLUSTER NODES) and info.go (INFO). texts.go recognizes the messages
// that have no code.
package client

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/progress"
	"github.com/skeindb/skein/internal/base/resp"
)

// dialTimeout is how long a connection may take to be made.
const dialTimeout = 5 * time.Second

// Dial connects to host:port.
func Dial(ctx context.Context, addr string) (net.Conn, error) {
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
}

// Conn is a connection to a server. One goroutine uses it.
type Conn struct {
	net.Conn
	*resp.Reader

	// Renamed, if set, returns the name that rename-command has given to a command. A command that the
	// server does not know is sent again under that name. Such names are often secret, so set it only
	// for members of the caller's own cluster.
	Renamed func(command string) (name string, ok bool)

	watched *progress.Conn // wraps Conn; all transfers go through it
}

// New returns a Conn that uses conn. It sends nothing.
func New(conn net.Conn) *Conn {
	watched := progress.New(conn, 0)
	return &Conn{Conn: conn, Reader: resp.NewReader(watched), watched: watched}
}

// SetLimit makes reads and writes fail when no byte has moved in either direction for the given time. It replaces the
// deadlines, and lasts until one is set. 0 means no limit.
func (c *Conn) SetLimit(limit time.Duration) error { return c.watched.SetLimit(limit) }

// SetDeadline replaces the limit with a deadline.
func (c *Conn) SetDeadline(t time.Time) error { return c.watched.SetDeadline(t) }

// SetReadDeadline replaces the limit with a deadline for reads.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.watched.SetReadDeadline(t) }

// SetWriteDeadline replaces the limit with a deadline for writes.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.watched.SetWriteDeadline(t) }

// Mark returns a value that changes when bytes move. Any goroutine may call it.
func (c *Conn) Mark() progress.Mark { return c.watched.Mark() }

// NetConn returns the underlying connection, to which the limit does not apply.
func (c *Conn) NetConn() net.Conn { return c.Conn }

func (c *Conn) Write(b []byte) (int, error) { return c.watched.Write(b) }

// Read reads through the Reader, which has read ahead.
func (c *Conn) Read(b []byte) (int, error) { return c.Reader.Read(b) }

// On returns a Conn that uses conn, and logs in unless user and password are "". It closes conn
// if that fails.
func On(conn net.Conn, user, password string, limit time.Duration) (*Conn, error) {
	c := New(conn)
	if auth := resp.AuthArgs(user, password); auth != nil {
		if _, err := c.Ask(limit, auth...); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return c, nil
}

// Ask is Call after SetLimit: a large request or reply may take longer than the limit, as long as it moves.
func (c *Conn) Ask(limit time.Duration, args ...string) (resp.Reply, error) {
	if err := c.SetLimit(limit); err != nil {
		return resp.Reply{}, err
	}
	return c.Call(args...)
}

// Call sends a command and returns its reply, under the limit or deadline that the connection has. An error
// reply is also returned as an error (see Refused). After any other error, close the connection.
func (c *Conn) Call(args ...string) (resp.Reply, error) {
	v, err := c.Send(args...)
	if err == nil {
		err = v.Err()
	}
	return v, err
}

// Send is like Call, but returns an error only if the connection fails.
func (c *Conn) Send(args ...string) (resp.Reply, error) {
	v, err := c.Do(c.watched, args...)
	if err == nil && c.Renamed != nil && Is(v.Err(), UnknownCommand) {
		if name, ok := c.Renamed(args[0]); ok && !strings.EqualFold(name, args[0]) {
			return c.Do(c.watched, append([]string{name}, args[1:]...)...)
		}
	}
	return v, err
}

// SendEncoded is like Send for a command that is already in RESP. It ignores Renamed.
func (c *Conn) SendEncoded(command []byte) (resp.Reply, error) {
	if _, err := c.Write(command); err != nil {
		return resp.Reply{}, err
	}
	return c.Next()
}

// Addr completes the address of a node as people type it: ":7000" is on this machine, and
// the port is 6379 if none is named. An IPv6 address without brackets is taken to end with a
// port if its last group is a decimal number of four or five digits, as in CLUSTER NODES.
func Addr(text string) string {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "6379"
		if h, p, err := net.SplitHostPort(Bracket(text)); err == nil && net.ParseIP(h) != nil && len(p) >= 4 && strings.Trim(p, "0123456789") == "" {
			host, port = h, p
		}
	}
	if host == "" {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// Bracket turns an address as servers print it, "::1:7000", into one that can be dialed,
// "[::1]:7000". It leaves other addresses as they are.
func Bracket(addr string) string {
	i := strings.LastIndexByte(addr, ':')
	if i < 0 || strings.HasPrefix(addr, "[") {
		return addr
	}
	return net.JoinHostPort(addr[:i], addr[i+1:])
}
