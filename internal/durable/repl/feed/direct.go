package feed

import (
	"runtime"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/durable/changelog"
)

// Waking a feed costs more than its write. So a client that has written sends the bytes to the replicas itself,
// unless writes come so fast that the feed would send several together.
const (
	DirectGap   = 200 * time.Microsecond // since the last write to that replica
	DirectBytes = 8 << 10
)

// sender is a connection that can send without waiting for its peer.
type sender interface {
	// Send sends b or queues a copy, after all earlier output.
	Send(b []byte)
}

// direct lets clients use the reader of a feed that sleeps.
type direct struct {
	awake sync.Mutex // held by the feed, except while it sleeps
	p     *peer
	rd    *changelog.Reader
	conn  sender
}

// newDirect returns with awake held.
func newDirect(p *peer, rd *changelog.Reader) *direct {
	d := &direct{p: p, rd: rd}
	d.awake.Lock()
	if conn, ok := p.conn.(sender); ok {
		d.conn, rd.Direct = conn, d.send
	}
	return d
}

// send implements changelog.Reader.Direct.
func (d *direct) send(upTo int64) (done bool) {
	p, l := d.p, d.p.r.log
	if p.r.clock.Since(p.sentAt.Time()) < DirectGap || p.conn.OutputPending() > 0 || !d.awake.TryLock() {
		return false
	}
	defer d.awake.Unlock()
	pos, lag := l.ReaderLag(d.rd)
	if pos+lag != upTo || lag > DirectBytes { // the append-only file may lack what others have added
		return false
	}
	b, _ := l.Next(d.rd, 0)
	if len(b) == 0 || int64(len(b)) != lag {
		return false
	}
	p.r.Stats.BytesOut.Add(lag)
	d.conn.Send(b)
	p.sentAt.Set(p.r.clock.Now())
	b, ok := l.Next(d.rd, len(b))
	return ok && b == nil
}

// sleep waits until the reader may have more bytes. It returns false if the link ends first.
func (d *direct) sleep() bool {
	d.awake.Unlock()
	select {
	case <-d.rd.Wake():
		d.awake.Lock()
		// Let the goroutines that can run now add to the stream first, so that
		// one write carries the effects of a round of connections.
		runtime.Gosched()
		return true
	case <-d.p.gone:
		d.awake.Lock()
		return false
	}
}
