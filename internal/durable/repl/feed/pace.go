package feed

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// Writers work on all cores. A replica takes none of the stream while it receives a
// snapshot, and then may apply the stream no faster. So writers at full speed would fill
// its output limit before it has caught up; it would be cut off, and the next full sync
// would end in the same way. Instead writers are slowed when a replica comes near its
// limit, as long as it still takes bytes:
//
//	kept for it:  0 ......... free ......... slowed ......... limit: cut off
//
// A hundred times a second, rateFor divides the room that is left by the time that the
// replica will probably need. The result is a rate of stream bytes for all writers
// together. Each batch of a connection waits, before its replies leave and without locks,
// until this rate allows the stream to be as long as it is (pacer). There are two bounds:
// nobody waits longer than paceMost for a batch, and the rate never falls below
// Settings.WriteFloor. A replica that is still too slow is cut off. Nobody waits for a standby that its shard can spare.
//
// These limits protect memory. lag.go adds one that goes by time, and Pace waits for both.

// pacer makes writers wait until the rate allows the stream to be as long as it is.
type pacer struct {
	on     atomic.Bool
	waits  atomic.Int64 // batches that waited
	waited atomic.Int64 // ns in total

	mu      sync.Mutex
	rate    float64 // bytes a second
	allowed float64 // offset that the stream may have reached at time at
	at      time.Time
}

const (
	paceMost  = upkeep.LongestWait
	paceBurst = 64 << 10 // bytes that the stream may be ahead
	paceFrom  = 1 << 20  // a replica is watched when it is more bytes behind than this
)

// set sets the rate from now on, when the stream has length off; 0: no limit.
func (p *pacer) set(rate float64, off int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if rate <= 0 {
		p.rate = 0
		p.on.Store(false)
		return
	}
	if p.rate <= 0 {
		p.allowed, p.at = float64(off), now
	}
	p.allowed += p.rate * now.Sub(p.at).Seconds()
	// Credit and debt from before are limited.
	p.allowed = min(max(p.allowed, float64(off)-rate*paceMost.Seconds()), float64(off)+paceBurst)
	p.rate, p.at = rate, now
	p.on.Store(true)
}

// delay returns how long a writer must wait whose last effect ends at off.
func (p *pacer) delay(off int64, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate <= 0 {
		return 0
	}
	ahead := float64(off) - p.allowed - p.rate*now.Sub(p.at).Seconds() - paceBurst
	return time.Duration(min(max(ahead/p.rate, 0), paceMost.Seconds()) * float64(time.Second))
}

// limit returns the rate, 0 for none.
func (p *pacer) limit() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.rate)
}

// Pace is called at the end of a session's batch that wrote, before its replies leave. It
// runs on the session's goroutine, without locks.
func (r *Replicas) Pace(s engine.Waiter) {
	owed := s.ChargeWrites()
	if owed == 0 && !r.pace.on.Load() {
		return
	}
	began := r.clock.Now()
	waited := false
	for now := began; ; now = r.clock.Now() {
		if !r.e.Brake.On() {
			owed = 0
		}
		d := max(r.pace.delay(s.LogOffset(), now), owed-now.Sub(began))
		d = min(d, paceMost-now.Sub(began), tickEvery)
		if d <= 0 || s.Closing() || r.ctx.Err() != nil {
			break
		}
		waited = true
		s.Wait(engine.ForThrottle, func() {
			s.Suspect(waits.Throttle, (*furthestBehind)(r))
			time.Sleep(d)
		})
	}
	if waited {
		r.pace.waits.Add(1)
		r.pace.waited.Add(int64(r.clock.Since(began)))
	}
}

// flow measures how fast a counter grows.
type flow struct {
	at    time.Time
	last  int64
	rate  float64   // per second, over about the last half second
	moved time.Time // when it last grew
}

func (f *flow) note(n int64, now time.Time) {
	if f.at.IsZero() || n < f.last {
		f.at, f.last, f.moved = now, n, now
		return
	}
	dt := now.Sub(f.at).Seconds()
	if dt <= 0 {
		return
	}
	if n > f.last {
		f.moved = now
	}
	k := min(dt/0.5, 1)
	f.rate += k * (float64(n-f.last)/dt - f.rate)
	f.at, f.last = now, n
}

// Writers wait for a replica only if it has taken bytes within paceAlive: one that hangs
// must not hold them up.
const (
	paceAlive = 3 * time.Second
	leastTime = 2 * time.Second // the shortest time that estimates assume
)

// unpaced is the rate when writers need not wait.
var unpaced = math.Inf(1)

// syncRate returns the rate for writers while a replica takes nothing of the stream,
// probably for the time left. lag is how far it is behind already, limit its output
// limit.
func syncRate(lag, limit int64, left time.Duration) float64 {
	if limit <= 0 || lag < limit/8 {
		return unpaced
	}
	return max(0.8*float64(limit)-float64(lag), 0) / max(left, leastTime).Seconds()
}

