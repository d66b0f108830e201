package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/tools/dashboard"
	"github.com/skeindb/skein/internal/tools/health"
)

// web is what is served on metrics-port: /metrics and the dashboard. The cron's goroutine
// and CONFIG SET use it, one at a time.
type web struct {
	http *http.Server
	stop context.CancelFunc // stops the watcher
}

// followWeb serves on metrics-port, and follows its changes, until ctx ends.
func (s *Server) followWeb(ctx context.Context) error {
	s.Config.OnChange("metrics-port", func(_, _ string) error { return s.serveWeb(ctx) })
	return s.serveWeb(ctx)
}

// serveWeb starts to serve on the present metrics-port at the addresses in bind, and closes
// the previous port.
func (s *Server) serveWeb(ctx context.Context) error {
	port := s.Config.MetricsPort.Get()
	lns, err := listenAll(s.Config.Bind.Get(), port)
	if err != nil {
		return fmt.Errorf("server: metrics-port: %w", err)
	}
	if old := s.web; old.http != nil {
		old.stop()
		old.http.Close()
		s.web = web{}
	}
	if port == 0 {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	flags := ""
	if s.Config.Port.Get() == 0 {
		flags = "--tls"
	}
	look := health.New(health.Options{Seeds: []string{s.ownAddr()}, Flags: flags, Auth: s.ownLogin, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		return s.dial(ctx, host, port, s.Config.Port.Get() == 0, false)
	}})
	login := func() dashboard.Login {
		return dashboard.Login{User: s.Config.MetricsUser.Get(), Password: s.Config.MetricsPassword.Get(), Token: s.Config.MetricsToken.Get()}
	}
	private := func() bool {
		_, password := s.ownLogin() // it opens other nodes, even if this one needs no password
		return s.acl.Required() || password != ""
	}
	live := dashboard.New(dashboard.Options{Watcher: look, Login: login, Private: private})
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if s.protected() && !dashboard.Loopback(r.RemoteAddr) {
			http.Error(w, "protected mode: only connections from this machine", http.StatusForbidden)
			return
		}
		if l := login(); l.Needed() && !l.Admits(r) {
			l.Refuse(w)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Write(s.observer.Metrics())
	})
	mux.Handle("/", live)
	srv := &http.Server{ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10, Handler: mux}
	for _, l := range lns {
		s.wg.Go(func() {
			s.Config.Settled(func() {}) // the CONFIG SET that opens the port may also set a password
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				s.Log.Warn("Metrics are no longer served", "err", err)
			}
		})
	}
	s.wg.Go(func() { look.Run(ctx, func() bool { return live.Viewers() == 0 }) })
	s.wg.Go(func() {
		<-ctx.Done()
		srv.Close()
	})
	s.web = web{srv, stop}
	return nil
}

// listenAll listens on a port at all addresses of the directive bind. For port 0 it opens
// none.
func listenAll(bind []string, port int64) (lns []net.Listener, err error) {
	if port == 0 {
		return nil, nil
	}
	for _, addr := range bind {
		host, optional := strings.CutPrefix(addr, "-")
		network := "tcp"
		switch host {
		case "*":
			host, network = "", "tcp4"
		case "::*":
			host, network = "", "tcp6"
		}
		l, err := net.Listen(network, net.JoinHostPort(host, strconv.FormatInt(port, 10)))
		if err != nil && optional {
			continue
		}
		if err != nil {
			for _, l := range lns {
				l.Close()
			}
			return nil, err
		}
		lns = append(lns, l)
	}
	return lns, nil
}

// ownAddr returns the address where this node's clients connect.
func (s *Server) ownAddr() string {
	port := s.Config.Port.Get()
	if port == 0 {
		port = s.Config.TLSPort.Get()
	}
	host := "127.0.0.1"
	if bind := s.Config.Bind.Get(); len(bind) > 0 {
		switch first := strings.TrimPrefix(bind[0], "-"); first {
		case "*", "0.0.0.0":
		case "::*", "::":
			host = "::1"
		default:
			host = first
		}
	}
	return net.JoinHostPort(host, strconv.FormatInt(port, 10))
}

// ownLogin returns the user and password that the nodes of a cluster use with each other.
func (s *Server) ownLogin() (user, password string) {
	if password = s.Config.MasterAuth.Get(); password != "" {
		return s.Config.MasterUser.Get(), password
	}
	return "", s.Config.RequirePass.Get()
}

// protected reports whether only clients on this machine may connect.
func (s *Server) protected() bool {
	return s.Config.ProtectedMode.Get() && s.acl.Open()
}
