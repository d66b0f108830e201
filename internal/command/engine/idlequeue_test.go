package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// An idle session releases its buffers. Its transaction stays whole, however many parts the queue has.
func TestIdleSessionKeepsItsWholeQueue(t *testing.T) {
	for _, n := range []int{1, 1024, 1025, 1500, 2049} {
		synctest.Test(t, func(t *testing.T) {
			c := newLab(t).dial()
			c.is("MULTI", "+OK")
			for range 2 {
				for range n {
					c.is("INCR n", "+QUEUED")
				}
				time.Sleep(time.Second)
				c.conn.Kick()
				synctest.Wait()
			}

			c.do("EXEC")
			c.is("INCRBY n 0", fmt.Sprint(":", 2*n))
		})
	}
}