// drainRate returns the rate for writers while a replica takes drain bytes a second. left
// is the time until the replica is cut off if it stays more than soft bytes behind (0: no
// such limit).
func drainRate(lag, hard, soft int64, left time.Duration, drain float64) float64 {
	rate := unpaced
	timed := soft > 0 && (hard <= 0 || soft < hard)
	if !timed {
		soft = hard / 2
	}
	behind := float64(lag)
	if free := float64(soft) / 4; behind > free && soft > 0 {
		rate = drain * free / (behind - free) // at half the limit this equals drain
		if timed && lag > soft {
			rate = max(drain-(behind-2*free)/(max(left, leastTime)/2).Seconds(), 0)
		}
	}
	if hard > 0 && lag > soft {
		rate = min(rate, max(drain+(0.9*float64(hard)-behind)/5, 0))
	}
	return rate
}

// collectRate returns the rate for writers when held bytes of a snapshot, encoded by them
// and by the walk, wait to be sent. in is the rate at which such bytes arrive, out the
// rate at which they leave, stream the rate at which writers now make stream bytes.
func collectRate(held int64, stream, in, out float64) float64 {
	const bound = float64(maxCollected)
	if float64(held) < bound/2 || in <= 0 {
		return unpaced
	}
	return stream * out * max(2*(bound-float64(held))/bound, 0) / in
}

// maxCollected is how much of a snapshot may wait to be sent, not counting the replicas'
// queues. Writers are slowed before that, since they must encode what the walk has not
// reached before they change it.
const maxCollected = 64 << 20

// TickPace sets the writers' rate for the next tick.
func (r *Replicas) TickPace(s *local.Settings, now time.Time) {
	off := r.log.Offset()
	rate := unpaced
	r.pacing = false
	if s.WriteFloor > 0 && !r.node.IsReplica() {
		r.mu.Lock()
		r.made.note(off, now)
		for _, p := range r.peers {
			if its := p.rateFor(s, now); its < rate && !r.isSpareStandbyLocked(p) {
				rate = its
			}
			farBehind := p.state != peerOnline || off-p.drain.last > paceFrom
			r.pacing = r.pacing || (p.reader != nil && farBehind)
		}
		if t := r.sending; t != nil {
			rate = min(rate, t.rateFor(r.made.rate, now))
		}
		r.mu.Unlock()
	}
	was := r.pace.limit()
	if math.IsInf(rate, 1) {
		r.pace.set(0, off, now)
		if was > 0 {
			r.slog.Info("Writers are no longer slowed", "waits", r.pace.waits.Load())
		}
		return
	}
	r.pace.set(max(rate, float64(s.WriteFloor)), off, now)
	if was == 0 {
		r.slog.Info("Writers are slowed, so that replicas can keep up", "bytesPerSecond", r.pace.limit())
	}
}

// rateFor returns the rate that a replica can keep up with. The caller holds r.mu.
func (p *peer) rateFor(s *local.Settings, now time.Time) float64 {
	if p.reader == nil {
		return unpaced
	}
	pos, lag := p.r.log.ReaderLag(p.reader)
	hard, soft := s.OutputLimits()
	if s.OutputPaced > 0 && (hard <= 0 || s.OutputPaced < hard) {
		hard = s.OutputPaced
	}
	if p.state == peerOnline {
		p.drain.note(pos, now)
		if now.Sub(p.drain.moved) > paceAlive {
			return unpaced
		}
		left := s.OutputSoftTime
		if !p.soft.IsZero() {
			left -= now.Sub(p.soft)
		}
		return drainRate(lag, hard, soft, left, p.drain.rate)
	}
	if soft > 0 && (hard <= 0 || s.OutputSoftTime < leastTime) {
		hard = soft // no time to get below the soft limit afterwards
	}
	via := cmp.Or(p.other, p) // the connection of its snapshot
	heard := via.sentAt.Time()
	elapsed := now.Sub(via.cutAt)
	var left time.Duration
	if via.delivered || via.state == peerLoading { // loading probably takes half as long as receiving did
		if at := p.ackAt.Time(); via == p || at.After(heard) {
			heard = at
		}
		left = via.onlineAt.Sub(via.cutAt)*3/2 - elapsed
	} else {
		done := via.part()
		send := time.Duration(float64(elapsed) * (1 - done) / max(done, 0.01))
		left = send + (send+elapsed)/2
		if p.chunks == nil && p.state == peerWaitEnd {
			heard = now // its file is being made
		}
	}
	if now.Sub(heard) > paceAlive {
		return unpaced
	}
	return syncRate(lag, hard, left)
}

// part returns how much of the snapshot has been sent to a replica, from 0 to 1. The
// caller holds r.mu.
func (p *peer) part() float64 {
	switch t := p.r.sending; {
	case p.state == peerSendBulk && p.bulk > 0:
		return float64(p.bulkSent.Load()) / float64(p.bulk)
	case p.state == peerWaitEnd && t != nil && t.snap != nil:
		done, total := t.snap.Progress()
		return float64(done) / float64(max(total, 1))
	}
	return 0
}

// rateFor returns the rate that keeps the bytes that are encoded but not sent within
// maxCollected. The caller holds r.mu.
func (t *transfer) rateFor(stream float64, now time.Time) float64 {
	if t.c == nil {
		return unpaced
	}
	got, sent := t.c.Bytes(), t.size.Load()
	t.in.note(got, now)
	t.out.note(sent, now)
	if now.Sub(t.out.moved) > paceAlive {
		return unpaced
	}
	return collectRate(max(got-sent, 0), stream, t.in.rate, t.out.rate)
}
