package disktest

import (
	"io"
	"sync"

	"github.com/skeindb/skein/internal/base/disk"
)

// Scratch is a disk.Scratch in memory that a test can make slow, full or damaged. It has no cache, so every Read
// counts as a wait for the disk. The zero value is ready, and any goroutine may use it.
type Scratch struct {
	mu     sync.Mutex
	pages  map[int64]*[pageBytes]byte
	before func(op string) error
}

const pageBytes = 4 << 10

var _ disk.Scratch = (*Scratch)(nil)

// Open suits server.Env.Scratch.
func (s *Scratch) Open(string) (disk.Scratch, error) { return s, nil }

// Before makes each "read", "write" and "discard" call f first, which may wait, and fail with its error. nil ends that.
func (s *Scratch) Before(f func(op string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before = f
}

func (s *Scratch) begin(op string) error {
	s.mu.Lock()
	f := s.before
	s.mu.Unlock()

	if f == nil {
		return nil
	}
	return f(op)
}

// Size returns how many bytes the file takes.
func (s *Scratch) Size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.pages)) * pageBytes
}

// EachPage visits the content, which visit may change.
func (s *Scratch) EachPage(visit func(at int64, page []byte)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, page := range s.pages {
		visit(n*pageBytes, page[:])
	}
}

// Read implements disk.Scratch, as do the next methods.
func (s *Scratch) Read(b []byte, at int64) error {
	if err := s.begin("read"); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for len(b) > 0 {
		page := s.pages[at/pageBytes]
		if page == nil {
			return io.ErrUnexpectedEOF
		}
		n := copy(b, page[at%pageBytes:])
		b, at = b[n:], at+int64(n)
	}
	return nil
}

func (s *Scratch) Write(b []byte, at int64) error {
	if err := s.begin("write"); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pages == nil {
		s.pages = map[int64]*[pageBytes]byte{}
	}
	for len(b) > 0 {
		if s.pages[at/pageBytes] == nil {
			s.pages[at/pageBytes] = new([pageBytes]byte)
		}
		n := copy(s.pages[at/pageBytes][at%pageBytes:], b)
		b, at = b[n:], at+int64(n)
	}
	return nil
}

func (s *Scratch) Discard(at, n int64) error {
	if err := s.begin("discard"); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for page := at / pageBytes; page < (at+n)/pageBytes; page++ {
		delete(s.pages, page)
	}
	return nil
}

func (*Scratch) ReadCached([]byte, int64) bool { return false }
func (*Scratch) Prefetch(_, _ int64) bool      { return false }
func (*Scratch) Forget(_, _ int64)             {}
func (*Scratch) Close() error                  { return nil }
