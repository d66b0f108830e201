// Package web serves /metrics and the dashboard over HTTP on metrics-port.
package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/observe"
	"github.com/skeindb/skein/internal/server/network"
	"github.com/skeindb/skein/internal/tools/dashboard"
	"github.com/skeindb/skein/internal/tools/health"
)

// Options are what Serve needs.
type Options struct {
	Config   *config.Config
	Log      *slog.Logger
	ACL      *acl.ACL
	Observer *observe.Observer
	Dialer   *network.Dialer
	Budget   *connlimit.Budget
	// Peers is nil in standalone mode, and View is then not called.
	Peers *peers.Peers
	View  func() *model.View
	// Protected reports whether only clients on this machine may connect.
	Protected func() bool
	// Self connects to this node through memory.
	Self interface {
		Dial(inside bool) (net.Conn, error)
		DialProxy() (net.Conn, error)
	}
	Embedded bool // the process and its environment belong to another program
}

// server is the HTTP server on the current port. Serve and then CONFIG SET use it, one at a time.
type server struct {
	Options
	wg   *sync.WaitGroup
	http *http.Server       // nil: no port is open
	stop context.CancelFunc // stops the dashboard's watcher
}

// Serve opens metrics-port, if it is set, and follows changes of the directive until ctx ends. It
// returns at once, and adds its goroutines to wg.
func Serve(ctx context.Context, wg *sync.WaitGroup, o Options) error {
	s := &server{Options: o, wg: wg}
	s.Config.OnChange("metrics-port", func(_, _ string) error { return s.reopen(ctx) })
	s.serveLauncher(ctx)
	return s.reopen(ctx)
}

// reopen starts to serve on the present metrics-port at the addresses in bind, and closes
// the previous port.
func (s *server) reopen(ctx context.Context) error {
	port := s.Config.MetricsPort.Get()
	lns, err := network.ListenAll(s.Config.Bind.Get(), port)
	if err != nil {
		return fmt.Errorf("server: metrics-port: %w", err)
	}
	if s.http != nil {
		s.stop()
		s.http.Close()
		s.http, s.stop = nil, nil
	}
	if port == 0 {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	flags := ""
	if s.Config.Port.Get() == 0 {
		flags = "--tls"
	}
	look := health.New(health.Options{Seeds: []string{s.ownAddr()}, Flags: flags, Auth: s.ownLogin, LogIn: s.logIn, Dial: s.dial,
		Name: resp.DashboardName, Table: s.ownTable})
	private := func() bool {
		_, password := s.ownLogin() // it opens other nodes, even if this one needs no password
		return s.ACL.Required() || password != ""
	}
	live := dashboard.New(dashboard.Options{Watcher: look, Login: s.readerLogin, Private: private,
		Data: &dashboard.Data{Dial: s.dialTrusted, Proxy: s.dialProxy, Refusal: s.dataRefusal}})
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", s.serveMetrics)
	mux.Handle("/", live)
	srv := newHTTPServer(s.Config, s.Budget, mux, func(r *http.Request) bool { return s.readerLogin().Admits(r) })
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
	s.http, s.stop = srv, stop
	return nil
}

func (s *server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if s.Protected() && !dashboard.Loopback(r.RemoteAddr) {
		http.Error(w, "protected mode: only connections from this machine", http.StatusForbidden)
		return
	}
	if l := s.readerLogin(); l.Needed() && !l.Admits(r) {
		l.Refuse(w)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	w.Write(s.Observer.Metrics())
}

// readerLogin returns what readers of the metrics and the dashboard must present.
func (s *server) readerLogin() dashboard.Login {
	return dashboard.Login{User: s.Config.MetricsUser.Get(), Password: s.Config.MetricsPassword.Get(), Token: s.Config.MetricsToken.Get()}
}
