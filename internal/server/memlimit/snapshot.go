package memlimit

import (
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/waits"
)

// During a snapshot, a key that is changed or evicted is first copied to the snapshot's buffer. If the disk
// or the replica is slower than the writers, that buffer grows, and eviction only moves data into it. So
// near a container's limit, eviction pauses and writers wait until the output has caught up.

// bufferCost is how many bytes of memory one byte in that buffer may take, because it is copied when it grows.
const bufferCost = 3

// snapshotBehind reports whether the buffer of a snapshot has used up its share of the container's limit.
// It may also use the room that the data leaves.
func (l *Limiter) snapshotBehind() bool {
	limit := l.container.limit.Load()
	if limit == 0 {
		return false
	}
	buffered, _ := l.engine.Store.SnapshotBuffer()
	return buffered > limit/64 && bufferCost*buffered > roomOf(limit)-l.footprint()
}

// awaitSnapshot holds a writer back while a snapshot is behind. It returns false if the writer must be
// refused.
func (l *Limiter) awaitSnapshot(writer engine.Waiter) (ok bool) {
	if !l.snapshotBehind() {
		return true
	}
	patience := ceilingPatience - writer.PatienceUsed()
	writer.Wait(engine.ForMemory, func() {
		writer.Suspect(waits.Memory, waits.Named(waits.Snapshot))
		ok = l.outwaitSnapshot(patience)
	})
	return ok
}

// outwaitSnapshot is that wait. A snapshot whose output takes nothing in all that time is aborted; its owner starts it again.
func (l *Limiter) outwaitSnapshot(patience time.Duration) bool {
	st, began := l.engine.Store, time.Now()
	defer func() { l.snapshotWait.Add(int64(time.Since(began))) }()
	_, before := st.SnapshotBuffer()
	for time.Since(began) < patience {
		if time.Sleep(time.Millisecond); !l.snapshotBehind() {
			return true
		}
	}
	if patience < ceilingPatience { // too short to judge the snapshot
		return false
	}

	st.LockGlobal()
	defer st.UnlockGlobal()
	if _, progress := st.SnapshotBuffer(); progress == before && l.snapshotBehind() {
		l.log.Warn("A snapshot is aborted, because its disk or its receiver takes no data and the container has no memory left to buffer more")
		st.AbortSnapshot("its output has stalled, and memory is low")
	}
	return !l.snapshotBehind()
}
