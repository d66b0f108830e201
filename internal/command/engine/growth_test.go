package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// BLPOP of ten times as many keys may take forty times as long, not a hundred.
func TestWaitingForManyKeys(t *testing.T) {
	l := newLab(t)
	a := l.dial()
	wait := func(n int) time.Duration {
		var line strings.Builder
		line.WriteString("BLPOP")
		for i := range n {
			fmt.Fprintf(&line, " key%d", i)
		}
		line.WriteString(" 0")
		c := l.dial()
		defer c.hangUp()
		began := testlimit.CPUTime()
		c.send(line.String())
		l.blocked(1)
		a.is("RPUSH key5 x", ":1")
		c.reply()
		return testlimit.CPUTime() - began
	}
	few, many := time.Hour, time.Hour
	for range 10 { // the machine may be busy
		few, many = min(few, wait(5_000)), min(many, wait(50_000))
		if many <= 40*few {
			return
		}
	}
	t.Errorf("5,000 keys take %v, 50,000 %v", few, many)
}

// What it costs to join those who wait for a key, and to serve one of them, does not
// grow with how many there are.
func TestWaitingAmongMany(t *testing.T) {
	for _, tt := range []struct{ wait, serve string }{
		{"BLPOP q 0", "RPUSH q x"},
		{"XREADGROUP GROUP g NEW BLOCK 0 STREAMS s >", "XREADGROUP GROUP g NEW COUNT 1 STREAMS s >"},
	} {
		l := newLab(t)
		a := l.dial()
		a.is("XGROUP CREATE s g $ MKSTREAM", "+OK")
		names := 0
		fresh := func(line string) string {
			names++
			return strings.ReplaceAll(line, "NEW", fmt.Sprint("m", names))
		}
		waiting := 0
		cost := func(n int) time.Duration {
			for ; waiting < n; waiting++ {
				l.dial().send(fresh(tt.wait))
			}
			l.blocked(int64(waiting))
			best := time.Hour
			for range 30 { // the machine may be busy
				began := time.Now()
				for range 10 {
					a.do(fresh(tt.serve))
				}
				best = min(best, time.Since(began))
			}
			waiting = int(l.Stats.Blocked())
			return best
		}
		few, many := cost(300), cost(3000)
		if many > 5*few {
			t.Errorf("%s: with 300 waiting 10 calls take %v, with 3000 %v", tt.serve, few, many)
		}
	}
}
