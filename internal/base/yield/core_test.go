package yield

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBusyNeighbourDoesNotStarveTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var core Core
		began := time.Now()
		for range 9000 {
			core.offer(func() { time.Sleep(3 * time.Millisecond) })
			time.Sleep(100 * time.Microsecond)
		}
		if took := time.Since(began); took != 1200*time.Millisecond {
			t.Errorf("900 ms of work took %v, want 1200 ms", took)
		}
	})
}
