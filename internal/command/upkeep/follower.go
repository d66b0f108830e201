package upkeep

import (
	"cmp"
	"math"
	"time"

	"github.com/skeindb/skein/internal/base/procs"
)

// Follower judges a node that applies a stream, by its reports. The zero value has not reported yet.
type Follower struct {
	offset     int64
	reportedAt time.Time
	advancedAt time.Time
	lag        time.Duration // at advancedAt

	standing standing
	bestLag  time.Duration // the least lag since it became late
	bestAt   time.Time
	gain     Share // while it is outrun: how many times as fast as one core here it has proved to be, at least 1

	cores int // of the writers; 0: those of this process
}

type standing uint8

const (
	keepingUp standing = iota // or behind for a reason that slower writers would not cure
	late                      // but it may be catching up, as after a pause or one slow command
	outrun                    // it works without rest, and has fallen further behind
)

const (
	// A follower is outrun if its lag is above outrunLag, and has not reached a new low for trendTime. It stays so until the lag is
	// below lateLag, and the writers' share has grown to twice their cores: those would make a long backlog each time that they were let go.
	lateLag   = 500 * time.Millisecond
	outrunLag = 2 * time.Second
	trendTime = time.Second
	// The gain doubles in gainTime while the lag is below lateLag, and halves while that is above outrunLag. A faster change oscillates.
	gainTime = 2 * time.Second

	stalledAfter = 3 * time.Second         // without progress
	reportDue    = 1500 * time.Millisecond // followers report at least once a second
)

// Report records that the follower has applied the stream up to offset. busy says that it is not waiting for its link.
func (f *Follower) Report(stream *Timeline, offset int64, busy bool, now time.Time) {
	f.reportedAt = now
	if offset <= f.offset {
		return
	}

	since := now.Sub(f.advancedAt)
	resumed := since > stalledAfter
	f.offset, f.advancedAt, f.lag = offset, now, stream.Age(offset, now)
	if f.standing == outrun && !resumed {
		f.adaptGain(since)
	}

	switch {
	case f.standing == outrun && f.lag < lateLag && !resumed && f.share() < Share(2*cmp.Or(f.cores, procs.Count())):
	case !busy || f.lag < lateLag:
		f.standing = keepingUp
	case resumed || f.standing == keepingUp || (f.standing == late && f.lag < f.bestLag):
		f.standing, f.bestLag, f.bestAt = late, f.lag, now
	case f.standing == late && f.lag >= outrunLag && now.Sub(f.bestAt) >= trendTime:
		f.standing, f.gain = outrun, 1
	}
}

// adaptGain follows a report that has come some time after the last.
func (f *Follower) adaptGain(since time.Duration) {
	step := Share(math.Exp2(float64(since) / float64(gainTime)))
	if f.lag < lateLag {
		f.gain *= step
	} else if f.lag > outrunLag {
		f.gain = max(f.gain/step, 1)
	}
}

// Lag returns the age of the oldest write that the follower had not applied at its last report. If the next report
// is overdue, it returns that write's age now.
func (f *Follower) Lag(stream *Timeline, now time.Time) time.Duration {
	if now.Sub(f.reportedAt) < reportDue {
		now = f.reportedAt
	}
	return stream.Age(f.offset, now)
}

// Adrift reports whether the follower says nothing about how fast writers may be. It has work and makes no
// progress, or it is far behind without being busy, as behind a slow link. Redis never says that it is busy.
func (f *Follower) Adrift(stream *Timeline, now time.Time) bool {
	stalled := min(now.Sub(f.advancedAt), stream.Age(f.offset, now)) > stalledAfter
	return stalled || (f.standing == keepingUp && f.Lag(stream, now) >= outrunLag)
}

// Late reports whether the follower is busy and advancing, but clearly behind. It may or may not be catching up.
func (f *Follower) Late(now time.Time) bool {
	return f.standing != keepingUp && f.lag >= lateLag && now.Sub(f.advancedAt) <= stalledAfter
}

// Share returns the run time to which writers should be held. It falls as the lag grows, so the lag settles
// where the follower keeps pace: at outrunLag if it is as fast as one core here, and lower if it is faster.
func (f *Follower) Share(now time.Time) Share {
	if f.standing != outrun || now.Sub(f.advancedAt) > stalledAfter {
		return Unlimited
	}
	return f.share()
}

func (f *Follower) share() Share {
	return max(f.gain*Share(outrunLag)/Share(max(f.lag, lateLag)), LeastShare)
}
