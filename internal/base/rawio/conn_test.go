package rawio

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func pair(t *testing.T) (from, to *Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{near, far} {
		c.SetDeadline(time.Now().Add(testlimit.Patience))
		t.Cleanup(func() { c.Close() })
	}
	return New(near), New(far)
}

// More than a socket holds arrives whole, then the end; Close ends reads.
func TestLongTransfer(t *testing.T) {
	from, to := pair(t)
	want := bytes.Repeat([]byte("0123456"), 2<<20)
	sent := make(chan error, 1)
	go func() {
		_, err := from.Write(want)
		sent <- errors.Join(err, from.Close())
	}()
	got, err := io.ReadAll(to)
	if err = errors.Join(err, <-sent, to.Close()); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d of %d bytes, %v", len(got), len(want), err)
	}
	if _, err := to.Read(got); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Read after Close: %v", err)
	}
}
