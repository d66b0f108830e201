package spin

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestMutexExcludes(t *testing.T) {
	const goroutines, rounds = 8, 2000
	var m Mutex
	var all sync.WaitGroup
	count := 0
	for range goroutines {
		all.Go(func() {
			for i := range rounds {
				m.Lock()
				was := count
				if i%100 == 0 {
					runtime.Gosched() // the others spin in vain, and sleep
				}
				count = was + 1
				m.Unlock()
			}
		})
	}

	all.Wait()
	if count != goroutines*rounds {
		t.Errorf("the count is %d, want %d", count, goroutines*rounds)
	}
}

// pauses lets a waiter spin, and returns how often it has paused. The lock is released at the given pause.
func pauses(m *Mutex, releasedAt int) (n int, locked bool) {
	locked = m.spin(func() {
		n++
		if n == releasedAt {
			m.Unlock()
		}
	})
	return n, locked
}

func TestOnlyOneWaiterSpinsForAHolderThatDoesNotRun(t *testing.T) {
	var m Mutex
	m.Lock()
	for waiter, want := range []int{mostTries, 0, 0} {
		if n, locked := pauses(&m, 0); n != want || locked {
			t.Errorf("waiter %d pauses %d times, locked %v; want %d times, not locked", waiter, n, locked, want)
		}
	}

	m.noteSleep(0) // one of the sleepers has the lock now
	if n, locked := pauses(&m, 3); n != 3 || !locked {
		t.Errorf("the next holder's waiter pauses %d times, locked %v; want 3 times, locked", n, locked)
	}
}

func TestFewWaitersSpinAtOnce(t *testing.T) {
	var m Mutex
	m.Lock()
	spinning := 0
	var arrive func() // each waiter arrives during the first pause of the one before
	arrive = func() {
		m.spin(sync.OnceFunc(func() {
			spinning++
			if spinning < 2*mostSpinners {
				arrive()
			}
		}))
	}

	arrive()
	if spinning != mostSpinners {
		t.Errorf("%d waiters spin at once, want %d", spinning, mostSpinners)
	}
}

func TestNobodySpinsForAWhileAfterAHolderWasPreempted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := Mutex{Thrifty: true}
		m.Lock()
		for slept, want := range map[time.Duration]int{timeSlice / 2: 1, timeSlice: 0} {
			pauses(&m, 0)
			m.noteSleep(slept)
			if n, _ := pauses(&m, 1); n != want {
				t.Errorf("after a sleep of %v, a waiter pauses %d times, want %d", slept, n, want)
			}

			time.Sleep(2 * restTime)
			if n, _ := pauses(&m, 1); n != 1 {
				t.Errorf("later, a waiter pauses %d times, want once", n)
			}
		}
	})
}
