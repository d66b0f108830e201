package outage

import (
	"sync/atomic"
	"time"
)

// RestartTime is how long writes wait for a replica whose process does not answer.
const RestartTime = 3 * time.Second

// ReplicaLoss times the wait of writes for a replica. The wait counts from the loss, and not from each command, so
// a connection stalls only once. Times count from the server's start.
//
// One goroutine at a time calls Begin and Observe, and any may call the other methods.
type ReplicaLoss struct {
	began   atomic.Int64
	restart atomic.Int64 // by when the replica's process must answer; 0 while it does
}

// Begin notes that the shard has just become short of replicas.
func (l *ReplicaLoss) Begin(now time.Duration) {
	l.began.Store(int64(now))
	l.restart.Store(0)
}

// Observe notes whether enough processes of the shard answer. A wait that has ended does not begin again.
func (l *ReplicaLoss) Observe(now time.Duration, answer bool) {
	switch {
	case l.overdue(now):
	case answer:
		l.restart.Store(0)
	default:
		l.restart.CompareAndSwap(0, int64(now+RestartTime))
	}
}

// Began returns the time of the last loss.
func (l *ReplicaLoss) Began() time.Duration { return time.Duration(l.began.Load()) }

// Kind returns NoReplica while a write waits, and then ReadOnlyShard. A patient one waits for the whole limit.
func (l *ReplicaLoss) Kind(now, limit time.Duration, patient bool) Kind {
	if now-l.Began() < limit && (patient || !l.overdue(now)) {
		return NoReplica
	}
	return ReadOnlyShard
}

func (l *ReplicaLoss) overdue(now time.Duration) bool {
	restart := time.Duration(l.restart.Load())
	return restart != 0 && now >= restart
}
