package feed

import (
	"fmt"
	"time"
)

// A replica that is cut off at its output limit connects again and, being too far behind,
// asks for everything. With the same link and the same load it would be cut off again,
// for ever, and each round costs the primary a walk and memory up to the limit. So a
// replica that was cut off gets one more full sync at once. If that fails too, its
// requests are refused for a time that doubles with each further failure, or until the load is over.
const (
	refuseFirst = time.Minute
	refuseMost  = time.Hour
	slowMost    = 1000 // replicas remembered

	// The load is over when the stream has grown for quietTime at a quietPart of its rate between the last two cuts.
	quietTime = 5 * time.Second
	quietPart = 4
)

// slowReplicas holds the replicas that were cut off and have not caught up since, by ip
// and port. Guarded by Replicas.mu.
type slowReplicas map[string]*slowReplica

type slowReplica struct {
	cuts  int
	until time.Time // full syncs are refused until then; zero: they are not refused
	told  bool      // the refusal has been logged

	cutAt, looked streamPoint // the last cut, and the last check whether the load is over
	rate          float64     // of the stream between the last two cuts
}

// streamPoint is the length of the stream at some time.
type streamPoint struct {
	at     time.Time
	offset int64
}

// rateSince returns how many bytes a second were written after an earlier point.
func (p streamPoint) rateSince(earlier streamPoint) float64 {
	return float64(p.offset-earlier.offset) / max(p.at.Sub(earlier.at), time.Millisecond).Seconds()
}

// cut records that name was cut off and returns how long it is refused.
func (m *slowReplicas) cut(name string, now streamPoint) time.Duration {
	if *m == nil {
		*m = slowReplicas{}
	}
	for k, x := range *m {
		if len(*m) >= slowMost && now.at.After(x.until) {
			delete(*m, k)
		}
	}
	x := (*m)[name]
	if x == nil {
		if len(*m) >= slowMost {
			return 0
		}
		x = &slowReplica{}
		(*m)[name] = x
	}
	x.cuts++
	x.rate, x.cutAt, x.looked = now.rateSince(x.cutAt), now, now
	if x.cuts < 2 {
		return 0
	}
	d := min(refuseFirst<<min(x.cuts-2, 10), refuseMost)
	x.until, x.told = now.at.Add(d), false
	return d
}

// left returns how much longer name is refused a full sync.
func (m slowReplicas) left(name string, now streamPoint) (d time.Duration, first bool) {
	x := m[name]
	if x == nil || !now.at.Before(x.until) {
		return 0, false
	}
	if now.at.Sub(x.looked.at) >= quietTime {
		if now.rateSince(x.looked) <= x.rate/quietPart {
			x.until = time.Time{}
			return 0, false
		}
		x.looked = now
	}
	first, x.told = !x.told, true
	return x.until.Sub(now.at), first
}

// cutOffLocked records that a replica is cut off for a limit on its output. The caller
// holds r.mu.
func (r *Replicas) cutOffLocked(p *peer, lag int64, now time.Time) {
	name := p.nameLocked()
	r.Stats.CutOff.Add(1)
	p.failLocked(fmt.Errorf("the replica was %d bytes behind, which is more than client-output-buffer-limit allows", lag))
	text := fmt.Sprintf("Client %s scheduled to be closed ASAP for overcoming of output buffer limits. It lags %d bytes behind the stream.", name, lag)
	if refused := r.slow.cut(name, streamPoint{now, r.log.Offset()}); refused > 0 {
		text += fmt.Sprintf(" It was also disconnected earlier, before it was in sync: its full syncs are refused for %d seconds.", int(refused.Seconds()))
	}
	r.slog.Warn(text)
}

// refusedFull reports whether a replica has to wait for a full sync, and returns the
// error for it.
func (r *Replicas) refusedFull(p *peer) (text string, refused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := p.nameLocked()
	left, first := r.slow.left(name, streamPoint{r.clock.Now(), r.log.Offset()})
	if left <= 0 {
		return "", false
	}
	r.dropped.refused(p.droppedNameLocked(), r.clock.Now())
	if first {
		r.slog.Warn(fmt.Sprintf("Replica %s could not keep up with the stream twice: its full sync is refused for %d seconds. "+
			"Give it a faster link, raise client-output-buffer-limit replica, or write less.", name, int(left.Seconds())))
	}
	// Servers of every version try again after a NOMASTERLINK error.
	return fmt.Sprintf("NOMASTERLINK this replica could not keep up with the stream twice, the next full sync is in %d seconds", int(left.Seconds())+1), true
}

// ForgetSlow lets every replica try again, for example after a change of the limits.
func (r *Replicas) ForgetSlow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slow = nil
}
