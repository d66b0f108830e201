// Package embedded runs a node embedded in another program, for the packages skein and skeintest.
// It reads the settings, reserves the node's ports, creates a data directory if none is
// configured, and waits for the node to stop.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/server"
	"github.com/skeindb/skein/internal/server/confcheck"
)

// Options are what New needs.
type Options struct {
	// Settings are directives as in redis.conf. A directive that may stand there several
	// times, such as user, has a line for each.
	Settings map[string]string
	Log      *slog.Logger // nil: nothing is logged
	Env      server.Env   // Guest and Opened are set here

	// Listeners are open already: for clients and, in a cluster, for the bus. Those that are
	// missing are opened, on ports that the settings name or the system chooses.
	Clients, Bus net.Listener
	Proxy        net.Listener // for proxy-port; may be nil

	// Made is called with the node before it begins to run. May be nil.
	Made func(*server.Server)
}

// Node is a node that runs.
type Node struct {
	*server.Server
	addr   string
	folder string // to be removed; "": none
	done   chan struct{}
	err    error // valid when done is closed
}

// ofProcess are the directives that a node without a process of its own cannot follow.
var ofProcess = []string{"daemonize", "supervised", "pidfile", "logfile", "loglevel", "log-format", "log-timestamp-format",
	"syslog-enabled", "server_cpulist", "oom-score-adj"}

// Start starts a node and returns when it serves. The node stops when ctx ends.
func Start(ctx context.Context, o Options) (*Node, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	n := &Node{done: make(chan struct{})}
	open := &opened{}
	runs := false
	defer func() {
		if !runs {
			open.close()
			n.clean()
		}
	}()
	cfg, err := n.configure(&o, open)
	if err != nil {
		return nil, err
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Env.Guest, o.Env.Opened = true, open.take
	if n.Server, err = server.NewIn(o.Env, cfg, o.Log); err != nil {
		return nil, err
	}
	if o.Made != nil {
		o.Made(n.Server)
	}
	runs = true
	ready := make(chan struct{})
	go func() {
		defer close(n.done)
		n.err = errors.Join(n.Run(ctx, func() { close(ready) }), n.clean())
		open.close() // what Run did not come to
	}()
	select {
	case <-ready:
		return n, nil
	case <-n.done:
		if n.err == nil {
			n.err = cmp.Or(context.Cause(ctx), errStopped)
		}
		return nil, n.err
	}
}

var errStopped = errors.New("the node was stopped before it was ready")

// configure reads the settings and opens the ports.
func (n *Node) configure(o *Options, open *opened) (*config.Config, error) {
	cfg := config.New()
	var text strings.Builder
	has := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(o.Settings)) {
		value := o.Settings[name]
		d := cfg.Directive(name)
		if d != nil {
			has[d.Name] = true
			fmt.Fprintf(&text, "%s %s\n", name, config.Quote(value))
			continue
		}
		has[strings.ToLower(name)] = true
		for line := range strings.Lines(value) {
			fmt.Fprintf(&text, "%s %s\n", name, strings.TrimSpace(line))
		}
	}
	err := confcheck.Loader().Load(cfg, config.CommandLine{Options: text.String()}, nil)
	if le := (*config.LoadError)(nil); errors.As(err, &le) {
		var all []error
		for _, bad := range le.All() {
			name, _, _ := strings.Cut(bad.Text, " ")
			all = append(all, fmt.Errorf("setting %s: %w", name, bad.Reason))
		}
		return nil, errors.Join(all...)
	}
	if err != nil {
		return nil, err
	}
	for _, name := range ofProcess {
		if d := cfg.Directive(name); cfg.Get(name)[0].Value != d.Default() {
			return nil, fmt.Errorf("setting %s: it affects the whole process, so an embedded node does not support it", name)
		}
	}
	if !has["dir"] && !has["include"] {
		if n.folder, err = os.MkdirTemp("", "skein-*"); err != nil {
			return nil, err
		}
		assign(cfg, "dir", n.folder)
		if !has["save"] {
			assign(cfg, "save", "")
		}
	}
	return cfg, n.openPorts(cfg, has, o, open)
}

// openPorts opens the ports that are not named in the settings, so that the system chooses
// them and nobody takes them before the node listens.
func (n *Node) openPorts(cfg *config.Config, has map[string]bool, o *Options, open *opened) (err error) {
	if !has["bind"] && !has["include"] {
		assign(cfg, "bind", "127.0.0.1")
	}
	host := "127.0.0.1"
	if bind := cfg.Bind.Get(); len(bind) > 0 {
		host = strings.TrimPrefix(bind[0], "-")
		switch host {
		case "*":
			host = "0.0.0.0"
		case "::*":
			host = "::"
		}
	}
	take := func(l net.Listener, directive string) error {
		if l == nil {
			if l, err = net.Listen("tcp", net.JoinHostPort(host, "0")); err != nil {
				return err
			}
		}
		port := l.Addr().(*net.TCPAddr).Port
		open.put(net.JoinHostPort(host, strconv.Itoa(port)), l)
		assign(cfg, directive, strconv.Itoa(port))
		return nil
	}
	chosen := o.Clients != nil || !has["port"] && !has["tls-port"] && !has["include"]
	if chosen {
		if err := take(o.Clients, "port"); err != nil {
			return err
		}
	}
	if cfg.ClusterEnabled.Get() && (o.Bus != nil || chosen && !has["cluster-port"]) {
		if err := take(o.Bus, "cluster-port"); err != nil {
			return err
		}
	}
	if o.Proxy != nil {
		if err := take(o.Proxy, "proxy-port"); err != nil {
			return err
		}
	}
	port := cfg.Port.Get()
	if port == 0 {
		port = cfg.TLSPort.Get()
	}
	if port != 0 {
		switch host {
		case "0.0.0.0":
			host = "127.0.0.1"
		case "::":
			host = "::1"
		}
		n.addr = net.JoinHostPort(host, strconv.FormatInt(port, 10))
	}
	return nil
}

// assign sets a directive to a value that is surely allowed.
func assign(cfg *config.Config, name, value string) {
	if err := cfg.Assign(name, value); err != nil {
		panic(fmt.Sprintf("embedded: %s %s: %v", name, value, err))
	}
}

// Addr returns the address for clients on this machine, "" if the node has no port.
func (n *Node) Addr() string { return n.addr }

// Done returns a channel that is closed when the node has ended, and all of it is gone.
func (n *Node) Done() <-chan struct{} { return n.done }

// Wait returns when the node has ended, with what went wrong.
func (n *Node) Wait() error {
	<-n.done
	return n.err
}

func (n *Node) clean() error {
	if n.folder == "" {
		return nil
	}
	return os.RemoveAll(n.folder)
}

// opened are listeners that no node has taken yet, by address.
type opened struct {
	mu sync.Mutex
	m  map[string]net.Listener
}

func (o *opened) put(addr string, l net.Listener) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.m == nil {
		o.m = map[string]net.Listener{}
	}
	o.m[addr] = l
}

func (o *opened) take(addr string) net.Listener {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.m[addr]
	delete(o.m, addr)
	return l
}

func (o *opened) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range o.m {
		l.Close()
	}
	clear(o.m)
}
