package web

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// How the dashboard logs in to the nodes that it shows.

// dial connects to the client port of a node.
func (s *server) dial(ctx context.Context, addr string) (net.Conn, error) {
	if s.Peers != nil && addr != s.ownAddr() {
		if n := nodeAt(s.View(), addr); n != nil {
			return s.Peers.Dial(ctx, n.ID, peers.Replication)
		}
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	return s.Dialer.Dial(ctx, host, port, s.Config.Port.Get() == 0, false)
}

// ownAddr returns the address where this node's clients connect.
func (s *server) ownAddr() string {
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

// ownTable is health.Options.Table.
func (s *server) ownTable() client.Table {
	if s.Peers == nil {
		return nil
	}
	conn, err := s.Self.Dial(true)
	if err != nil {
		return nil
	}
	defer conn.Close()
	v, err := client.New(conn).Ask(time.Second, "CLUSTER", "NODES")
	if err != nil {
		return nil
	}
	table, _ := client.ParseTable(v.Text())
	return table
}

// ownLogin returns the user and password that the nodes of a cluster use with each other.
func (s *server) ownLogin() (user, password string) {
	if password = s.Config.MasterAuth.Get(); password != "" {
		return s.Config.MasterUser.Get(), password
	}
	return "", s.Config.RequirePass.Get()
}

// logIn is health.Options.LogIn. Outside a cluster, the other servers are the primary that an operator
// has named and replicas that have logged in, so they get the password.
func (s *server) logIn(ctx context.Context, conn net.Conn, addr string) (ready net.Conn, err error) {
	if _, password := s.ownLogin(); s.Peers == nil || addr == s.ownAddr() || password == "" && !s.ACL.Required() {
		return nil, nil
	}
	n := nodeAt(s.View(), addr)
	if n == nil { // only another node has named this address
		return conn, nil
	}
	ready, err = s.Peers.AsReplicationUser(ctx, conn, n.ID, nodelogin.Optional)
	if nodelogin.Unauthorized(err) { // the node's NOAUTH then shows that it runs
		return conn, nil
	}
	return ready, err
}

// nodeAt returns the member whose clients connect to an address, or nil. It prefers one that has not failed.
func nodeAt(v *model.View, addr string) (found *model.NodeView) {
	host, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(text, 10, 16)
	for _, n := range v.Nodes {
		there := slices.Contains([]string{n.Addr.IP, n.Hostname, n.ClientIPv4, n.ClientIPv6}, host) &&
			slices.Contains([]uint16{n.Addr.Port, n.Addr.TLSPort, n.ClientPort, n.ClientTLSPort}, uint16(port))
		if there && !n.Flags.Has(model.FlagHandshake) && (found == nil || found.Flags.Any(model.FlagFail|model.FlagPFail)) {
			found = n
		}
	}
	return found
}
