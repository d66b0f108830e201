package bus

import (
	"errors"
	"math"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// KillLinks closes the links to or from a node (DEBUG CLUSTERLINK KILL). The
// error is the reply.
func (b *Bus) KillLinks(to, from bool, node string) error {
	err := errors.New("Unknown node " + node)
	id, ok := model.ParseID([]byte(node))
	if !ok {
		return err
	}
	b.call(untilRun, func(m *protocol.Machine, now model.Times) {
		if m.View().Node(id) == nil {
			return
		}
		err = nil
		for _, l := range m.LinkStatus(now, nil) {
			if l.Node == id && (l.Link.Inbound() && from || !l.Link.Inbound() && to) {
				b.links.close(l.Link)
				m.Step(now, model.LinkDown{Link: l.Link})
			}
		}
	})
	return err
}

// DropPackets makes the bus ignore received messages of one type; -1: none, -2: all.
func (b *Bus) DropPackets(messageType int) {
	b.dropFilter.Store(int32(max(min(messageType, math.MaxInt32), -2)))
}

// CloseOnDrop makes the bus also close the link of an ignored message.
func (b *Bus) CloseOnDrop(on bool) { b.dropClose.Store(on) }

// SetRandomPing turns the ping of a random node on or off.
func (b *Bus) SetRandomPing(on bool) {
	b.noRandomPing.Store(!on)
	b.call(untilRun, func(m *protocol.Machine, now model.Times) { m.Configure(now, b.settings()) })
}

// SetDialing lets new connections to other nodes be made, or fail.
func (b *Bus) SetDialing(on bool) { b.noDial.Store(!on) }

var errNoDial = errors.New("bus: DEBUG DISABLE-CLUSTER-RECONNECTION is on")
