package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// login is what a new connection must be told to continue the session.
type login struct {
	user, password string
	db             int
	resp3          bool
}

// session is a connection to a server, or to the nodes of a cluster in turn. It reconnects when
// needed, but never sends a command twice. One goroutine uses it.
type session struct {
	ctx    context.Context // when it ends, the connection is closed and the call returns errInterrupted
	dial   client.DialFunc
	addr   string
	state  login
	follow bool // follow redirects

	onRedirect func(slot, addr string) // may be nil
	onPush     func(resp.Reply)        // may be nil
	onRefusal  func(error)             // if not nil, a refused AUTH, SELECT or HELLO is not fatal

	conn *client.Conn
	tx   transaction
	used time.Time // when the last reply arrived

	fresh    bool // keepClusterErrors has not seen this connection
	answered bool // some command has got a reply
}

const (
	// loginTime is the longest wait for a reply before the first command.
	loginTime = 10 * time.Second
	// maxRedirects is how many redirects one command follows.
	maxRedirects = 16
	// idleTime is how long a connection may be unused before it is checked. Servers close idle
	// connections after a second at the earliest.
	idleTime = 200 * time.Millisecond
)

var errInterrupted = errors.New("interrupted")

// dialError is a failure to connect. No command was sent.
type dialError struct {
	addr string
	err  error
}

func (e *dialError) Error() string {
	if op, ok := errors.AsType[*net.OpError](e.err); ok {
		return fmt.Sprintf("cannot connect to %s: %v", e.addr, op.Err)
	}
	return fmt.Sprintf("cannot connect to %s: %v", e.addr, e.err)
}

// at returns a new session with the same login for one node. It speaks RESP2 and prints nothing.
func (s *session) at(addr string) *session {
	other := &session{ctx: s.ctx, dial: s.dial, addr: addr, state: s.state}
	other.state.resp3 = false
	if s.onRefusal != nil {
		other.onRefusal = func(error) {}
	}
	return other
}

func (s *session) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
		s.tx.lost = s.tx.open || s.tx.watching
	}
}

// connect makes sure that there is a connection, logged in and on the right database.
func (s *session) connect() error {
	if s.conn != nil {
		return nil
	}
	conn, err := s.dial(s.ctx, s.addr)
	if s.ctx.Err() != nil && err != nil {
		return errInterrupted
	} else if err != nil {
		return &dialError{s.addr, err}
	}
	s.conn = client.New(conn)
	s.conn.MaxBytes = math.MaxInt64
	conn.SetDeadline(time.Now().Add(loginTime))
	var steps [][]string
	if auth := resp.AuthArgs(s.state.user, s.state.password); auth != nil {
		steps = append(steps, auth)
	}
	if s.state.db != 0 {
		steps = append(steps, []string{"SELECT", strconv.Itoa(s.state.db)})
	}
	if s.state.resp3 {
		steps = append(steps, []string{"HELLO", "3"})
	}
	for _, args := range steps {
		v, err := s.send(args...)
		if err != nil {
			return err
		}
		if v.Err() == nil {
			continue
		}
		what := args[0]
		if what != "AUTH" {
			what += " " + args[1]
		}
		err = fmt.Errorf("%s failed: %w", what, v.Err())
		if s.onRefusal == nil {
			s.hangUp()
			return err
		}
		s.onRefusal(err)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil { // a command may take as long as it likes
		return err
	}
	s.fresh = true
	return nil
}

// keepClusterErrors exempts a new connection from hide-cluster-errors, so that it gets redirects. A named user is left
// out: it may lack the right, and would find a command in ACL LOG that it has not sent.
func (s *session) keepClusterErrors() error {
	due := s.fresh && s.follow && (s.state.user == "" || s.state.user == "default")
	s.fresh = false
	if !due {
		return nil
	}

	v, err := s.send("INFO", "proxy")
	if client.Is(v.Err(), client.TooManyClients) || client.HasCode(v.Err(), "DENIED") {
		s.hangUp() // as the server has done; the user's command is to get that reply
		return s.connect()
	}
	return err
}

// dropIfClosed hangs up if the server has closed the connection while it was idle. That has to be
// found out before a command is sent: afterwards nobody knows whether the command ran.
func (s *session) dropIfClosed() {
	if s.conn == nil || time.Since(s.used) < idleTime {
		return
	}
	s.conn.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
	_, err := s.conn.Peek(1)
	s.conn.SetReadDeadline(time.Time{})
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.hangUp()
	}
}

// use calls work, which reads and writes the connection, and hangs up if that fails or is interrupted.
func (s *session) use(work func(*client.Conn) error) error {
	conn := s.conn
	stop := context.AfterFunc(s.ctx, func() { conn.Close() })
	err := work(conn)
	if !stop() || err != nil {
		s.hangUp()
		if s.ctx.Err() != nil {
			return errInterrupted
		}
		return err
	}
	s.used = time.Now()
	return nil
}

// send sends a command once on the open connection and returns the reply.
func (s *session) send(args ...string) (v resp.Reply, err error) {
	name, plain := strings.ToLower(args[0]), false
	err = s.use(func(c *client.Conn) error {
		_, plain = c.Conn.(*net.TCPConn)
		if _, err := c.Write(resp.AppendCommandStrings(nil, args...)); err != nil {
			return err
		}
		for {
			if v, err = c.Next(); err != nil || v.Kind != resp.Push {
				return err
			}
			if len(v.Elems) > 0 && v.Elems[0].Text() == name {
				return nil // in RESP3, SUBSCRIBE and its relatives are answered with pushes
			}
			if s.onPush != nil {
				s.onPush(v)
			}
		}
	})
	if err != nil && err != errInterrupted {
		err = fmt.Errorf("lost the connection to %s before the reply to %s, which may or may not have run: %w", s.addr, strings.ToUpper(name), err)
		if plain && !s.answered {
			err = fmt.Errorf("%w. If the server requires TLS, add --tls", err)
		}
	}
	s.answered = s.answered || err == nil
	return v, err
}

