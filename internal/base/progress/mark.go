package progress

import "time"

// Mark is for code that watches a connection from outside its Read and Write. If two marks of a connection
// differ, bytes have moved between them.
type Mark struct {
	Transfers int64 // counts reads and writes
	Queued    int
}

// Mark returns the connection's present mark. Any goroutine may call it.
func (c *Conn) Mark() Mark { return Mark{c.transfers.Load(), Queued(c.Conn)} }

// Silence measures for how long a mark has stayed the same. The zero value is ready to use.
type Silence struct {
	mark  Mark
	since time.Time
}

// Observe takes the present mark, and returns how long ago it was first seen.
func (s *Silence) Observe(mark Mark, now time.Time) time.Duration {
	if mark != s.mark || s.since.IsZero() {
		s.mark, s.since = mark, now
	}
	return now.Sub(s.since)
}
