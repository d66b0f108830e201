package linkauth

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
)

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
				c, err = Dial(a, tt.dial)
			}
			if err == nil {
				c.Write(text)
			}
		}()
		c, secret, err := Accept(b, tt.accept)
		if !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, err, tt.want)
		} else if err == nil {
			if got, _ := io.ReadAll(c); secret != tt.dial || !bytes.Equal(got, text) {
				t.Errorf("%s: secret %q, %d bytes", tt.name, secret, len(got))
			}
		}
		b.Close()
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
