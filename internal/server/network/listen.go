// Package network opens a node's sockets as its configuration says: the ports on which it accepts
// clients (Listeners), and its connections to other servers (Dialer). Package netio serves the
// accepted clients.
package network

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/server/tlsconf"
)

// Listeners are the TCP ports and the Unix socket on which a node accepts clients. CONFIG SET may
// change the ports. It is safe for concurrent use.
type Listeners struct {
	cfg     *config.Config
	log     *slog.Logger
	certs   *tlsconf.Provider
	clients *netio.Server

	mu            sync.Mutex
	open          bool // between Open and Close
	groups, proxy []*netio.Group
	unix          *netio.Group // nil without unixsocket
	port, tlsPort int64        // as they were last opened
	bind          []string
}

// NewListeners returns listeners that are not open yet, and that pass their connections to clients.
func NewListeners(cfg *config.Config, log *slog.Logger, certs *tlsconf.Provider, clients *netio.Server) *Listeners {
	return &Listeners{cfg: cfg, log: log, certs: certs, clients: clients}
}

// Open loads the TLS files and begins to accept clients.
func (l *Listeners) Open() error {
	if l.certs.Reload() != nil {
		return tlsconf.ErrConfig
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cfg
	if err := l.listenTCP(c.Port.Get(), c.TLSPort.Get(), c.Bind.Get()); err != nil {
		return err
	}
	l.open = true
	if path := c.UnixSocket.Get(); path != "" {
		var err error
		if l.unix, err = l.clients.ListenUnix(path, fs.FileMode(c.UnixSocketPerm.Get())); err != nil {
			return err
		}
		if err := giveToGroup(path, c.UnixSocketGroup.Get()); err != nil {
			return err
		}
	}
	return nil
}

// giveToGroup changes the group of a file (unixsocketgroup); "" leaves it as it is.
func giveToGroup(path, name string) error {
	if name == "" {
		return nil
	}
	g, err := user.LookupGroup(name)
	if err != nil {
		return fmt.Errorf("server: unixsocketgroup: %w", err)
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("server: unixsocketgroup %s: id %q", name, g.Gid)
	}
	if err := os.Chown(path, -1, gid); err != nil {
		return fmt.Errorf("server: unixsocketgroup: %w", err)
	}
	return nil
}

// listenTCP opens the plain port, the TLS port and the proxy ports; 0 means not to open that one. The caller
// holds l.mu. After an error none is open.
func (l *Listeners) listenTCP(port, tlsPort int64, bind []string) error {
	err := l.listenPair(&l.groups, port, tlsPort, bind)
	if err == nil {
		err = l.listenPair(&l.proxy, l.cfg.ProxyPort.Get(), l.cfg.TLSProxyPort.Get(), bind)
	}
	if err != nil {
		l.closeTCP()
		return err
	}
	l.port, l.tlsPort, l.bind = port, tlsPort, bind
	return nil
}

func (l *Listeners) listenPair(groups *[]*netio.Group, port, tlsPort int64, bind []string) error {
	for _, p := range []struct {
		port int64
		tls  func() *tls.Config
	}{{port, nil}, {tlsPort, l.certs.ForClients}} {
		if p.port == 0 || len(bind) == 0 {
			continue
		}
		g, err := l.clients.ListenTCP(bind, int(p.port), int(l.cfg.TCPBacklog.Get()), p.tls)
		if err != nil {
			return err
		}
		*groups = append(*groups, g)
	}
	return nil
}

// CloseProxyPorts stops accepting clients at the proxy ports.
func (l *Listeners) CloseProxyPorts() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.proxy {
		g.Close()
	}
	l.proxy = nil
}

// ReopenProxyPorts undoes CloseProxyPorts.
func (l *Listeners) ReopenProxyPorts() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open || l.proxy != nil {
		return nil
	}
	return l.listenPair(&l.proxy, l.cfg.ProxyPort.Get(), l.cfg.TLSProxyPort.Get(), l.bind)
}

// Reopen applies changes of the ports and of bind. Existing connections stay. It closes
// the old listeners first, since the new ones may use the same addresses, and opens them
// again if the new ones fail.
func (l *Listeners) Reopen(changes []config.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open {
		return nil
	}
	l.closeTCP()
	err := l.listenTCP(l.cfg.Port.Get(), l.cfg.TLSPort.Get(), l.cfg.Bind.Get())
	if err == nil {
		return nil
	}
	l.log.Warn("Cannot listen on the new addresses", "err", err)
	if err := l.listenTCP(l.port, l.tlsPort, l.bind); err != nil {
		l.log.Warn("Cannot listen on the old addresses any more", "err", err)
	}
	for _, ch := range changes {
		if ch.Name == "port" || ch.Name == "tls-port" {
			return errors.New("Unable to listen on this port. Check server logs.")
		}
	}
	return errors.New("Failed to bind to specified addresses.")
}

// Close closes the ports and the Unix socket for good.
func (l *Listeners) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = false
	l.closeTCP()
	if l.unix != nil {
		l.unix.Close()
	}
}

func (l *Listeners) closeTCP() {
	for _, g := range append(l.groups, l.proxy...) {
		g.Close()
	}
	l.groups, l.proxy = nil, nil
}

// ListenAll listens on a port at all addresses of the directive bind. For port 0 it opens
// none.
func ListenAll(bind []string, port int64) (lns []net.Listener, err error) {
	if port == 0 {
		return nil, nil
	}
	for _, addr := range bind {
		host, optional := strings.CutPrefix(addr, "-")
		family := "tcp"
		switch host {
		case "*":
			host, family = "", "tcp4"
		case "::*":
			host, family = "", "tcp6"
		}
		l, err := net.Listen(family, net.JoinHostPort(host, strconv.FormatInt(port, 10)))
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
