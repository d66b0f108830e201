package memlimit

import (
	"runtime/debug"
	"sync"
	"time"
)

// Replies and scripts take memory faster than eviction can free it, and a cache must not lose its keys to a
// client that has stopped reading. So in a container they evict nothing. They get the headroom: what the
// data leaves of the limit. Beyond that the script fails, or the client is disconnected.

// headroom returns how many bytes unread output, replies and scripts may take.
func (l *Limiter) headroom() int64 {
	c := &l.container
	limit := c.limit.Load()
	return max(hardOf(limit)-containerBase/2-l.footprint()-l.forReplicas.Load()-c.excess.Load(), limit/16, leastHeadroom)
}

const leastHeadroom = 4 << 20

// freeHeadroom returns the part of the headroom that unread output leaves. Slow readers cannot take all of
// it from the other clients.
func (l *Limiter) freeHeadroom() int64 {
	return max(l.headroom()-l.net.Queued(), l.container.limit.Load()/16, leastHeadroom)
}

// outputGuard is the state of LimitOutput.
type outputGuard struct {
	sync.Mutex
	restUntil time.Time // after a search that has found no client to close
}

// LimitOutput disconnects the clients with the most unread output while that exceeds the headroom. Other
// callers wait meanwhile, so they add no more.
func (l *Limiter) LimitOutput() {
	over := func() bool {
		queued := l.net.Queued()
		return queued > leastHeadroom && l.container.limit.Load() > 0 && queued > l.headroom()
	}
	if !over() {
		return
	}
	l.output.Lock()
	defer l.output.Unlock()
	if !over() || time.Now().Before(l.output.restUntil) {
		return
	}
	headroom := l.headroom()
	closed := l.engine.EvictSlowReaders(headroom - headroom/8)
	if closed == 0 {
		l.output.restUntil = time.Now().Add(lookEvery)
		return
	}
	l.log.Warn("Clients were disconnected, because the container has no memory left for the replies and messages that they have not read",
		"clients", closed, "limit_mb", headroom>>20)
	for end := time.Now().Add(pacingPatience); over() && time.Now().Before(end); { // their own goroutines drop the output
		time.Sleep(time.Millisecond)
	}
	debug.FreeOSMemory() // before data grows into the same room
}
