package proxy

import (
	"cmp"
	"net"
	"strconv"

	"github.com/skeindb/skein/internal/command/waits"
)

// lastToAnswer is a client as the waits.Suspect of its own wait for links.
type lastToAnswer Client

// Culprit implements waits.Suspect.
func (c *lastToAnswer) Culprit() waits.Culprit {
	l := cmp.Or(c.pausedAt, c.round.Last.Load())
	if l == nil {
		return waits.Culprit{}
	}

	// If this node has answered, it has taken the slot over meanwhile, or has counted the cause on its end of the link.
	v := c.p.o.View()
	n := v.Node(l.Key().Node)
	if n == nil || (n == v.Myself() && c.pausedAt == nil) {
		return waits.Culprit{}
	}
	return waits.Culprit{Name: net.JoinHostPort(n.Addr.IP, strconv.Itoa(int(cmp.Or(n.Addr.Port, n.Addr.TLSPort)))), Node: n.ID.String(), Paused: c.pausedAt != nil}
}
