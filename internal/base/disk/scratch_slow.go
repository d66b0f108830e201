package disk

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Slow returns a Scratch in which each read that the system's cache cannot serve takes longer by some time. It is for tests
// and measurements with real processes. As on a real disk, reads that Prefetch has begun wait side by side.
func Slow(s Scratch, delay time.Duration) Scratch { return &slowScratch{Scratch: s, delay: delay} }

type slowScratch struct {
	Scratch
	delay time.Duration

	mu    sync.Mutex
	ready [1 << 12]slowPage // by page
}

// slowPage says when a page counts as read.
type slowPage struct {
	page int64
	at   time.Time
}

const slowPageBytes = 4 << 10

// begin starts the delay of the pages of a range that are not known, and returns the time that is left for all.
func (s *slowScratch) begin(at, n int64) (left time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	for page := at / slowPageBytes; page*slowPageBytes < at+n; page++ {
		p := &s.ready[uint64(page)*0x9e3779b97f4a7c15>>32%uint64(len(s.ready))]
		if p.page != page || p.at.IsZero() {
			*p = slowPage{page, now.Add(s.delay)}
		}
		left = max(left, p.at.Sub(now))
	}
	return left
}

func (s *slowScratch) Prefetch(at, n int64) bool {
	s.begin(at, n)
	return s.Scratch.Prefetch(at, n)
}

func (s *slowScratch) ReadCached(b []byte, at int64) bool {
	left := s.begin(at, int64(len(b)))
	return s.Scratch.ReadCached(b, at) && left == 0
}

// Read sleeps in a system call, as a real one does. Go's timers are also too coarse.
func (s *slowScratch) Read(b []byte, at int64) error {
	for end := time.Now().Add(s.begin(at, int64(len(b)))); time.Now().Before(end); {
		left := unix.NsecToTimeval(max(int64(time.Until(end)), 0))
		_, _ = unix.Select(0, nil, nil, nil, &left)
	}
	return s.Scratch.Read(b, at)
}
