package bus

import (
	"net"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// Settle returns when the driver has handled all timers and events that were pending at the call, and
// has carried out the results. It is for tests whose clock moves in steps. It returns false if the bus
// is not running.
func (b *Bus) Settle() bool {
	for due := true; due; {
		if !b.call(untilSaved, func(*protocol.Machine, model.Times) { due = b.overdue() }) {
			return false
		}
	}
	return true
}

// Traffic is what one side of a link has sent and taken, in bytes of messages.
type Traffic struct {
	Local, Remote int // ports; 0 while the link is being made
	To            string
	Sent, Taken   int64
}

// Traffic returns the traffic of all links.
func (b *Bus) Traffic(to []Traffic) []Traffic {
	b.links.mu.Lock()
	defer b.links.mu.Unlock()
	for _, l := range b.links.m {
		l.mu.Lock()
		t := Traffic{To: l.to, Sent: l.sent, Taken: l.taken.Load()}
		if l.conn != nil {
			t.Local, t.Remote = portOf(l.conn.LocalAddr()), portOf(l.conn.RemoteAddr())
		}
		l.mu.Unlock()
		to = append(to, t)
	}
	return to
}

func portOf(a net.Addr) int {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.Port
	}
	return 0
}
