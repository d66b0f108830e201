package outage

import (
	"log/slog"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
)

// logEvery limits the lines that an outage writes to the log.
const logEvery = 10 * time.Second

// Record keeps for the operator the errors that clients were not shown. Its times count from the server's start.
// Any goroutine may use it, and its lock is a leaf.
type Record struct {
	mu      sync.Mutex
	count   int64
	last    string
	lastAt  time.Duration
	nextLog time.Duration
}

// Add notes that a client has not been shown an error.
func (r *Record) Add(log *slog.Logger, now time.Duration, errText string) {
	r.mu.Lock()
	r.count++
	r.last, r.lastAt = errText, now
	count, due := r.count, now >= r.nextLog
	if due {
		r.nextLog = now + logEvery
	}
	r.mu.Unlock()

	if due {
		log.Warn("A client got LOADING or was disconnected in place of an error (hide-cluster-errors)", "error", errText, "total", count)
	}
}

// Reset forgets the errors so far.
func (r *Record) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count = 0
}

// Collect adds the record to INFO.
func (r *Record) Collect(s *stats.Set, now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()

	s.Counter("hidden_cluster_errors", stats.Int(r.count), "Errors that hide-cluster-errors has replaced with LOADING or a closed connection.")
	if r.count > 0 {
		s.Text("hidden_cluster_error_last", r.last)
		s.Gauge("hidden_cluster_error_seconds_ago", stats.Int(int64((now-r.lastAt)/time.Second)), "Seconds since hide-cluster-errors last hid an error.")
	}
}
