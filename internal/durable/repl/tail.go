package repl

import (
	"errors"
	"runtime"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/rdb"
)

// Tail reads the stream of effects from a cut on, for a reader that is not a replica: a
// slot on its way to another node. What it has not read is not dropped from the log,
// within the output limit of replicas.
type Tail struct {
	r    *Repl
	rd   *reader
	sent atomic.Int64
}

// ErrNotPrimary is returned on a replica, which has no effects of its own.
var ErrNotPrimary = errors.New("repl: not a primary")

// OpenTail makes a cut, like that of a snapshot, calls begin there, and returns a reader
// of what comes after it. If the node did not log its effects, it does from then on. Not
// under slot locks.
func (r *Repl) OpenTail(begin func() error) (t *Tail, err error) {
	r.Cut(func(*rdb.ReplInfo) {
		if r.IsReplica() {
			err = ErrNotPrimary
			return
		}
		if err = begin(); err != nil {
			return
		}
		r.log.begin(r.o.Settings().BacklogSize)
		r.updateLogOn()
		r.log.reselect()
		r.log.mu.Lock()
		t = &Tail{r: r, rd: r.log.attach(r.log.off)}
		r.log.tails++
		r.log.mu.Unlock()
	})
	return t, err
}

// Next returns up to max of the bytes that follow those of the last call, which are then
// released, or nil if there are none yet. ok is false once the stream is no longer
// available. The pieces may end anywhere, also within a command. The bytes are valid
// until the next call.
func (t *Tail) Next(max int64) (p []byte, ok bool) {
	p, ok = t.r.log.next(t.rd, int(t.sent.Swap(0)))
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
	l := t.r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.rd.lost {
		return 0
	}
	return l.off - t.rd.cur.pos - t.sent.Load()
}

// Lost reports whether the stream is no longer available. Any goroutine may call it, and Lag.
func (t *Tail) Lost() bool {
	t.r.log.mu.Lock()
	defer t.r.log.mu.Unlock()
	return t.rd.lost
}

// Pos returns the offset after the last bytes that Next returned; End returns that of the
// end of the stream.
func (t *Tail) Pos() int64 {
	l := t.r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	return t.rd.cur.pos + t.sent.Load()
}

func (t *Tail) End() int64 { return t.r.log.Offset() }

// Close ends the Tail.
func (t *Tail) Close() {
	t.r.log.detach(t.rd)
	t.r.log.mu.Lock()
	t.r.log.tails--
	t.r.log.mu.Unlock()
}

// tailed reports whether a Tail reads the stream.
func (l *Log) tailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tails > 0
}
