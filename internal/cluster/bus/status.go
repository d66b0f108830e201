package bus

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// Status returns the current view and, for each of its nodes, the ping times and offset. Those change
// with every message, so they are not part of the view.
func (b *Bus) Status() (*model.View, []model.NodeStatus) {
	v := b.Current()
	var st []model.NodeStatus
	for {
		block := b.blocked.Load()
		if block.reply() != nil {
			last := make([]model.NodeStatus, len(v.Nodes))
			for i, n := range v.Nodes {
				last[i] = block.status[n.ID]
			}
			return v, last
		}
		if b.callUnless(block.begun, untilRun, func(m *protocol.Machine, now model.Times) { st = m.NodeStatus(now, v) }) {
			return v, st
		}
		if block.reply() == nil {
			return v, make([]model.NodeStatus, len(v.Nodes)) // the bus is not running: it has no pings to report
		}
	}
}

// LinkStatus describes a link and what waits to be sent on it.
type LinkStatus struct {
	model.LinkStatus
	QueuedMessages, QueuedBytes int
}

// Links lists the links. There are none while the bus is not running.
func (b *Bus) Links() ([]LinkStatus, error) {
	var known []model.LinkStatus
	if b.callForClient(untilRun, func(m *protocol.Machine, now model.Times) { known = m.LinkStatus(now, nil) }) != nil {
		return nil, b.blocked.Load().reply()
	}
	all := make([]LinkStatus, len(known))
	for i := range all {
		s := &all[i]
		s.LinkStatus = known[i]
		if l := b.links.get(s.Link); l != nil {
			s.QueuedMessages, s.QueuedBytes = l.pending()
			s.Created = l.born // the machine derives its value from two clocks, so that one varies between calls
		}
	}
	return all, nil
}

// HasKeys reports whether any database has a key.
func (b *Bus) HasKeys() bool { return keyspace{b.opt.Engine}.Keys() > 0 }

// LinkMemory returns the number of links and the bytes that wait to be sent on them.
func (b *Bus) LinkMemory() (n int, bytes int64) {
	b.links.mu.Lock()
	defer b.links.mu.Unlock()
	return len(b.links.m), b.links.queued.Load()
}

// LiveReplicas returns the number of replicas that are not suspected to be down, for the
// primary with the client address host:port; 0 if there is no such node.
func (b *Bus) LiveReplicas(host string, port uint16) int {
	v := b.view.Load()
	if n := primaryAt(v, host, port); n != nil {
		return liveReplicas(v, n.ID)
	}
	return 0
}

// Replaced reports whether the primary with the client address host:port is marked as failed and has a successor.
func (b *Bus) Replaced(host string, port uint16) bool {
	v := b.view.Load()
	old := primaryAt(v, host, port)
	return old != nil && old.Flags.Has(model.FlagFail) && slices.ContainsFunc(v.Nodes, func(n *model.NodeView) bool {
		return n.ShardID == old.ShardID && n.Flags.Has(model.FlagPrimary) && n.ConfigEpoch > old.ConfigEpoch
	})
}

func primaryAt(v *model.View, host string, port uint16) *model.NodeView {
	for _, n := range v.Nodes {
		if slices.Contains([]uint16{n.Addr.Port, n.Addr.TLSPort, n.ClientPort, n.ClientTLSPort}, port) && n.Flags.Has(model.FlagPrimary) &&
			(n.Addr.IP == host || n.Hostname == host || n.ClientIPv4 == host || n.ClientIPv6 == host) {
			return n
		}
	}
	return nil
}

// OwnLiveReplicas returns the number of this node's replicas that are not suspected to be down.
func (b *Bus) OwnLiveReplicas() int {
	v := b.view.Load()
	return liveReplicas(v, v.Myself().ID)
}

// OwnLiveReplicaIDs returns the replicas that OwnLiveReplicas counts.
func (b *Bus) OwnLiveReplicaIDs() (ids []string) {
	v := b.view.Load()
	for _, n := range v.Nodes {
		if isLiveReplica(n, v.Myself().ID) {
			ids = append(ids, n.ID.String())
		}
	}
	return ids
}

func liveReplicas(v *model.View, id model.NodeID) (count int) {
	for _, n := range v.Nodes {
		if isLiveReplica(n, id) {
			count++
		}
	}
	return count
}

func isLiveReplica(n *model.NodeView, of model.NodeID) bool {
	return n.Primary == of && n.Flags&(model.FlagFail|model.FlagPFail) == 0
}
