package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/server/netio"
)

// listeners are the ports and the socket on which the node accepts connections. CONFIG SET
// may change the ports.
type listeners struct {
	mu      sync.Mutex
	open    bool         // Run has opened the ports
	tcp     *netio.Group // nil: no plain port
	tls     *netio.Group // nil: no TLS port
	port    int64        // the port of tcp
	tlsPort int64        // the port of tls
	bind    []string
}

func (s *Server) listen() error {
	if s.reloadTLS() != nil {
		return errTLS
	}
	l := &s.listeners
	l.mu.Lock()
	defer l.mu.Unlock()
	c := s.Config
	if err := s.listenTCP(c.Port.Get(), c.TLSPort.Get(), c.Bind.Get()); err != nil {
		return err
	}
	l.open = true
	if path := c.UnixSocket.Get(); path != "" {
		if _, err := s.net.ListenUnix(path, fs.FileMode(c.UnixSocketPerm.Get())); err != nil {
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

// listenTCP opens the plain port and the TLS port; 0 means not to open that one. The caller
// holds l.mu. After an error none is open.
func (s *Server) listenTCP(port, tlsPort int64, bind []string) error {
	open := func(port int64, conf func() *tls.Config) (*netio.Group, error) {
		if port == 0 || len(bind) == 0 {
			return nil, nil
		}
		return s.net.ListenTCP(bind, int(port), int(s.Config.TCPBacklog.Get()), conf)
	}
	plain, err := open(port, nil)
	if err != nil {
		return err
	}
	secure, err := open(tlsPort, s.clientTLS)
	if err != nil {
		if plain != nil {
			plain.Close()
		}
		return err
	}
	l := &s.listeners
	l.tcp, l.tls, l.port, l.tlsPort, l.bind = plain, secure, port, tlsPort, bind
	return nil
}

// relisten applies changes of the ports and of bind. Existing connections stay. It closes
// the old listeners first, since the new ones may use the same addresses, and opens them
// again if the new ones fail.
func (s *Server) relisten(changes []config.Change) error {
	l := &s.listeners
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open {
		return nil
	}
	l.closeTCP()
	err := s.listenTCP(s.Config.Port.Get(), s.Config.TLSPort.Get(), s.Config.Bind.Get())
	if err == nil {
		return nil
	}
	s.Log.Warn("Cannot listen on the new addresses", "err", err)
	if err := s.listenTCP(l.port, l.tlsPort, l.bind); err != nil {
		s.Log.Warn("Cannot listen on the old addresses any more", "err", err)
	}
	for _, ch := range changes {
		if ch.Name == "port" || ch.Name == "tls-port" {
			return errors.New("Unable to listen on this port. Check server logs.")
		}
	}
	return errors.New("Failed to bind to specified addresses.")
}

// stopListening closes the ports for good.
func (s *Server) stopListening() {
	l := &s.listeners
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = false
	l.closeTCP()
}

func (l *listeners) closeTCP() {
	for _, g := range []*netio.Group{l.tcp, l.tls} {
		if g != nil {
			g.Close()
		}
	}
}
