package proxy

import (
	"io"
	"runtime"
)

// write sends what is queued. It runs during the phase writing.
func (l *link) write() {
	for shared := l.key.lane >= 0; ; {
		if shared {
			select {
			case <-l.wake:
			case <-l.ctx.Done():
			}
			runtime.Gosched() // other clients are about to add their requests
		}
		l.flushing.Lock()
		l.mu.Lock()
		if !l.open() || len(l.unsent) == 0 {
			if l.phase == writing && len(l.unsent) == 0 {
				l.enter(resting)
			}
			l.mu.Unlock()
			l.flushing.Unlock()
			return
		}
		l.flush(l.conn)
	}
}

// flush writes the unsent groups. The caller holds flushing and mu, and flush releases both.
func (l *link) flush(to io.Writer) {
	defer l.flushing.Unlock()
	l.taken, l.out = l.out, l.taken
	l.head = l.appendHead(l.head[:0])
	l.callers = l.callers[:0]
	l.sent = append(l.sent, l.unsent...)
	clear(l.unsent)
	l.unsent = l.unsent[:0]
	l.mu.Unlock()
	if err := l.taken.flush(to, l.head); err != nil {
		l.close(err)
	}
	if l.key.lane < 0 { // there may be thousands of these links
		l.taken, l.head = requests{}, nil
	}
}

// mayWriteAtOnce reports whether the unsent groups can be written without waiting, which costs less than waking
// the writer. If so, it takes flushing. The caller holds mu.
func (l *link) mayWriteAtOnce() bool {
	const head = 128 // without the callers
	if l.out.long != nil || !l.open() || !l.flushing.TryLock() {
		return false
	}
	ready := l.socket.Ready(head + len(l.callers) + len(l.out.buf))
	if !ready {
		l.flushing.Unlock()
	}
	return ready
}

// atOnce is a link as a writer that does not wait.
type atOnce link

func (l *atOnce) Write(b []byte) (int, error) { return l.socket.TryWrite(l.conn, b) }
