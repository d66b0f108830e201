package netio

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

func TestOnlyAClientThatClosesAfterASilenceHasGivenUp(t *testing.T) {
	for _, tt := range []struct{ waits, sendsMore, want bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		w := start(t, Options{})
		c := w.dial()
		conn := c.h.c
		if !tt.waits {
			w.s.recent.mu.Lock() // no look may fall between the write and the close, however slow the machine is
		}
		c.send("STALL")
		if tt.waits {
			poll(t, "the silence", func() bool { return conn.patience.silence.Load() != nil })
			if conn.GaveUp() {
				t.Error("a client that still waits has given up")
			}
			w.s.recent.mu.Lock()
		}
		if tt.sendsMore {
			c.send("PING")
			poll(t, "the command", func() bool { return conn.unread() > 0 })
		}
		c.Close()
		w.s.recent.mu.Unlock()

		if tt.want {
			poll(t, "the close to be noticed", conn.patience.gaveUp.Load)
		} else {
			time.Sleep(2 * leastSilence)
		}
		if got := conn.GaveUp(); got != tt.want {
			t.Errorf("%+v: GaveUp is %v", tt, got)
		}
		close(w.stall)
	}
}

func TestPeekShowsWhatIsStillInTheSocket(t *testing.T) {
	w := start(t, Options{})
	defer close(w.stall)
	c := w.dial()
	conn := c.h.c
	c.send("STALL")
	poll(t, "the silence", func() bool { return conn.patience.silence.Load() != nil })
	c.send("PING")
	poll(t, "the command", func() bool { return conn.unread() > 0 })

	for range 2 { // it takes nothing out
		in, whole := conn.Peek()
		if !whole || string(in) != "*1\r\n$4\r\nPING\r\n" {
			t.Errorf("Peek() = %q, %v", in, whole)
		}
	}
}

func TestPeekDoesNotShowEncryptedInput(t *testing.T) {
	w, conf := start(t, Options{}), certificate(t, "one")
	defer close(w.stall)
	g, err := w.s.ListenTCP([]string{"127.0.0.1"}, 0, 0, func() *tls.Config { return conf })
	if err != nil {
		t.Fatal(err)
	}
	nc, err := tls.Dial("tcp", g.Addrs()[0].String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	c := &client{Conn: nc, Reader: resp.NewReader(nc), t: t}
	c.want("+PONG", "PING")
	conn := w.last().c
	c.send("STALL")
	poll(t, "the silence", func() bool { return conn.patience.silence.Load() != nil })
	c.send("PING")
	poll(t, "the command", func() bool { return conn.unread() > 0 })

	if in, whole := conn.Peek(); whole || in != nil {
		t.Errorf("Peek() = %q, %v, want nothing", in, whole)
	}
}

// A client whose socket may be full looks silent, although it may have been sending until it closed.
func TestClientThatCannotSendIsNotSilent(t *testing.T) {
	w := start(t, Options{})
	defer close(w.stall)
	c := w.dial()
	conn := c.h.c
	c.send("STALL")
	poll(t, "the silence", func() bool { return conn.patience.silence.Load() != nil })

	sent := 0
	for _, unread := range []int{cloggedAt - 1, cloggedAt} {
		if _, err := c.Write(make([]byte, unread-sent)); err != nil {
			t.Fatal(err)
		}
		sent = unread
		poll(t, "the input", func() bool { return conn.unread() == unread })

		got := conn.keeps(&silence{reads: conn.reads.Load(), unread: unread})
		if want := unread < cloggedAt; got != want {
			t.Errorf("with %d unread bytes, keeps = %v, want %v", unread, got, want)
		}
	}
}

func TestCommandIsNotTakenForATLSAlert(t *testing.T) {
	const alert, data, overhead = 21, 23, 17
	record := func(kind, length byte) []byte { return append([]byte{kind, 3, 3, 0, length}, make([]byte, length)...) }
	for _, goodbye := range [][]byte{record(data, 19), record(alert, 48), append(record(data, 35), record(data, 35)...)} {
		if !onlyAlerts(goodbye) || onlyAlerts(goodbye[:len(goodbye)-1]) {
			t.Errorf("% x is not recognized, or its beginning is", goodbye)
		}
		for size := byte(len("*2\r\n$3\r\nDEL\r\n$0\r\n\r\n")); size < 200; size++ {
			if command := record(data, size+overhead); onlyAlerts(command) || onlyAlerts(append(command, goodbye...)) {
				t.Errorf("a command of %d bytes is taken for an alert", size)
			}
		}
	}
}
