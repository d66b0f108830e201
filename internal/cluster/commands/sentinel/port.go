package sentinel

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/commands"
	"github.com/skeindb/skein/internal/command/audit"
	"github.com/skeindb/skein/internal/command/engine"
)

const (
	maxCommandBytes = 64 << 10 // limit for one command; Sentinel commands are far smaller
	maxEvents       = 128      // events queued for one subscriber; one more disconnects it
	writeTimeout    = 10 * time.Second
	idleCheckPeriod = time.Second
	acceptPause     = 100 * time.Millisecond // after an error, such as a lack of file descriptors
)

// Options are what a Port needs from its node.
type Options struct {
	Cluster *commands.Cluster
	Engine  *engine.Engine // whose subscribers get the events too
	Config  *config.Config
	Log     *slog.Logger
	Budget  *connlimit.Budget  // may be nil
	TLS     func() *tls.Config // for the node's clients
	// Protected reports whether the node admits only clients on this machine.
	Protected func() bool
	// AnyoneMayFailOver reports whether the client port allows SENTINEL FAILOVER without a login.
	AnyoneMayFailOver func() bool
	// Audit records a command that has changed the cluster.
	Audit func(audit.Call)
}

// Port serves cluster-sentinel-port. It has its own few commands and no access to the data, so its
// password may be weaker than that of the client port. Each connection has two goroutines: one reads,
// and one runs the commands and sends replies and events.
type Port struct {
	Options
	shown query // the last view with a sole owner; only Shown uses it

	mu      sync.Mutex
	clients map[*client]struct{}
	lastID  int64
}

// NewPort returns a port that does not listen yet.
func NewPort(o Options) *Port { return &Port{Options: o, clients: map[*client]struct{}{}} }

// Serve accepts clients until ctx ends, and then closes the listeners and the connections. wg counts
// its goroutines.
func (p *Port) Serve(ctx context.Context, wg *sync.WaitGroup, listeners []net.Listener) {
	for _, l := range listeners {
		context.AfterFunc(ctx, func() { l.Close() })
		wg.Go(func() {
			for {
				conn, err := l.Accept()
				switch {
				case errors.Is(err, net.ErrClosed):
					return
				case err != nil:
					p.Log.Warn("Cannot accept a connection on cluster-sentinel-port", "err", err)
					time.Sleep(acceptPause)
				default:
					ticket := p.Budget.EnterWithin(conn, p.Config.LoginTime())
					wg.Go(func() { p.converse(ctx, wg, conn, ticket) })
				}
			}
		})
	}
}

// publish passes an event to the clients of the port. It does not block.
func (p *Port) publish(e event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.clients {
		select {
		case c.events <- e:
		default:
			c.raw.Close()
		}
	}
}

// converse serves one connection to its end.
func (p *Port) converse(ctx context.Context, wg *sync.WaitGroup, conn net.Conn, ticket *connlimit.Ticket) {
	defer ticket.Leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &client{Port: p, raw: conn, events: make(chan event, maxEvents), secure: p.Cluster.SentinelsUseTLS()}
	context.AfterFunc(ctx, func() { c.raw.Close() })
	defer p.leave(c)
	refusal := p.admit(c)
	if c.loggedIn && !c.secure { // without a password, a client may connect long before its first command
		ticket.Served()
	}
	if c.secure {
		secured, err := ticket.Handshake().Run(ctx, p.Budget, conn, p.TLS())
		if err != nil {
			return
		}
		if c.loggedIn {
			ticket.Served()
		}
		conn = secured
	}
	flush := func() bool {
		conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		_, err := conn.Write(c.Buf)
		c.Buf = c.Buf[:0]
		return err == nil
	}
	if refusal != "" {
		c.Error(refusal)
		flush()
		return
	}
	commands := make(chan []string)
	var readErr error
	wg.Go(func() {
		defer close(commands)
		readErr = readCommands(ctx, conn, commands)
	})
	idleCheck := time.NewTicker(idleCheckPeriod) // not a deadline, because timeout may be changed
	defer idleCheck.Stop()
	for lastCommand := time.Now(); !c.closing; {
		select {
		case now := <-idleCheck.C:
			c.closing = c.timedOut(now.Sub(lastCommand))
		case e := <-c.events:
			c.deliver(e)
		case args, ok := <-commands:
			if c.closing = !ok; ok {
				c.run(args)
				lastCommand = time.Now()
				if c.gavePassword {
					ticket.Admit()
				} else if c.loggedIn {
					ticket.Served()
				}
			} else if errors.As(readErr, new(resp.ProtocolError)) {
				c.Error("ERR " + readErr.Error())
			}
		}
		if len(c.Buf) > 0 && !flush() {
			return
		}
	}
}

// timedOut reports whether the directive timeout ends a connection that has been idle for so long.
func (c *client) timedOut(idle time.Duration) bool {
	limit := time.Duration(c.Config.Timeout.Get()) * time.Second
	return limit > 0 && idle > limit && c.subscriptions() == 0
}

// admit registers a client, or returns the error with which it is refused.
func (p *Port) admit(c *client) string {
	c.loggedIn = p.Config.ClusterSentinelPassword.Get() == ""
	if peer, err := netip.ParseAddrPort(c.raw.RemoteAddr().String()); c.loggedIn && p.Protected() && (err != nil || !peer.Addr().IsLoopback()) {
		return "DENIED This node is in protected mode and accepts only connections from its own machine. Set cluster-sentinel-password, or protected-mode no"
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if int64(len(p.clients)) >= p.Config.MaxClients.Get() && !p.dropStranger() {
		return "ERR max number of clients reached"
	}
	c.stranger.Store(!c.loggedIn)
	p.lastID++
	c.id, p.clients[c] = p.lastID, struct{}{}
	return ""
}

// dropStranger closes the oldest connection that has not logged in, and reports whether there was one.
// The caller holds mu.
func (p *Port) dropStranger() bool {
	var oldest *client
	for c := range p.clients {
		if c.stranger.Load() && (oldest == nil || c.id < oldest.id) {
			oldest = c
		}
	}
	if oldest != nil {
		oldest.raw.Close()
		delete(p.clients, oldest)
	}
	return oldest != nil
}

func (p *Port) leave(c *client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.clients, c)
}

// readCommands passes on the commands of a connection until it ends or breaks the protocol.
func readCommands(ctx context.Context, conn net.Conn, commands chan<- []string) error {
	parser := resp.Parser{MaxBulk: maxCommandBytes, MaxArgs: 1024}
	var input []byte
	for chunk := make([]byte, 1024); ; {
		argv, n, err := parser.Next(input, nil)
		input = input[n:]
		switch {
		case err == nil:
			args := make([]string, len(argv))
			for i, arg := range argv {
				args[i] = string(arg)
			}
			select {
			case commands <- args:
			case <-ctx.Done():
				return nil
			}
		case !errors.Is(err, resp.ErrMore):
			return err
		case len(input) > maxCommandBytes:
			return resp.ProtocolError("Protocol error: the command is too long")
		default:
			n, err := conn.Read(chunk)
			if n == 0 && err != nil {
				return err
			}
			input = append(input, chunk[:n]...)
		}
	}
}
