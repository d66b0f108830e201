package link

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The clock of a restarted owner begins at zero. By the old clock, a forwarded write would never be late.
func TestRestartedOwnerGetsANewClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pool{born: time.Now(), o: Options{Events: noEvents{}}}
		k := p.contact(model.NodeID{1})
		old := k.observe("first", time.Hour, time.Now())
		if k.observe("first", time.Hour, time.Now()) != old {
			t.Error("two connections to one process have different clocks")
		}

		restarted := k.observe("second", time.Second, time.Now())
		if got := restarted.At(time.Now()); got != time.Second {
			t.Errorf("the clock of the new process reads %v, want 1s", got)
		}
		if got := old.At(time.Now()); got != time.Hour {
			t.Errorf("the clock of the old connections reads %v, want 1h", got)
		}
	})
}
