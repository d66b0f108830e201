// Package lease keeps the times that limit how long an owner of slots trusts a node that forwards commands to it.
//
// All times on the wire are readings of the owner's monotonic clock, so the clocks of two nodes need not agree. The
// forwarding node renews its lease by returning the last reading that it has got. A renewal that was delayed therefore
// extends nothing, and the forwarding node knows when its lease ends at the latest.
//
// Read lease.go (the owner's clock, as the forwarding node sees it), grant.go (the owner's side) and stall.go (how a
// node notices that it has not run). Time is an argument everywhere, and all types are safe for concurrent use.
package lease

import (
	"sync"
	"time"
)

const (
	// RenewEvery is the time between two renewals.
	RenewEvery = 500 * time.Millisecond
	// Lapse is the silence after which a node's blocked commands are withdrawn.
	Lapse = 3 * time.Second

	maxDrift = time.Millisecond // between two readings
)

// Term returns the silence after which a node's links are closed. A stall of less than the node timeout stays below it.
func Term(nodeTimeout time.Duration) time.Duration { return max(nodeTimeout, Lapse) + 2*RenewEvery }

// Reading is a time of an owner: how long its process has run.
type Reading = time.Duration

// Clock estimates the clock of an owner's process from its readings.
type Clock struct {
	mu           sync.Mutex
	zero         time.Time // when it read 0, by this node's clock
	last         Reading
	asked, heard time.Time // last was taken between these
}

// Observe takes a reading that the owner made between two times of this node. It returns how much more time has
// certainly passed there than here since the last one. That reveals a suspension during which this node's clock stood still.
func (c *Clock) Observe(r Reading, asked, heard time.Time) (missed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r < c.last {
		return 0
	}
	earliest, latest := asked.Add(-r), heard.Add(-r)
	// A slow answer says little, so the estimate is kept if it still fits. It errs towards an earlier reading.
	c.zero = c.zero.Add(maxDrift)
	if c.zero.Before(earliest) || c.zero.After(latest) {
		c.zero = latest
	}
	if here := heard.Sub(c.asked); here < time.Minute { // over a longer time, it could be drift
		missed = max(0, r-c.last-here)
	}
	c.last, c.asked, c.heard = r, asked, heard
	return missed
}

// At returns the owner's reading at a time of this node.
func (c *Clock) At(t time.Time) Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return t.Sub(c.zero)
}

// Last returns the newest reading, and when it arrived.
func (c *Clock) Last() (Reading, time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last, c.heard
}
