package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/client"
)

// session is a connection to a server, or to the nodes of a cluster in turn.
type session struct {
	addr, user, password string
	db                   int
	resp3, people        bool
	out                  io.Writer
	dial                 client.DialFunc

	conn   *client.Conn
	failed int // 1: the last command got an error reply
	tx     transaction
	used   time.Time // when the last reply arrived
}

func (s *session) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
		s.tx.lost = s.tx.open || s.tx.watching
	}
}

// connect connects to s.addr, logs in and selects the database.
func (s *session) connect() error {
	conn, err := s.dial(context.Background(), s.addr)
	if err != nil {
		return err
	}
	if s.conn, err = client.On(conn, s.user, s.password, loginTime); err != nil {
		s.conn = nil
		return fmt.Errorf("AUTH: %w", err)
	}
	var first [][]string
	if s.resp3 {
		first = append(first, []string{"HELLO", "3"})
	}
	if s.db != 0 {
		first = append(first, []string{"SELECT", strconv.Itoa(s.db)})
	}
	for _, args := range first {
		if _, err := s.conn.Ask(loginTime, args...); err != nil {
			s.hangUp()
			return fmt.Errorf("%s: %w", args[0], err)
		}
	}
	return s.conn.SetDeadline(time.Time{}) // a command may take as long as it likes
}

// loginTime is the longest time to wait for a reply before the first command.
const loginTime = 10 * time.Second

// maxRedirects is how many redirects one command follows. After more than that no node
// seems to have its keys.
const maxRedirects = 16

// idleTime is how long a connection may be unused before it is checked. Servers close idle
// connections after a second at the earliest.
const idleTime = 200 * time.Millisecond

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

// send sends a command once and returns the reply.
func (s *session) send(args ...string) (resp.Reply, error) {
	v, err := s.conn.Do(s.conn.Conn, args...)
	if err != nil {
		s.hangUp()
		return v, fmt.Errorf("lost the connection to %s before the reply to %s, which may or may not have run: %w", s.addr, strings.ToUpper(args[0]), err)
	}
	s.used = time.Now()
	return v, nil
}

// ask sends a command and returns the reply. It follows redirects, except in the middle of a
// transaction: there it returns the redirect, and the server refuses EXEC.
func (s *session) ask(args []string) (v resp.Reply, err error) {
	name := strings.ToLower(args[0])
	s.dropIfClosed()
	if err := s.tx.refuse(name); err != nil {
		return v, err
	}
	var first []string // commands that must precede it after a redirect
	for range maxRedirects {
		if s.conn == nil {
			if err := s.connect(); err != nil {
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
		word := strings.Fields(v.Text())
		if v.Err() == nil || len(word) != 3 || word[0] != "MOVED" && word[0] != "ASK" || !s.tx.movable() {
			s.tx.record(name, v.Err() == nil)
			return v, nil
		}
		if host, port, err := net.SplitHostPort(word[2]); err == nil && host == "" {
			own, _, _ := net.SplitHostPort(s.addr)
			word[2] = net.JoinHostPort(own, port)
		}
		if s.people {
			fmt.Fprintf(s.out, "-> Redirected to slot [%s] located at %s\n", word[1], word[2])
		}
		s.hangUp()
		s.addr, first = word[2], nil
		if word[0] == "ASK" {
			first = append(first, "ASKING") // it lasts until the end of a transaction
		}
		if s.tx.open {
			first = append(first, "MULTI")
		}
	}
	return v, errors.New("redirected too often")
}

// run runs one command and prints its reply. After SUBSCRIBE or MONITOR it prints what the
// server sends until the connection ends.
func (s *session) run(args []string) error {
	name := strings.ToLower(args[0])
	v, err := s.ask(args)
	if errors.Is(err, io.EOF) && (name == "shutdown" || name == "quit") {
		return nil
	}
	if err != nil {
		return err
	}
	s.failed = 0
	if v.Err() != nil {
		s.failed = 1
	}
	s.print(v)
	if s.failed != 0 {
		return nil
	}
	switch name {
	case "select":
		if len(args) == 2 {
			s.db, _ = strconv.Atoi(args[1])
		}
	case "hello":
		s.resp3 = len(args) > 1 && args[1] == "3"
	case "subscribe", "psubscribe", "ssubscribe", "monitor":
		for {
			v, err := s.conn.Next()
			if err != nil {
				return err
			}
			s.print(v)
		}
	}
	return nil
}
