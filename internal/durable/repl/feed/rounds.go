package feed

import (
	"net/netip"
	"runtime"
	"time"

	"github.com/skeindb/skein/internal/durable/changelog"
)

// While writes are safe a replica answers each piece of the stream. If it runs on the primary's machine,
// such a round is no time on a wire but work for the same processors, as much as that of five requests.
// There one round is under way at a time, and what clients write meanwhile makes the next. A replica
// elsewhere gets everything at once.
const (
	roundBytes    = 48 << 10             // so much is worth a round of its own
	roundPatience = 2 * time.Millisecond // a replica may be paused, or stand for election
)

// rounds belongs to the feed of one replica.
type rounds struct {
	near  bool  // it runs on this machine
	open  int64 // the offset whose acknowledgement ends the last round; 0: none
	timer *time.Timer
}

// sameHost reports whether the two ends of a connection have the same address.
func sameHost(local, remote string) bool {
	l, _ := netip.ParseAddrPort(local)
	r, err := netip.ParseAddrPort(remote)
	return err == nil && l.Addr() == r.Addr()
}

// mayBegin reports whether the next n bytes of rd are to be sent now. If not, it has waited for the
// last round, and there may be more of them.
func (o *rounds) mayBegin(p *peer, rd *changelog.Reader, n int) bool {
	if !o.near || !p.r.held.State().Holds() {
		return true
	}
	pos, lag := p.r.log.ReaderLag(rd)
	open := o.open
	o.open = 0
	if lag < roundBytes && p.ackOff.Load() < open && !p.r.node.Settings().AwaitDisks {
		o.await(p, open)
		return false
	}
	if lag == int64(n) { // else they may end within a command
		o.open = pos + lag
	}
	return true
}

func (o *rounds) await(p *peer, off int64) {
	if o.timer == nil {
		o.timer = time.NewTimer(roundPatience)
	}
	o.timer.Reset(roundPatience)
	defer o.timer.Stop()
	for p.ackOff.Load() < off {
		select {
		case <-p.acked:
		case <-o.timer.C:
			return
		}
	}
	runtime.Gosched() // for the clients that came with the acknowledgement
}

// shorten takes back the round that mayBegin has opened, if n of its bytes were not sent.
func (o *rounds) shorten(n int) {
	if n > 0 {
		o.open = 0
	}
}
