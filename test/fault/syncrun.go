package fault

import (
	"sync"
	"time"
)

// A syncRun measures how long the append-only file has been kept from writes by fsyncs that follow each other
// without a gap. That happens when a rewrite begins a new file: it syncs the old one, the manifest and the folder.
type syncRun struct {
	mu           sync.Mutex
	running      int
	began, ended time.Time
}

func (s *syncRun) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.running == 0 && now.After(s.ended) {
		s.began = now
	}
	s.running++
}

func (s *syncRun) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.ended = time.Now()
}

// noteWrite starts the measurement again, since a write has reached the file.
func (s *syncRun) noteWrite() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = time.Now()
}

// length returns the length of the present run, or 0 if no fsync is in progress.
func (s *syncRun) length() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == 0 {
		return 0
	}
	return time.Since(s.began)
}
