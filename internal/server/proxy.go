package server

import (
	"context"
	"net"

	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/courier"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy"
	"github.com/skeindb/skein/internal/cluster/proxy/owner"
	"github.com/skeindb/skein/internal/server/netio"
)

// newCourier makes the part that takes messages to the subscribers of other nodes' proxy ports.
func (s *Server) newCourier() {
	s.courier = courier.New(courier.Options{Broker: &s.engine.PubSub, Log: s.Log, View: s.newestView, NodeTimeout: s.Config.NodeTimeout,
		Clock:      s.env.Clock,
		BusRunning: s.bus.Running,
		AwaitFile:  s.engine.AwaitFile,
		Ask: func(ctx context.Context, to model.NodeID, r peers.Request, args ...string) (resp.Reply, error) {
			return s.peers.Do(ctx, to, r, args...)
		}})
	if s.engine.PubSub.Cluster = s.courier; s.hasProxyPort() {
		s.courier.Start()
	}
}

func (s *Server) hasProxyPort() bool { return s.Config.ProxyPort.Get()+s.Config.TLSProxyPort.Get() > 0 }

// newProxy makes the part that forwards commands to other nodes.
func (s *Server) newProxy() *proxy.Proxy {
	return proxy.New(s.ctx, proxy.Options{Config: s.Config, Clock: s.env.Clock, Engine: s.engine, Peers: s.peers, Courier: s.courier, RunID: s.RunID,
		View:      s.bus.View,
		SinceTick: s.bus.SinceTick,
		Moving:    func() bool { return s.mover.Busy() != "" },
		DialSelf:  func() (net.Conn, error) { return s.net.Dial(true) },
		Tune: func(conn net.Conn) net.Conn {
			if tcp, ok := conn.(*net.TCPConn); ok {
				tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true})
			}
			return rawio.Wrap(conn)
		}})
}

// newOwner makes the part that runs the commands which other nodes forward. It is nil in standalone mode.
func (s *Server) newOwner() *owner.Node {
	if s.proxy == nil {
		return nil
	}
	return &owner.Node{Engine: s.engine, ACL: s.acl, Peers: s.peers, Courier: s.courier, Links: s.proxy.Links(), Port: s.proxy,
		View: s.bus.View, LogOffset: s.changes.LastWrite}
}

// atProxyPort reports whether a client needs the proxy. On a standalone server the proxy port is an ordinary one.
func (s *Server) atProxyPort(nc *netio.Conn) bool {
	port := int64(nc.LocalPort())
	return s.proxy != nil && (nc.WantsProxy() || port != 0 && (port == s.Config.ProxyPort.Get() || port == s.Config.TLSProxyPort.Get()))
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

// drainForReset is drainProxy for CLUSTER RESET.
func (s *Server) drainForReset() (resume func()) {
	if s.proxy != nil {
		defer s.proxy.NoteReset()
		defer s.courier.Await(true) // the others learn that this node causes no more keyspace events
	}
	return s.drainProxy()
}
