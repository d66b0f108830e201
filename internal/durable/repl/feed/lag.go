package feed

import (
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// Bytes say little about how long a replica needs: a megabyte may take a millisecond or a minute. So the lag is
// also measured in time, and package upkeep slows writers that outrun every possible successor.

// lagState is guarded by Replicas.mu.
type lagState struct {
	stream upkeep.Timeline
	end    changelog.Mark // at the last tick
}

// tickLag notes the length of the stream, and sets the writers' share of run time.
func (r *Replicas) tickLag(s *local.Settings) {
	share := upkeep.Unlimited
	r.mu.Lock()
	now := r.noteStreamLocked()
	if s.WriteFloor > 0 && len(r.peers) > 0 && !r.node.IsReplica() {
		share = r.shareLocked(now)
	}
	r.mu.Unlock()

	was := r.e.Brake.Share(upkeep.NoSlot)
	r.e.Brake.Limit(nil, share)
	switch {
	case was == upkeep.Unlimited && share != upkeep.Unlimited:
		r.slog.Info("Writers are slowed, because no replica applies their writes fast enough. More writes need more shards")
	case was != upkeep.Unlimited && share == upkeep.Unlimited:
		r.slog.Info("The run time of writers is no longer limited", "waits", r.pace.waits.Load())
	}
}

func (r *Replicas) noteStreamLocked() (now time.Time) {
	end, offset := r.neededLocked()
	if !end.Covers(r.lag.end.At(0)) { // another history
		r.lag.stream = upkeep.Timeline{}
	}
	r.lag.end, now = end, r.clock.Now()
	r.lag.stream.Note(offset, now)

	for _, p := range r.peers {
		offset = min(offset, p.ackOff.Load())
	}
	if h := r.log.History(); h.Backlog { // a replica may return and continue from there
		offset = min(offset, h.First-1)
	}
	r.lag.stream.Forget(offset)
	return now
}

// shareLocked returns the share that the fastest fit successor allows.
func (r *Replicas) shareLocked(now time.Time) (share upkeep.Share) {
	for _, c := range r.candidatesLocked() {
		if p := c.link; c.readyLocked() && !p.progress.Adrift(&r.lag.stream, now) {
			share = max(share, p.progress.Share(now))
		}
	}
	if share == 0 {
		return upkeep.Unlimited
	}
	return share
}

// lagLocked returns the age of the oldest write that a replica has not applied. It is unknown during a full sync.
func (p *peer) lagLocked(now time.Time) (lag time.Duration, known bool) {
	if p.state != peerOnline || !p.psync {
		return 0, false
	}
	return p.progress.Lag(&p.r.lag.stream, now), true
}

// CollectLag adds a row for each replica that applies the stream. Clients parse the rows named slave strictly,
// so those get no new column.
func (r *Replicas) CollectLag(s *stats.Set, now time.Time) {
	share := r.e.Brake.Share(upkeep.NoSlot)
	if share == upkeep.Unlimited {
		share = 0
	}
	s.Gauge("repl_write_limit_cores", stats.Float(float64(share), 2), "Cores of run time to which writes are limited so that replicas can keep up, or 0 if there is no limit.")

	r.mu.Lock()
	defer r.mu.Unlock()
	rows := 0
	for _, p := range r.peers {
		if lag, known := p.lagLocked(now); known && p.isCopyLocked() {
			s.Row("repl_lag", strconv.Itoa(rows), stats.Col("addr", stats.String(p.nameLocked())),
				stats.Col("node", stats.String(p.nodeID)), stats.Col("msec", stats.Millis(lag.Milliseconds())))
			rows++
		}
	}
}
