package upkeep

import (
	"sort"
	"time"
)

// Timeline remembers when a stream had which length. The zero value is empty.
type Timeline struct{ samples []sample }

type sample struct {
	offset int64
	at     time.Time
}

// maxSamples bounds a Timeline. Beyond it, the older half loses every second sample.
const maxSamples = 1024

// Note records the length of the stream. Ages are as exact as the calls are frequent.
func (t *Timeline) Note(offset int64, now time.Time) {
	if n := len(t.samples); n > 0 && offset <= t.samples[n-1].offset {
		return
	}

	if len(t.samples) == maxSamples {
		kept := t.samples[:0]
		for i, s := range t.samples {
			if i%2 == 0 || i >= maxSamples/2 {
				kept = append(kept, s)
			}
		}
		t.samples = kept
	}
	t.samples = append(t.samples, sample{offset, now})
}

// Forget drops what nobody needs who has the stream up to offset.
func (t *Timeline) Forget(offset int64) {
	t.samples = append(t.samples[:0], t.samples[t.after(offset):]...)
}

// Age returns how old the first byte after offset was at the given time, or 0 if there was none. It never overestimates.
func (t *Timeline) Age(offset int64, at time.Time) time.Duration {
	i := t.after(offset)
	if i == len(t.samples) {
		return 0
	}
	return max(at.Sub(t.samples[i].at), 0)
}

func (t *Timeline) after(offset int64) int {
	return sort.Search(len(t.samples), func(i int) bool { return t.samples[i].offset > offset })
}
