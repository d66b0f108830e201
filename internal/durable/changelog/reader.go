package changelog

import "slices"

// Reader is one consumer's position in the stream. The backlog keeps the bytes that a Reader
// has not read, up to the limit given to SetLimits.
type Reader struct {
	// Direct, if set before the first Next, may read on a writer's goroutine while the reader's own sleeps. It
	// must not wait, or read beyond the given offset. It returns true if its last Next has found no more bytes.
	Direct func(upTo int64) (done bool)

	start Mark
	cur   Cursor
	lost  bool          // the bytes it needs are gone, or no longer ours
	over  bool          // ... because it lagged beyond the limit
	wake  chan struct{} // bound 1: keeps a wake-up that comes before anyone waits for it
}

// Wake returns a channel that, after Next returned nil, signals that there are more bytes.
func (r *Reader) Wake() <-chan struct{} { return r.wake }

func (r *Reader) rouse() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Attach returns a reader of the bytes after pos, which must be in the backlog. Call it within
// Cut, so that they stay there.
func (l *Log) Attach(pos int64) *Reader {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forkKept = true
	return l.attach(pos)
}

// attach is Attach for a caller that holds mu.
func (l *Log) attach(pos int64) *Reader {
	r := &Reader{start: Mark{l.history, pos}, wake: make(chan struct{}, 1)}
	l.back.Seek(&r.cur, pos)
	l.readers = append(l.readers, r)
	return r
}

// Detach ends a reader.
func (l *Log) Detach(r *Reader) {
	l.Abandon(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.back.Drop(&r.cur)
	for i := range l.readers {
		if l.readers[i] == r {
			l.readers = append(l.readers[:i], l.readers[i+1:]...)
			break
		}
	}
}

// Abandon marks r as lost; its goroutine still has to call Detach. The bytes that only r needed
// are freed at once, because there may be no later write to free them.
func (l *Log) Abandon(r *Reader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.lost = true; l.back.Active() {
		l.trim()
	}
}

// Next moves r past the sent bytes and returns the bytes that follow. If there are none
// it returns nil, and r.Wake tells when there are some. ok is false once r is lost.
func (l *Log) Next(r *Reader, sent int) (p []byte, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.lost {
		return nil, false
	}
	l.back.Advance(&r.cur, sent)
	if p = l.back.Read(&r.cur); p == nil && !slices.Contains(l.asleep, r) {
		l.asleep = append(l.asleep, r)
	}
	return p, true
}

// ReaderLag returns the position of r and how many bytes it has still to send.
func (l *Log) ReaderLag(r *Reader) (pos, lag int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return r.cur.pos, l.off - r.cur.pos
}

// ReaderLost reports whether the bytes that r needs are gone, and whether the reason is that
// it lagged beyond the limit.
func (l *Log) ReaderLost(r *Reader) (lost, over bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return r.lost, r.over
}