// query sends a command of the tool's own to this node. An error reply is an error.
func (s *session) query(args ...string) (resp.Reply, error) {
	s.dropIfClosed()
	if err := s.connect(); err != nil {
		return resp.Reply{}, err
	}
	v, err := s.send(args...)
	if err == nil && v.Err() != nil {
		err = fmt.Errorf("%s: %s: %w", s.addr, args[0], v.Err())
	}
	return v, err
}

// pipeline sends n encoded commands at once and returns their replies. If limit is not 0, it is
// the longest wait for each reply.
func (s *session) pipeline(commands []byte, n int, limit time.Duration) ([]resp.Reply, error) {
	if n == 0 {
		return nil, nil
	}
	s.dropIfClosed()
	if err := s.connect(); err != nil {
		return nil, err
	}
	replies := make([]resp.Reply, 0, n)
	err := s.use(func(c *client.Conn) error {
		written := make(chan error, 1)
		go func() { // the server may stop reading until its replies are read
			_, err := c.Write(commands)
			written <- err
		}()
		defer c.SetReadDeadline(time.Time{})
		for len(replies) < n {
			if limit > 0 {
				c.SetReadDeadline(time.Now().Add(limit))
			}
			v, err := c.Next()
			if err != nil {
				return fmt.Errorf("%s answered only %d of %d commands; the others may or may not have run: %w", s.addr, len(replies), n, err)
			}
			if v.Kind != resp.Push {
				replies = append(replies, v)
			}
		}
		return <-written
	})
	return replies, err
}

// ask sends a user's command and returns the reply. It follows redirects, except in the middle of
// a transaction: there it returns the redirect, and the server refuses EXEC.
func (s *session) ask(args []string) (v resp.Reply, err error) {
	name := strings.ToLower(args[0])
	s.dropIfClosed()
	if err := s.tx.refuse(name); err != nil {
		return v, err
	}
	var first []string // commands that must precede it after a redirect
	for range maxRedirects {
		if err := s.connect(); err != nil {
			return v, err
		}
		if mayUseKeys(args) {
			if err := s.keepClusterErrors(); err != nil {
				return v, err
			}
		}
		for _, command := range first {
			if v, err = s.send(command); err != nil {
				return v, err
			} else if v.Err() != nil {
				s.hangUp()
				return v, fmt.Errorf("%s: %s: %w", s.addr, command, v.Err())
			}
		}
		if s.tx.open {
			s.tx.lost = false // MULTI was repeated on this connection
		}
		if v, err = s.send(args...); err != nil {
			if name == "exec" {
				s.tx = transaction{}
			}
			return v, err
		}
		to, redirected := s.redirect(v)
		if !redirected || !s.follow || !s.tx.movable() {
			s.remember(name, args, v)
			s.tx.record(name, v.Err() == nil)
			return v, nil
		}
		if s.onRedirect != nil {
			s.onRedirect(strconv.Itoa(to.Slot), to.Addr)
		}
		s.hangUp()
		s.addr, first = to.Addr, nil
		if to.Ask {
			first = append(first, "ASKING") // it lasts until the end of a transaction
		}
		if s.tx.open {
			first = append(first, "MULTI")
		}
	}
	return v, errors.New("redirected too often")
}

// mayUseKeys is false for the commands with which people examine or rescue a server, and which must reach it alone.
func mayUseKeys(args []string) bool {
	switch strings.ToLower(args[0]) {
	case "acl", "auth", "client", "cluster", "command", "config", "debug", "function", "hello", "info", "latency", "script", "sentinel", "shutdown", "slowlog":
		return false
	case "multi", "dbsize", "flushall", "flushdb", "randomkey":
		return true
	}
	return len(args) > 1
}

// remember notes what a command changed about the connection, to restore it on the next one.
func (s *session) remember(name string, args []string, v resp.Reply) {
	switch {
	case v.Err() != nil:
	case name == "reset":
		s.state = login{}
	case name == "exec" && s.tx.open:
		queued := s.tx.queued
		s.tx.open = false
		for i := range min(len(queued), len(v.Elems)) {
			s.remember(strings.ToLower(queued[i][0]), queued[i], v.Elems[i])
		}
		s.tx.open = true
	case s.tx.open:
		s.tx.queued = append(s.tx.queued, args)
	case name == "select" && len(args) == 2:
		s.state.db, _ = strconv.Atoi(args[1])
	case name == "auth" && len(args) == 2:
		s.state.user, s.state.password = "", args[1]
	case name == "auth" && len(args) == 3:
		s.state.user, s.state.password = args[1], args[2]
	case name == "hello" && len(args) > 1:
		s.state.resp3 = args[1] == "3"
		for i := 2; i+2 < len(args); i += 2 { // SETNAME has one argument
			if strings.EqualFold(args[i], "auth") {
				s.state.user, s.state.password = args[i+1], args[i+2]
				break
			}
		}
	}
}

// sleep waits, and reports whether the session may go on.
func (s *session) sleep(d time.Duration) bool {
	if d > 0 {
		select {
		case <-s.ctx.Done():
		case <-time.After(d):
		}
	}
	return s.ctx.Err() == nil
}
