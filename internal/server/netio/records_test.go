package netio

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// corked sends its writes together, before the next read.
type corked struct {
	net.Conn
	held []byte
}

func (c *corked) Write(b []byte) (int, error) {
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *corked) Read(b []byte) (int, error) {
	c.Conn.Write(c.held)
	c.held = nil
	return c.Conn.Read(b)
}

func TestTLSRecordsThatHaveArrivedMakeOneBatch(t *testing.T) {
	w, conf := start(t, Options{}), certificate(t, "one")
	g, err := w.s.ListenTCP([]string{"127.0.0.1"}, 0, 0, func() *tls.Config { return conf })
	if err != nil {
		t.Fatal(err)
	}
	raw, err := net.Dial("tcp", g.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(testlimit.Patience))
	nc := tls.Client(&corked{Conn: raw}, &tls.Config{InsecureSkipVerify: true})
	c := &client{Conn: nc, Reader: resp.NewReader(nc), t: t}
	const records = 200
	for range records {
		c.send("PING")
	}
	for range records {
		if _, err := c.Next(); err != nil {
			t.Fatal(err)
		}
	}
	if n := w.s.Stats().ReadCalls; n > 2 {
		t.Errorf("%d records make %d batches", records, n)
	}
}
