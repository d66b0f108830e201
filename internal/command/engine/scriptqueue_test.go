package engine

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestScriptWaitsUntilOneEndsOrIsOverdue(t *testing.T) {
	for _, ends := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			q := newScriptQueue()
			for range q.limit {
				q.enter(false)
			}
			var overdue atomic.Bool
			time.AfterFunc(time.Second+time.Microsecond, func() {
				if ends {
					q.leave()
				}
				overdue.Store(!ends)
				overtakes := q.enter(false)
				if overtakes {
					t.Error("a new script has overtaken the waiting one")
					q.leave()
				}
			})

			began := time.Now()
			q.await(overdue.Load)
			waited, placed := time.Since(began).Round(time.Second), q.enter(true)
			if waited != time.Second || placed != ends {
				t.Errorf("one ends: %v; waited for %v; has a place: %v", ends, waited, placed)
			}
		})
	}
}
