package netio

import (
	"testing"
	"time"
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
