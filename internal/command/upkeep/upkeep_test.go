package upkeep

import (
	"math"
	"slices"
	"testing"
	"time"
)

const tick = 100 * time.Millisecond

// shard models writers that offer some cores of work, and a follower. An offset is a microsecond of run time.
type shard struct {
	offered float64
	speed   func(at time.Duration) float64
	idle    bool // the follower waits for its link
}

// run returns the lag and the share at each tick of ten minutes.
func (s shard) run() (lags []time.Duration, shares []Share) {
	var stream Timeline
	f := Follower{cores: int(math.Ceil(s.offered))}
	var written, applied float64
	for at := time.Duration(0); at < 10*time.Minute; at += tick {
		now := time.Unix(1000, 0).Add(at)
		written += min(s.offered, float64(f.Share(now))) * float64(tick.Microseconds())
		applied = min(applied+s.speed(at)*float64(tick.Microseconds()), written)
		stream.Note(int64(written), now)
		stream.Forget(int64(applied))
		f.Report(&stream, int64(applied), !s.idle, now)
		lags, shares = append(lags, f.Lag(&stream, now)), append(shares, f.Share(now))
	}
	return lags, shares
}

func steady(speed float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return speed }
}

func pausedFor(pause time.Duration) func(time.Duration) float64 {
	return func(at time.Duration) float64 {
		if at > time.Minute && at < time.Minute+pause {
			return 0
		}
		return 1
	}
}

func TestLagSettlesAtAnyNumberOfCores(t *testing.T) {
	for _, cores := range []float64{2, 8, 32} {
		for _, speed := range []float64{0.8, 1, 1.5} {
			lags, shares := shard{offered: cores, speed: steady(speed)}.run()
			if worst := slices.Max(lags[len(lags)*3/4:]); worst > 3*time.Second {
				t.Errorf("%v cores against %v: in the end the lag reaches %v", cores, speed, worst)
			}
			if least := slices.Min(shares); least < LeastShare {
				t.Errorf("%v cores against %v: writers get only %v", cores, speed, least)
			}
		}
	}
}

// A follower with many cores is never held to the pace of one.
func TestWritersGetWhatAFastFollowerCanApply(t *testing.T) {
	for _, speed := range []float64{2, 4, 8, 24} {
		const offered = 32
		lags, shares := shard{offered: offered, speed: steady(speed)}.run()
		lags, shares = lags[len(lags)/2:], shares[len(shares)/2:]
		used := 0.0
		for _, share := range shares {
			used += min(float64(share), offered) / float64(len(shares))
		}
		if least := float64(slices.Min(shares)); used < 0.95*speed || least < speed/2 || slices.Max(lags) > 3*time.Second {
			t.Errorf("against %v cores, writers get %.1f on average and %.1f at the least, and the lag reaches %v", speed, used, least, slices.Max(lags))
		}
	}
}

func TestOnlyAnOutrunFollowerSlowsWriters(t *testing.T) {
	for name, s := range map[string]shard{
		"keeps up":         {offered: 0.9, speed: steady(1)},
		"slow link":        {offered: 2, speed: steady(0.1), idle: true},
		"frozen":           {offered: 0.8, speed: pausedFor(time.Hour)},
		"one slow command": {offered: 0.8, speed: pausedFor(2500 * time.Millisecond)},
		"a long pause":     {offered: 0.8, speed: pausedFor(20 * time.Second)},
	} {
		if _, shares := s.run(); slices.Min(shares) != Unlimited {
			t.Errorf("%s: writers are held to %v cores", name, slices.Min(shares))
		}
	}
}

func TestFollowerThatFreezesReleasesWriters(t *testing.T) {
	lags, shares := shard{offered: 2, speed: pausedFor(time.Hour)}.run()
	before, after := shares[time.Minute/tick], shares[(time.Minute+stalledAfter)/tick+1]
	if before == Unlimited || after != Unlimited {
		t.Errorf("the share is %v before and %v after", before, after)
	}
	if lag := lags[len(lags)-1]; lag < 9*time.Minute {
		t.Errorf("after nine minutes the lag is %v", lag)
	}
}

func TestWritersGetTheirShare(t *testing.T) {
	const length = 20 * time.Second
	for _, share := range []Share{LeastShare, 1} {
		for _, writers := range []int{1, 2, 8, 32} {
			for _, ran := range []time.Duration{100 * time.Microsecond, 10 * time.Millisecond} {
				var b Brake
				var total time.Duration
				ends, unpaid := make([]time.Duration, writers), make([]time.Duration, writers)
				for now := time.Duration(0); now < length; now = slices.Min(ends) {
					i := slices.Index(ends, now)
					wait, rest := b.Charge(unpaid[i]+share.Cost(ran), now)
					ends[i], unpaid[i] = now+wait+ran, rest
					total += ran
				}
				if got := Share(total) / Share(length); got < share*0.95 || got > share*1.35 {
					t.Errorf("%d writers of %v get %.2f cores, want %v", writers, ran, got, share)
				}
			}
		}
	}
}

func TestLimitOfSlotsSparesOthers(t *testing.T) {
	var b Brake
	moving := &Slots{1 << 5}
	b.Limit(moving, 1)
	if b.Share(5) != 1 || b.Share(6) != Unlimited || b.Share(NoSlot) != Unlimited {
		t.Errorf("the shares are %v, %v and %v", b.Share(5), b.Share(6), b.Share(NoSlot))
	}
	b.Limit(moving, Unlimited)
	if b.On() {
		t.Error("the limit stays")
	}
}

func TestWritersPayOnlyIfTheyOutrunExpiry(t *testing.T) {
	var d ExpiryDebt
	d.CycleEnded(0, true)
	inTime := d.Charge(1000)
	d.CycleEnded(1000, false)
	slower, faster := d.Charge(500), d.Charge(10)
	if inTime != 0 || slower != 0 || faster != 20 {
		t.Errorf("writers owe %d, %d and %d deletions, want 0, 0 and 20", inTime, slower, faster)
	}
}
