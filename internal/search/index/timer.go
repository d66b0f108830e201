package index

import "time"

// A Timer enforces a query's deadline in work outside the index.
type Timer struct {
	Deadline time.Time // none if zero
	worked   int       // since the clock was read
}

// Work counts a unit of work on values of some size, and reads the clock now and then. After the deadline it panics
// with ErrTimeout, for query.Catch.
func (t *Timer) Work(bytes int) {
	const unit, betweenChecks = 1 << 10, 64 << 10
	if t.worked += unit + bytes; t.worked < betweenChecks {
		return
	}
	if t.worked = 0; !t.Deadline.IsZero() && time.Until(t.Deadline) < 0 {
		panic(ErrTimeout)
	}
}
