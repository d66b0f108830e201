package server

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/courier"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy"
	"github.com/skeindb/skein/internal/server/netio"
)

// newCourier makes the part that takes messages to the subscribers of other nodes' proxy ports.
func (s *Server) newCourier() {
	s.courier = courier.New(courier.Options{Broker: &s.engine.PubSub, Log: s.Log, View: s.newestView, NodeTimeout: s.Config.NodeTimeout,
		Ask: func(ctx context.Context, to model.NodeID, args ...string) (resp.Reply, error) {
			return s.peers.Ask(ctx, to, peers.Internal, args...)
		}})
	if s.engine.PubSub.Cluster = s.courier; s.hasProxyPort() {
		s.courier.Start()
	}
}

func (s *Server) hasProxyPort() bool { return s.Config.ProxyPort.Get()+s.Config.TLSProxyPort.Get() > 0 }

// newProxy makes the part that forwards commands to other nodes, and runs those that they forward.
func (s *Server) newProxy() *proxy.Proxy {
	return proxy.New(s.ctx, proxy.Options{Config: s.Config, Clock: s.env.Clock, Engine: s.engine, ACL: s.acl, Peers: s.peers, Courier: s.courier, RunID: s.RunID,
		View:      s.bus.View,
		Moving:    func() bool { return s.mover.Busy() != "" },
		LogOffset: s.changes.LastWrite,
		DialSelf:  func() (net.Conn, error) { return s.net.Dial(true) },
		Tune: func(conn net.Conn) net.Conn {
			if tcp, ok := conn.(*net.TCPConn); ok {
				tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true})
			}
			return netio.Direct(conn)
		}})
}

// atProxyPort reports whether a client needs the proxy. On a standalone server the proxy port is an ordinary one.
func (s *Server) atProxyPort(nc *netio.Conn) bool {
	port := int64(nc.LocalPort())
	return s.proxy != nil && (nc.WantsProxy() || port != 0 && (port == s.Config.ProxyPort.Get() || port == s.Config.TLSProxyPort.Get()))
}

// takesLinks is netio.Options.TakesLinks. If this node has a proxy port, the others probably have one too.
func (s *Server) takesLinks(port int) bool {
	plain, tls := int(s.Config.ProxyPort.Get()), int(s.Config.TLSProxyPort.Get())
	return s.proxy != nil && plain+tls != 0 && port != plain && port != tls
}

// drainProxy closes the proxy port, so that load balancers turn to other nodes, and then its clients.
func (s *Server) drainProxy() (resume func()) {
	if s.proxy == nil {
		return func() {}
	}
	s.listeners.CloseProxyPorts()
	admit := s.proxy.Drain()
	return func() {
		admit()
		if err := s.listeners.ReopenProxyPorts(); err != nil {
			s.Log.Warn("The proxy port cannot be opened again", "err", err)
		}
	}
}

// balancerDelay is how long a load balancer may need to notice that a node has left its cluster.
const balancerDelay = 30 * time.Second

// drainForReset is drainProxy for CLUSTER RESET. The clients reconnect at once, and a node that is alone could not
// serve them. So the port opens again only when the node is in a cluster, or the balancers have noticed.
func (s *Server) drainForReset() (done func()) {
	resume := sync.OnceFunc(s.drainProxy())
	if !s.hasProxyPort() {
		return resume
	}
	return func() {
		if earlier := s.resumeProxy.Swap(&resume); earlier != nil {
			(*earlier)()
		}
		time.AfterFunc(balancerDelay, resume)
		s.resumeProxyInCluster(s.bus.View()) // the reset may have failed
	}
}

// resumeProxyInCluster ends drainForReset if the node has slots or knows another node. It sees each
// view before the command that caused it is answered.
func (s *Server) resumeProxyInCluster(v *model.View) {
	if len(v.Nodes) > 1 || !v.Myself().Slots.Empty() {
		if resume := s.resumeProxy.Swap(nil); resume != nil {
			(*resume)()
		}
	}
}
