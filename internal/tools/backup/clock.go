package backup

import (
	"errors"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

const (
	// maxStep is the largest change of the wall clock that is followed at once.
	maxStep = time.Second
	// settleTime is how long a larger change must last before it is accepted.
	settleTime = 10 * time.Second
)

var errClockWentBack = errors.New("the clock of this machine was set back")

// clock is the wall clock, checked against the monotonic one. A backup cannot take back a time that it
// has recorded, so a brief jump into the future must not be followed.
type clock struct {
	offset func() time.Duration // see Options.ClockError
	// The last reading that was accepted.
	wall      archive.Time
	monotonic time.Time

	jumped time.Time // since when the clocks disagree; zero: they agree
}

// read returns the time, and whether the period since the last reading is unaffected by a jump.
func (c *clock) read() (t archive.Time, steady bool, err error) {
	now := time.Now()
	wall, expected := archive.TimeOf(now), c.wall.Add(now.Sub(c.monotonic))
	if c.offset != nil {
		wall = wall.Add(c.offset())
	}
	if c.wall != 0 && wall.Sub(expected).Abs() > maxStep {
		if c.jumped.IsZero() {
			c.jumped = now
		}
		if now.Sub(c.jumped) < settleTime {
			return expected, false, nil
		} else if wall < expected {
			return expected, false, errClockWentBack
		}
	}
	steady = c.jumped.IsZero()
	c.wall, c.monotonic, c.jumped = wall, now, time.Time{}
	return wall, steady, nil
}

// now returns the time. It never goes back, even if the clock does. The caller holds mu.
func (r *recorder) now() archive.Time {
	t, steady, err := r.clock.read()
	if err != nil && r.fail != nil {
		r.fail(err)
	}
	if t = max(t, r.last+1); !steady {
		r.addBlind(r.last, t, "the clock of the backup's machine jumped")
	}
	r.last = t
	return t
}

// time is now for a caller that does not hold mu.
func (r *recorder) time() archive.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now()
}
