package engine

import (
	"testing"
	"testing/synctest"
	"time"
)

// Method: the waiters are only counted, and try stands in for each of them.
func TestOverdueStreakLetsOneWaiterGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l streakLock
		l.waiters.Add(2)
		first, second, third := new(executor), new(executor), new(executor)
		l.try(first)

		time.Sleep(2 * streakPatience)
		if !l.try(second) {
			t.Fatal("the overdue streak still holds up its waiters")
		}
		l.release(first)
		if l.try(third) {
			t.Fatal("the end of the overdue streak has released the lock of the next")
		}

		time.Sleep(2 * streakPatience)
		if !l.try(third) {
			t.Fatal("the second streak cannot become overdue")
		}
		l.release(third)
		if !l.try(first) {
			t.Error("the lock is not free after the last streak")
		}
	})
}
