// Package client speaks to servers of any kind as a client: for commands of skein that look at
// nodes, or change them, from outside.
package client

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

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
}

// Read reads through the Reader, which has read ahead.
func (c *Conn) Read(b []byte) (int, error) { return c.Reader.Read(b) }

// On begins to talk over conn, and logs in unless user and password are "". It closes conn
// if that fails.
func On(conn net.Conn, user, password string, limit time.Duration) (*Conn, error) {
	c := &Conn{conn, resp.NewReader(conn)}
	if auth := resp.AuthArgs(user, password); auth != nil {
		if _, err := c.Ask(limit, auth...); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return c, nil
}

// Ask sends a command and returns its reply, within the limit. An error reply is an error
// (Refused); after any other the connection is done for.
func (c *Conn) Ask(limit time.Duration, args ...string) (resp.Reply, error) {
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return resp.Reply{}, err
	}
	v, err := c.Do(c.Conn, args...)
	if err == nil {
		err = v.Err()
	}
	return v, err
}

// Refused reports whether err is the reply of a server that can be asked again.
func Refused(err error) bool { return errors.As(err, new(resp.ReplyError)) }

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

// Fields returns the "name:value" lines of INFO.
func Fields(text string) map[string]string {
	m := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":"); ok {
			m[name] = value
		}
	}
	return m
}

// Keyspace returns one number of each database that has keys, such as "keys" or "expires", from
// the fields of INFO.
func Keyspace(info map[string]string, what string) map[int]int64 {
	counts := map[int]int64{}
	for name, value := range info {
		number, ok := strings.CutPrefix(name, "db")
		db, err := strconv.Atoi(number)
		if !ok || err != nil {
			continue
		}
		for pair := range strings.SplitSeq(value, ",") {
			if text, ok := strings.CutPrefix(pair, what+"="); ok {
				counts[db], _ = strconv.ParseInt(text, 10, 64)
			}
		}
	}
	return counts
}

// KeyspaceTotal returns the sum of such a number over all databases.
func KeyspaceTotal(info map[string]string, what string) (total int64) {
	for _, n := range Keyspace(info, what) {
		total += n
	}
	return total
}
