// Package skein runs a server for Redis clients inside a Go program: a node of Skein, alone
// or as part of a cluster. For clusters that live as long as a test there is package
// skeintest.
//
//	server, err := skein.Start(ctx, skein.Options{Settings: map[string]string{"maxmemory": "100mb"}})
//	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
//
// What this package exports stays: later versions only add to it.
package skein

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/skeindb/skein/internal/server/embedded"
)

// Options are the settings of a server. The zero value is a server on a free port of
// 127.0.0.1 that keeps its data in memory.
type Options struct {
	// Settings are the directives of redis.conf by name, such as "maxmemory": "100mb".
	// docs/reference/directives.md lists them. A directive that may stand in a file several times, such
	// as user, has a line for each.
	//
	// Some differ from a server's that is a process of its own:
	//   - Without port the system chooses one; "port": "0" means none, only Dial. Without bind
	//     it is on 127.0.0.1.
	//   - Without dir all files are in a temporary folder that is removed at the end, and
	//     nothing is saved by itself.
	//   - Those about the process and its log (daemonize, pidfile, logfile, loglevel ...) are
	//     refused.
	Settings map[string]string

	// Log takes the server's log lines. Nil means that there are none.
	Log *slog.Logger
}

// Server is a running server. Its methods may be called from any goroutine.
type Server struct{ node *embedded.Node }

// Start starts a server and returns when it serves. The server stops when ctx ends, when
// Stop is called or when a client sends SHUTDOWN. A program may have several.
func Start(ctx context.Context, o Options) (*Server, error) {
	n, err := embedded.Start(ctx, embedded.Options{Settings: o.Settings, Log: o.Log})
	if err != nil {
		return nil, fmt.Errorf("skein: %w", err)
	}
	return &Server{n}, nil
}

// Addr returns the host and port for clients on this machine, "" if the server has no port.
func (s *Server) Addr() string { return s.node.Addr() }

// Dial connects to the server through memory, without a socket. It ignores its arguments:
// they are those that client libraries pass to the function that they connect with, such as
// Options.Dialer of go-redis.
func (s *Server) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.node.Dial()
}

// Done returns a channel that is closed when the server has stopped and left nothing behind:
// no goroutine, port, file or memory.
func (s *Server) Done() <-chan struct{} { return s.node.Done() }

// Stop stops the server and waits until it is gone. If it has save points, it saves its data
// first; an error says that this failed. Later calls return the same.
func (s *Server) Stop() error {
	s.node.Stop()
	if err := s.node.Wait(); err != nil {
		return fmt.Errorf("skein: %w", err)
	}
	return nil
}
