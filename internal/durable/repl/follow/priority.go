package follow

import (
	"math"

	"github.com/skeindb/skein/internal/durable/repl/local"
)

// Redis Sentinel promotes the replica with the lowest slave_priority, but never one with 0. It reads the
// number into 32 bits.
const (
	priorityNever      = 0
	priorityUnverified = math.MaxInt32 - 1 // after every replica with known data
	priorityEmpty      = math.MaxInt32
)

// priority returns the slave_priority of this replica, which follows its primary through f.
func (r *Replica) priority(s *local.Settings, f *Follower) int {
	state := r.role.State()
	switch {
	case s.Priority == priorityNever, state.Phase.Loads(), state.Stopping, r.log.MissedWrites(), r.CatchingUp():
		return priorityNever
	case r.log.Complete():
		return s.Priority
	case r.node.Cluster != nil:
		return priorityNever
	case r.hasKeys():
		if r.log.Cleared() { // they are a part of a snapshot
			return priorityNever
		}
		return priorityUnverified
	case !s.Persistent && f.unreachable.Load():
		return priorityEmpty
	}
	return priorityNever
}

// hasKeys takes no locks.
func (r *Replica) hasKeys() bool {
	for i := range r.e.Store.DBs() {
		if r.e.Store.DB(i).Keys() > 0 {
			return true
		}
	}
	return false
}
