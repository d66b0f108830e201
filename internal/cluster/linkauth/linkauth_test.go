package linkauth

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
)

var testEnds = Ends{From: [idSize]byte{'a'}, To: [idSize]byte{'b'}}

func TestHandshake(t *testing.T) {
	text := bytes.Repeat([]byte("RCmb"), maxRecord)
	for _, tt := range []struct {
		name, dial string
		accept     []string
		want       error
	}{
		{"the same secret", "a", []string{"a"}, nil},
		{"the second secret", "b", []string{"a", "b"}, nil},
		{"no secret, where that is allowed", "", []string{"a", ""}, nil},
		{"no secret", "", []string{"a"}, ErrNoSecret},
		{"another secret", "c", []string{"a", ""}, ErrWrongSecret},
	} {
		a, b := net.Pipe()
		go func() {
			defer a.Close()
			c, err := a, error(nil)
			if tt.dial != "" {
				c, err = Dial(a, tt.dial, testEnds)
			}
			if err == nil {
				c.Write(text)
			}
		}()
		c, secret, ends, err := Accept(b, tt.accept)
		if !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, err, tt.want)
		} else if err == nil {
			if got, _ := io.ReadAll(c); secret != tt.dial || !bytes.Equal(got, text) {
				t.Errorf("%s: secret %q, %d bytes", tt.name, secret, len(got))
			}
			if secret != "" && ends != testEnds {
				t.Errorf("%s: ends %v", tt.name, ends)
			}
		}
		b.Close()
	}
}

// altered is a connection that changes the hello on its way, and counts the bytes that come back.
type altered struct {
	net.Conn
	change   func(ids []byte)
	received int
}

func (c *altered) Write(p []byte) (int, error) {
	if ids, ok := bytes.CutPrefix(p, []byte(magic)); ok {
		c.change(ids[:2*idSize])
	}
	return c.Conn.Write(p)
}

func (c *altered) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received += n
	return n, err
}

// A handshake whose IDs were changed fails, and the acceptor sends nothing but its random number.
func TestProofCoversTheEnds(t *testing.T) {
	for name, change := range map[string]func(ids []byte){
		"another dialer":      func(ids []byte) { ids[0] = 'c' },
		"another acceptor":    func(ids []byte) { ids[idSize] = 'c' },
		"any acceptor":        func(ids []byte) { clear(ids[idSize:]) },
		"the other direction": func(ids []byte) { ids[0], ids[idSize] = ids[idSize], ids[0] },
	} {
		a, b := net.Pipe()
		accepted := make(chan error)
		go func() {
			_, _, _, err := Accept(b, []string{"secret"})
			b.Close()
			accepted <- err
		}()
		dialer := &altered{Conn: a, change: change}
		_, err := Dial(dialer, "secret", testEnds)
		if refusal := <-accepted; refusal != ErrWrongSecret || !errors.Is(err, ErrRefused) || dialer.received != size {
			t.Errorf("%s: Accept: %v; Dial: %v after %d bytes", name, refusal, err, dialer.received)
		}
	}
}

// buffer is a connection that keeps what is written for whoever reads.
type buffer struct {
	net.Conn
	b *bytes.Buffer
}

func (c buffer) Read(p []byte) (int, error)  { return c.b.Read(p) }
func (c buffer) Write(p []byte) (int, error) { return c.b.Write(p) }

func TestDamagedRecordsAreRefused(t *testing.T) {
	keys, _ := derive("secret", nil)
	var sent bytes.Buffer
	w, _ := seal(buffer{b: &sent}, keys.dialKey, keys.acceptKey)
	w.Write([]byte("one"))
	w.Write([]byte("two"))
	one, two := sent.Bytes()[:sent.Len()/2], sent.Bytes()[sent.Len()/2:]
	changed := bytes.Clone(two)
	changed[3] ^= 1
	for name, second := range map[string][]byte{"repeated": one, "changed": changed} {
		r, _ := seal(buffer{b: bytes.NewBuffer(append(bytes.Clone(one), second...))}, keys.acceptKey, keys.dialKey)
		if got, err := io.ReadAll(r); string(got) != "one" || err != ErrForged {
			t.Errorf("%s: read %q, %v", name, got, err)
		}
	}
}
