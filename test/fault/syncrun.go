package fault

import (
	"strings"
	"sync"
	"time"
)

// A syncRun measures how long the append-only file has been kept from writes by fsyncs that follow each other
// without a gap. That happens when a rewrite begins a new file: it syncs the old one, the manifest and the folder.
type syncRun struct {
	mu            sync.Mutex
	running       int
	began, ended  time.Time
	afterManifest bool // the fsync that ended last was that of a manifest
}

// counts reports whether writes may have to wait for the fsync of a path. They must not wait for that of a base file,
// and for that of the folder only when it completes a new manifest.
func (s *syncRun) counts(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.HasSuffix(path, aofDir) {
		return s.afterManifest
	}
	return strings.Contains(path, ".incr") || isManifest(path)
}

func isManifest(path string) bool { return strings.HasSuffix(path, ".manifest") }

func (s *syncRun) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.running == 0 && now.After(s.ended) {
		s.began = now
	}
	s.running++
}

func (s *syncRun) end(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.ended, s.afterManifest = time.Now(), isManifest(path)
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
