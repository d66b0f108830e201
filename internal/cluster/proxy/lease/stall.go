package lease

import (
	"sync/atomic"
	"time"
)

// Stall says what a node's stalls mean for the input of a client.
type Stall uint8

const (
	NoStall Stall = iota
	// ShortStall means that the client may have given up, and would then have closed its connection.
	ShortStall
	// LongStall means that the node may have been declared failed, and its clients have probably moved on.
	LongStall
)

const (
	// TickEvery is how often Stalls.Tick is called.
	TickEvery = 200 * time.Millisecond

	leastShort = time.Second
	leastLong  = 2 * time.Second // whatever the node timeout
	catchUp    = 5 * time.Second // after a short stall, until all input from that time has been read
)

// Stalls notices that a process has not run. Its times are readings of that process's own clock.
type Stalls struct {
	ticked atomic.Int64
	ended  [LongStall + 1]atomic.Int64 // the last one of each kind; 0: none
}

func classify(gap, nodeTimeout time.Duration) Stall {
	switch {
	case gap >= max(nodeTimeout, leastLong):
		return LongStall
	case gap >= leastShort:
		return ShortStall
	}
	return NoStall
}

// Tick notes that the process runs, and returns the stall that this ends.
func (s *Stalls) Tick(now Reading, nodeTimeout time.Duration) Stall {
	kind := s.Note(now, now-Reading(s.ticked.Load()), nodeTimeout)
	s.ticked.Store(int64(now))
	return kind
}

// Ran stands in for a Tick that waits behind other work: a process that serves clients is busy, and has not stalled.
func (s *Stalls) Ran(now Reading) {
	ticked := s.ticked.Load()
	if gap := now - Reading(ticked); gap > TickEvery && gap < leastShort {
		s.ticked.CompareAndSwap(ticked, int64(now))
	}
}

// Note records that the process has just missed some time.
func (s *Stalls) Note(now Reading, missed, nodeTimeout time.Duration) Stall {
	kind := classify(missed, nodeTimeout)
	s.ended[kind].Store(int64(now))
	return kind
}

// Since returns the worst stall that has ended after a time. It need not wait for the first Tick after the stall.
func (s *Stalls) Since(since, now Reading, nodeTimeout time.Duration) Stall {
	if since > now {
		return NoStall
	}
	kind := classify(now-Reading(s.ticked.Load()), nodeTimeout)
	if Reading(s.ended[LongStall].Load()) > max(since, 0) {
		return LongStall
	}
	if end := Reading(s.ended[ShortStall].Load()); end > max(since, 0) && now-end < catchUp {
		return max(kind, ShortStall)
	}
	return kind
}
