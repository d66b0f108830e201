package server

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/server/netio"
)

func (s *Server) netOptions() netio.Options {
	c := s.Config
	return netio.Options{
		Open:   func(nc *netio.Conn) netio.Handler { return s.open(nc) },
		Log:    s.Log,
		Clock:  s.env.Clock,
		Hooks:  listenerHooks{s},
		Budget: s.budget,
		Settings: func() netio.Settings {
			return netio.Settings{MaxClients: int(c.MaxClients.Get()), LoginTimeout: c.LoginTime(),
				IdleTimeout: time.Duration(c.Timeout.Get()) * time.Second, KeepAlive: time.Duration(c.TCPKeepalive.Get()) * time.Second}
		},
		BeforePush: s.engine.AwaitFile,
		Multipath:  c.MPTCP.Get(),
		Protected:  s.protected,
		QueryLimit: func() int64 { return s.memory.BufferLimit(c.ClientQueryBufferLimit.Get()) },
		NodeQueryLimit: func() int64 {
			return 2 * min(s.memory.BufferLimit(max(c.ClientQueryBufferLimit.Get(), 1<<30)), 1<<60)
		},
		NoPoller: s.env.simulated(),
		Ring:     c.IOUring.Get(),
		Received: s.engine.PrefetchSingle,
	}
}

// listenerHooks implements netio.ListenerHooks.
type listenerHooks struct{ s *Server }

func (h listenerHooks) Opened(addr string) net.Listener        { return h.s.env.Opened(addr) }
func (h listenerHooks) HandshakeFailed(addr string, err error) { h.s.tls.ClientFailed(addr, err) }

// BeforeAccept waits for the CONFIG SET that has opened the port, which may also set a password.
func (h listenerHooks) BeforeAccept() { h.s.Config.Settled(func() {}) }

// protected reports whether only clients on this machine may connect.
func (s *Server) protected() bool {
	return s.Config.ProtectedMode.Get() && s.acl.Open()
}

// open makes the session of a new client connection.
func (s *Server) open(nc *netio.Conn) netio.Session {
	open := s.engine.Open
	if s.atProxyPort(nc) {
		open = s.proxy.Open
	}
	session := open(nc)
	switch {
	case nc.Inside():
		session.LogIn(insider{})
		session.Client.SetTool()
		return session
	case nc.TLS():
		s.logInByCertificate(session, nc.TLSState())
	}
	if s.env.Watch != nil {
		session.Client.Intercept()
	}
	if s.atProxyPort(nc) {
		return s.proxy.Serve(session, nc)
	}
	return session
}

// logInByCertificate logs a new client in as the user named in its certificate, if
// tls-auth-clients-user says where that name is: in the common name, or in the first URI
// that is a user's name. A client without a certificate, or with a name that no user has,
// stays the user it is.
func (s *Server) logInByCertificate(session *engine.Session, st *tls.ConnectionState) {
	names := s.tls.UserNames(st)
	for _, name := range names {
		if acc := s.acl.ByName(name); acc != nil {
			session.LogIn(acc)
			return
		}
	}
	if len(names) > 0 {
		session.RefuseCertificate(names[len(names)-1])
	}
}
