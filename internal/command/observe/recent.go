package observe

import (
	"sync"
	"time"
)

// recent keeps a costly reading for TickInterval of real time.
type recent[T any] struct {
	mu    sync.Mutex
	at    time.Time
	value T
}

// get returns the reading, which it renews with read if that is due.
func (r *recent[T]) get(read func() T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) >= TickInterval {
		r.at, r.value = time.Now(), read()
	}
	return r.value
}

// forget makes the next get read again.
func (r *recent[T]) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at = time.Time{}
}
