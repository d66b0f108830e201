package progress

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// draining has a send buffer that empties at one byte per millisecond.
type draining struct {
	net.Conn
	empty time.Time
}

func (d draining) Queued() int { return max(0, int(time.Until(d.empty).Milliseconds())) }

// Each row keeps a connection busy for ten times its limit, in virtual time. It must fail one limit after that.
func TestOnlySilenceEndsAWait(t *testing.T) {
	const limit, busy = time.Second, 10 * time.Second
	slowly := func(transfer func([]byte) (int, error), size int) {
		for range 20 {
			time.Sleep(busy / 20)
			transfer(make([]byte, size))
		}
	}
	read := func(c *Conn) error {
		_, err := io.ReadAll(c)
		return err
	}
	write := func(c *Conn) error {
		_, err := c.Write(make([]byte, 21*Part))
		return err
	}

	for name, wait := range map[string]func(c *Conn, peer net.Conn) error{
		"a slow reply":   func(c *Conn, peer net.Conn) error { go slowly(peer.Write, 1); return read(c) },
		"one long write": func(c *Conn, peer net.Conn) error { go slowly(peer.Read, Part); return write(c) },
		"a read beside a write": func(c *Conn, peer net.Conn) error {
			go slowly(peer.Read, Part)
			go write(c)
			return read(c)
		},
		"a write beside a read": func(c *Conn, peer net.Conn) error {
			go slowly(peer.Write, 1)
			go read(c)
			return write(c)
		},
		"a request in the send buffer": func(c *Conn, _ net.Conn) error {
			c.Conn = draining{c.Conn, time.Now().Add(busy)}
			return read(c)
		},
		"idle time": func(c *Conn, _ net.Conn) error { time.Sleep(busy); return read(c) },
		"a deadline replaces the limit": func(c *Conn, _ net.Conn) error {
			c.SetDeadline(time.Now().Add(busy + limit))
			return read(c)
		},
		"a new limit reaches a waiting call": func(c *Conn, _ net.Conn) error {
			c.SetLimit(time.Hour)
			time.AfterFunc(busy, func() { c.SetLimit(limit) })
			return read(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				defer near.Close()
				start := time.Now()
				err := wait(New(near, limit), far)
				silence := time.Since(start) - busy
				if !errors.Is(err, os.ErrDeadlineExceeded) || silence < limit || silence > limit+limit/checks {
					t.Errorf("got %v after a silence of %v, want a timeout after %v", err, silence, limit)
				}
			})
		})
	}
}

func TestQueuedSeesTheSocketBelowTLS(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		t.Skip("the send buffer cannot be measured")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	c := New(conn, 100*time.Millisecond)
	for part := make([]byte, Part); err == nil; {
		_, err = c.Write(part)
	}
	if n := Queued(tls.Client(c, nil)); n == 0 {
		t.Errorf("nothing is queued after the write has failed with %v", err)
	}
}
