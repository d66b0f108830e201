package recompress

import (
	"context"
	"sync"

	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/compress"
)

// Memory is the bytes that a node uses, and those that it may use as a primary. A Limit of 0 is none.
type Memory struct{ Used, Limit int64 }

// unlimited is more room than can be used up.
const unlimited = 1 << 62

// roomBelow returns how many bytes are left below a share of the limit, which may be negative.
func (m Memory) roomBelow(percent int64) int64 {
	if m.Limit == 0 {
		return unlimited
	}
	return m.Limit/100*percent - m.Used
}

func (m Memory) above(percent int64) bool { return m.Limit > 0 && m.Used > m.Limit/100*percent }

// Shares of the limit, in percent.
const (
	roomy    = 50 // so low that a squeeze itself does not get there
	tight    = 90
	full     = 100
	overfull = 102 // more than a cache that evicts, or its replica, ever takes
)

// squeeze decides when all strings are compressed again, thoroughly. That happens once if memory gets tight after values
// have come from a file or a node, where they may have been smaller. It also happens once each time that the data outgrows
// the limit. A cache that evicts to make room for writes does neither. It is safe for concurrent use.
type squeeze struct {
	mu         sync.Mutex // a leaf
	state      squeezeState
	overflowed bool // the data has exceeded the limit during a load
}

type squeezeState uint8

const (
	ready squeezeState = iota
	due                // or running
	spent              // memory has been tight ever since the last one
)

// observe takes a measurement, and sets the pressure on new values. It reports whether a squeeze has become due.
func (q *squeeze) observe(set *compress.Set, m Memory, loading, refusing bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	switch pressed := m.above(tight) || (m.above(roomy) && set.Pressure() != compress.Relaxed); {
	case !pressed:
		set.SetPressure(compress.Relaxed)
		q.overflowed = false
	case loading:
		set.SetPressure(compress.OnAll)
	default:
		set.SetPressure(compress.OnReceived)
	}
	q.overflowed = q.overflowed || (loading && m.above(full))

	if q.state == due {
		return false
	}
	if !m.above(tight) {
		if !loading || !m.above(roomy) { // otherwise all values since the squeeze were compressed thoroughly
			q.state = ready
		}
		return false
	}

	loose := set.TakeLoose()
	if loose || (q.state == ready && (loading || refusing || m.above(overfull))) {
		q.state = due
	}
	return q.state == due
}

func (q *squeeze) pending() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.state == due
}

// optional reports whether a squeeze is pending for a load that has fitted without it.
func (q *squeeze) optional() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.state == due && !q.overflowed
}

// end records that all values have been visited.
func (q *squeeze) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.state = spent
}

// measure returns the node's memory, and starts a squeeze if that calls for one.
func (v *Converter) measure() Memory {
	m, gates := v.memory(), &v.engine.Gates
	begins := v.squeeze.observe(v.engine.Store.Strings, m, gates.Closed(gate.Loading), gates.Closed(gate.OOM))
	if begins {
		v.rouse()
	}
	return m
}

func (v *Converter) squeezeIfDue(ctx context.Context) {
	if !v.squeeze.pending() {
		return
	}

	st := v.engine.Store
	st.Strings.TakeLoose() // of values that were on their way when the pressure rose
	for _, db := range st.AllDBs() {
		v.walk(ctx, db, compress.LooseValues)
	}
	v.squeeze.end()
}
