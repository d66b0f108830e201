package changelog

import (
	"runtime"
	"sync/atomic"
)

// Tail reads the stream of changes from a cut on, for a reader that is not a replica: a
// slot migration. The log keeps what a Tail has not read, up to the output limit of replicas.
type Tail struct {
	l    *Log
	rd   *Reader
	sent atomic.Int64
}

// NewTail returns a reader of all later changes. If the node did not log its changes, it does from
// now on. Call it within Cut, on a primary.
func (l *Log) NewTail(backlogSize int64) *Tail {
	l.StartBacklog(backlogSize)
	l.UpdateEngine()
	l.Reselect()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tails++
	return &Tail{l: l, rd: l.attach(l.off)}
}

// Next returns up to max of the bytes that follow those of the last call, which are then
// released, or nil if there are none yet. ok is false once the stream is no longer
// available. The pieces may end anywhere, also within a command. The bytes are valid
// until the next call.
func (t *Tail) Next(max int64) (p []byte, ok bool) {
	p, ok = t.l.Next(t.rd, int(t.sent.Swap(0)))
	p = p[:min(int64(len(p)), max)]
	t.sent.Store(int64(len(p)))
	if ok && p == nil {
		runtime.Gosched() // as in a replica's feed: let those who can run add first
	}
	return p, ok
}

// Wake returns a channel that, after Next returned nil, tells when there are more bytes.
func (t *Tail) Wake() <-chan struct{} { return t.rd.wake }

// Lag returns how many bytes have not been read yet.
func (t *Tail) Lag() int64 {
	l := t.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.rd.lost {
		return 0
	}
	return l.off - t.rd.cur.pos - t.sent.Load()
}

// Lost reports whether the stream is no longer available. Any goroutine may call it, and Lag.
func (t *Tail) Lost() bool {
	t.l.mu.Lock()
	defer t.l.mu.Unlock()
	return t.rd.lost
}

// Pos returns the offset after the last bytes that Next returned; End returns that of the
// end of the stream.
func (t *Tail) Pos() int64 {
	l := t.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return t.rd.cur.pos + t.sent.Load()
}

func (t *Tail) End() int64 { return t.l.Offset() }

// Close ends the Tail.
func (t *Tail) Close() {
	t.l.Detach(t.rd)
	t.l.mu.Lock()
	t.l.tails--
	t.l.mu.Unlock()
}

// HasTails reports whether a Tail reads the stream.
func (l *Log) HasTails() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tails > 0
}
