package backup

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSnapshotsTakeTurns(t *testing.T) {
	for _, c := range []struct{ cores, local, remote, rounds int }{
		{1, 6, 0, 6}, {2, 6, 0, 6}, {4, 6, 0, 3}, {64, 6, 0, 2}, {1, 0, 6, 2},
		{2, 3, 2, 3}, // local shards that wait do not hold up the others
	} {
		synctest.Test(t, func(t *testing.T) {
			turns, began := newTurns(c.cores), time.Now()
			var shards sync.WaitGroup
			for i := range c.local + c.remote {
				shards.Go(func() {
					turns.run(t.Context(), i < c.local, func() error {
						if i >= c.local && c.local > 0 && time.Since(began) > 0 {
							t.Errorf("%+v: a remote shard has waited", c)
						}
						time.Sleep(time.Second)
						return nil
					})
				})
				synctest.Wait()
			}
			shards.Wait()
			if got := int(time.Since(began) / time.Second); got != c.rounds {
				t.Errorf("%+v: got %d rounds", c, got)
			}
		})
	}
}
