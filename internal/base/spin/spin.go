// Package spin has a mutex for locks that all cores share, and that each holds for a few microseconds.
//
// To put a goroutine to sleep and to wake it takes longer than that. A sync.Mutex spins only while no other goroutine
// is runnable on its processor, and on a saturated node there always is one.
package spin

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	mostSpinners = 2   // a third would wait for too long
	mostTries    = 250 // with a pause before each, about 50 µs

	timeSlice = 2 * time.Millisecond  // a wait this long suggests that the system had given the holder's core away
	restTime  = 50 * time.Millisecond // for which nobody spins after that
)

// Mutex is a sync.Mutex whose waiters keep their processor for a moment before they sleep. The zero value is unlocked.
//
// Spinning is wasted if the holder is not running, as on a single core, or when the system has preempted it. So after one
// waiter has spun in vain, all others sleep at once, until a sleeper has got the lock.
type Mutex struct {
	// Thrifty is for a lock that is taken so much of the time that spinning buys speed with more CPU time. If its holder
	// has lost its core for a time slice, cores are scarce, and nobody spins for a while. Set it before the first use.
	Thrifty bool

	mu       sync.Mutex
	spinners atomic.Int32
	stuck    atomic.Bool // a waiter has spun in vain
	resting  atomic.Bool // cores are scarce
}

// Lock locks m.
func (m *Mutex) Lock() {
	if !m.mu.TryLock() {
		m.wait()
	}
}

// TryLock locks m if it is free, and reports whether it was.
func (m *Mutex) TryLock() bool { return m.mu.TryLock() }

// Unlock unlocks m. Any goroutine may call it.
func (m *Mutex) Unlock() { m.mu.Unlock() }

func (m *Mutex) wait() {
	locked := m.spin(pause)
	if locked {
		return
	}

	began := time.Now()
	m.mu.Lock()
	m.noteSleep(time.Since(began))
}

// noteSleep is called by a waiter that has slept, and now has the lock.
func (m *Mutex) noteSleep(slept time.Duration) {
	if !m.stuck.Load() {
		return
	}

	m.stuck.Store(false)
	if m.Thrifty && slept >= timeSlice {
		m.resting.Store(true)
		time.AfterFunc(restTime, func() { m.resting.Store(false) })
	}
}

// spin tries to take the lock after each call of pause.
func (m *Mutex) spin(pause func()) (locked bool) {
	if m.stuck.Load() || m.resting.Load() {
		return false
	}

	defer m.spinners.Add(-1)
	if spinners := m.spinners.Add(1); spinners > mostSpinners {
		return false
	}

	for range mostTries {
		pause()
		if m.mu.TryLock() {
			return true
		}
	}
	m.stuck.Store(true)
	return false
}

// Until spins for about 10 µs at most, and reports whether a condition has come true meanwhile.
func Until(condition func() bool) bool {
	for range mostTries / 5 {
		if condition() {
			return true
		}
		pause()
	}
	return false
}
