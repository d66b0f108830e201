package membership

import (
	"encoding/binary"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A node with a Sentinel port (Settings.SentinelPort) tells it to the other nodes while the cluster
// has one shard, so that SENTINEL SENTINELS can name their ports.

const (
	sentinelPortTicks uint64       = 10     // between two such messages
	sentinelPortLife  model.Millis = 10_000 // a node that sends other messages for this long has no port any more
)

// TickSentinelPort announces self's Sentinel port, and forgets those that are no longer announced.
func (gs *Gossip) TickSentinelPort() {
	if gs.env.Cfg.SentinelPort == 0 || gs.env.Ticks%sentinelPortTicks != 0 || gs.slots.Size() != 1 {
		return
	}
	msg := gs.links.PeerMessage(model.PeerSentinelPort, binary.BigEndian.AppendUint16(nil, gs.env.Cfg.SentinelPort))
	for _, n := range gs.nodes.All {
		if n != gs.self && n.Features&model.FeatureVoters != 0 {
			gs.links.Send(n.Out, msg)
		}
		if n.sentinelPort != 0 && n.DataRecv-n.sentinelPortAt > sentinelPortLife {
			gs.TakeSentinelPort(n, 0)
		}
	}
}

// TakeSentinelPort stores the Sentinel port that n has announced.
func (gs *Gossip) TakeSentinelPort(n *Node, port uint16) {
	if n.sentinelPort != port {
		gs.nodes.Changed(n)
	}
	n.sentinelPort, n.sentinelPortAt = port, gs.env.Now.Mono
}
