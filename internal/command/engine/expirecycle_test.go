package engine_test

import (
	"fmt"
	"testing"
	"time"
)

// A cycle that has no time for a whole slot goes on where the last one stopped, and so
// comes to what has expired in it, wherever that is.
func TestExpireCycleInPieces(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	const n = 5000
	for i := range n {
		c.do(fmt.Sprintf("SET {x}%d v PX %d", i, 1_000_000+999_999*(i%100/99)))
	}
	for i := range 20 {
		c.do(fmt.Sprintf("SET {x}due%d v PX 1", i))
	}
	time.Sleep(2 * time.Millisecond) // their time comes; nothing else is waited for
	l.SyncClock()
	for cycles := 0; l.Store.DB(0).Keys() > n; cycles++ {
		if cycles > n {
			t.Fatalf("%d keys are left after %d short cycles", l.Store.DB(0).Keys()-n, cycles)
		}
		l.expirer.Cycle(func() bool { return true })
	}
}
