package cluster

import "encoding/binary"

// A node with a Sentinel port (Settings.SentinelPort) tells it to the other nodes while the cluster
// has one shard, so that SENTINEL SENTINELS can name their ports.

const (
	sentinelPortTicks uint64 = 10     // between two such messages
	sentinelPortLife  Millis = 10_000 // a node that sends other messages for this long has no port any more
)

// peerSentinel is what a node has said about its Sentinel port.
type peerSentinel struct {
	sentinelPort   uint16 // 0: none
	sentinelPortAt Millis
}

func (m *Machine) tickSentinelPort() {
	if m.cfg.SentinelPort == 0 || m.ticks%sentinelPortTicks != 0 || m.size != 1 {
		return
	}
	msg := m.peerMessage(peerSentinelPort, binary.BigEndian.AppendUint16(nil, m.cfg.SentinelPort))
	for _, n := range m.nodes {
		if n != m.self && n.features&FeatureVoters != 0 {
			m.send(n.out, msg)
		}
		if n.sentinelPort != 0 && n.dataRecv-n.sentinelPortAt > sentinelPortLife {
			m.takeSentinelPort(n, 0)
		}
	}
}

func (m *Machine) takeSentinelPort(n *node, port uint16) {
	if n.sentinelPort != port {
		m.changed(n)
	}
	n.sentinelPort, n.sentinelPortAt = port, m.now.Mono
}
