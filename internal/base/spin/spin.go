// Package spin has a mutex for locks that all cores share, and that each holds for a few microseconds.
//
// To put a goroutine to sleep and to wake it takes longer than that. A sync.Mutex spins only while no other goroutine
// is runnable on its processor, and on a saturated node there always is one.
package spin

import (
	"sync"
	"sync/atomic"
)

const (
	mostSpinners = 2   // a third would wait for too long
	mostTries    = 250 // with a pause before each, about 50 µs
)

// Mutex is a sync.Mutex whose waiters keep their processor for a moment before they sleep. The zero value is unlocked.
//
// Spinning is wasted if the holder is not running, as on a single core, or when the system has preempted it. So after one
// waiter has spun in vain, all others sleep at once, until a sleeper has got the lock.
type Mutex struct {
	mu       sync.Mutex
	spinners atomic.Int32
	stuck    atomic.Bool // a waiter has spun in vain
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

	m.mu.Lock()
	if m.stuck.Load() {
		m.stuck.Store(false)
	}
}

// spin tries to take the lock after each call of pause.
func (m *Mutex) spin(pause func()) (locked bool) {
	if m.stuck.Load() {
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
