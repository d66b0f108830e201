package link

import (
	"io"
	"runtime"

	"github.com/skeindb/skein/internal/base/progress"
)

// write sends what is queued. It runs during the phase writing.
func (l *Link) write() {
	for shared := l.key.Lane >= 0; ; {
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
		l.flush((*inParts)(l))
	}
}

// flush writes the unsent groups. The caller holds flushing and mu, and flush releases both.
func (l *Link) flush(to io.Writer) {
	defer l.flushing.Unlock()
	if l.recode {
		l.out, l.callers, l.recode = Requests{}, l.callers[:0], false
		for _, g := range l.unsent {
			l.p.addGroup(&l.out, g)
			l.callers = appendCallers(l.callers, g)
		}
	}
	l.taken, l.out = l.out, l.taken
	l.head = l.appendHead(l.head[:0])
	l.callers = l.callers[:0]
	l.flushed += int64(len(l.head) + l.taken.size())
	for _, g := range l.unsent {
		g.end = l.flushed
	}
	l.sent = append(l.sent, l.unsent...)
	clear(l.unsent)
	l.unsent = l.unsent[:0]
	l.mu.Unlock()
	if err := l.taken.Flush(to, l.head); err != nil {
		l.close(err)
	}
	if l.key.Lane < 0 { // there may be thousands of these links
		l.taken, l.head = Requests{}, nil
	}
}

// mayWriteAtOnce reports whether the unsent groups can be written without waiting, which costs less than waking
// the writer. If so, it takes flushing. The caller holds mu.
func (l *Link) mayWriteAtOnce() bool {
	const head = 128 // without the callers
	if l.out.long != nil || l.recode || !l.open() || !l.flushing.TryLock() {
		return false
	}
	ready := l.socket.Ready(head + len(l.callers) + len(l.out.buf))
	if !ready {
		l.flushing.Unlock()
	}
	return ready
}

// atOnce is a link as a writer that does not wait.
type atOnce Link

func (l *atOnce) Write(b []byte) (int, error) {
	n, err := l.socket.TryWrite(l.conn, b)
	l.written.Add(int64(n))
	return n, err
}

// inParts is a link as a writer that waits, and shows its progress meanwhile.
type inParts Link

func (l *inParts) Write(b []byte) (total int, err error) {
	for total < len(b) && err == nil {
		var n int
		n, err = l.conn.Write(b[total:min(total+progress.Part, len(b))])
		l.written.Add(int64(n))
		total += n
	}
	return total, err
}

// requestMoved reports whether more of the oldest unanswered request has reached the other machine since the last call.
// Later requests do not count, because the kernel of a node that does no work accepts them too. Only check calls it.
func (l *Link) requestMoved() bool {
	l.mu.Lock()
	end := l.awaited.Load()
	if end == 0 && len(l.sent) > 0 {
		end = l.sent[0].end
	}
	l.mu.Unlock()
	if l.arrived >= end {
		return false
	}

	before := l.arrived
	l.arrived = max(before, l.written.Load()-int64(progress.Queued(l.peer.Load().raw)))
	return l.arrived > before
}
