package membership

import (
	"encoding/binary"

	"github.com/skeindb/skein/internal/cluster/model"
)

// While the cluster has one shard, a node announces its proxy ports as it does its Sentinel port, so that
// any node can send a Sentinel client to an address that reports standalone mode.

// TickProxyPorts announces self's proxy ports, and forgets those that are no longer announced.
func (gs *Gossip) TickProxyPorts() {
	if gs.env.Ticks%sentinelPortTicks != 0 || gs.slots.Size() != 1 {
		return
	}
	var none model.ProxyPorts
	for _, n := range gs.nodes.All {
		if own := gs.env.Cfg.ProxyPorts; own != none && n != gs.self && n.Features&model.FeatureVoters != 0 {
			payload := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, own.Port), own.TLSPort)
			gs.links.Send(n.Out, gs.links.PeerMessage(model.PeerProxyPorts, payload))
		}
		if n.proxyPorts != none && n.DataRecv-n.proxyPortsAt > sentinelPortLife {
			gs.takeProxyPorts(n, none)
		}
	}
}

// RecvProxyPorts stores the proxy ports that n has announced.
func (gs *Gossip) RecvProxyPorts(n *Node, payload []byte) {
	if len(payload) >= 4 {
		gs.takeProxyPorts(n, model.ProxyPorts{Port: binary.BigEndian.Uint16(payload), TLSPort: binary.BigEndian.Uint16(payload[2:])})
	}
}

func (gs *Gossip) takeProxyPorts(n *Node, ports model.ProxyPorts) {
	if n.proxyPorts != ports {
		gs.nodes.Changed(n)
	}
	n.proxyPorts, n.proxyPortsAt = ports, gs.env.Now.Mono
}
