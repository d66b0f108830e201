// Package peers is how a node reaches the client port of the other members. It chooses the port and TLS, logs
// in (package nodelogin has the exchange), and keeps connections for reuse.
//
// Read peers.go (connecting), ask.go (the pool, and asking many nodes), caller.go (the client of a request),
// wait.go (when a request is given up), health.go (renewed and refused logins). Any goroutine may call Peers.
package peers

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command/engine"
)

// Options are what Peers needs from its node.
type Options struct {
	Config *config.Config
	Engine *engine.Engine
	Logins *nodelogin.Logins
	View   func() *model.View
	Dial   func(ctx context.Context, host, port string, tls, multipath bool) (net.Conn, error)
}

// Peers connects a node to the others. From Logins it has KeepCredentials for the asking side, and
// Trusted and Shield for the asked side.
type Peers struct {
	*nodelogin.Logins
	o   Options
	ctx context.Context

	refused sync.Map // login → whether it was refused a second time
	lives   sync.Map // model.NodeID → *life

	mu    sync.Mutex // a leaf
	pools map[poolKey]*pool
}

// New returns Peers that keep connections until ctx ends.
func New(ctx context.Context, o Options) *Peers {
	return &Peers{Logins: o.Logins, o: o, ctx: ctx, pools: map[poolKey]*pool{}}
}

// Rights say how a connection logs in.
type Rights uint8

const (
	// Internal allows the commands with the flag command.Peers. Redis and Valkey have none, and are sent nothing.
	Internal Rights = iota
	// Trusted is Internal, but fails with ErrUntrusted, before anything is sent, unless the node has proved full trust.
	Trusted
	// Replication gives the rights of masteruser. A node that cannot prove itself is sent masterauth only on a protected bus.
	Replication
	// Partner is Replication for a node of this shard, or the other end of a migration. It is sent masterauth on any bus.
	Partner
)

// ErrUntrusted is the error for the rights Trusted.
var ErrUntrusted = errors.New("the nodes share neither a cluster-secret nor the password of a user who may run ACL SYNC")

// TurnedAway reports whether an error of Ask comes from a node that is up and knows this one, but refuses the login or the command.
func TurnedAway(err error) bool {
	return errors.Is(err, ErrUntrusted) || nodelogin.Unauthorized(err) && !errors.Is(err, nodelogin.ErrStranger)
}

// Reachable reports whether it is worth sending to a node, which may be nil.
func Reachable(n *model.NodeView) bool {
	return n != nil && !n.Flags.Any(model.FlagPFail|model.FlagFail|model.FlagHandshake|model.FlagNoAddr)
}

// Port returns the client port for a connection with the given rights, and whether it is the TLS port.
func (p *Peers) Port(a model.Addr, rights Rights) (port string, tls bool) {
	if tls = p.o.Config.TLSCluster.Get(); rights >= Replication { // it may carry a password
		tls = tls && a.TLSPort != 0 || p.o.Config.TLSReplication.Get()
	}
	if tls || a.Port == 0 {
		return strconv.Itoa(int(a.TLSPort)), true
	}
	return strconv.Itoa(int(a.Port)), false
}

// Name describes a node in an error message.
func (p *Peers) Name(n *model.NodeView) string {
	port, _ := p.Port(n.Addr, Internal)
	return fmt.Sprintf("node %s (%s)", n.ID, net.JoinHostPort(n.Addr.IP, port))
}

// Dial connects to a member, for a caller that logs in itself.
func (p *Peers) Dial(ctx context.Context, id model.NodeID, rights Rights) (net.Conn, error) {
	n := p.o.View().Node(id)
	if n == nil {
		return nil, nodelogin.ErrNotMember
	}
	port, tls := p.Port(n.Addr, rights)
	return p.o.Dial(ctx, n.Addr.IP, port, tls, false)
}

// DialAddr connects to the target of a migration, which need not be a member. A member's TLS port gets TLS.
func (p *Peers) DialAddr(ctx context.Context, host, port string) (net.Conn, error) {
	tls := p.o.Config.TLSCluster.Get() || slices.ContainsFunc(p.o.View().Nodes, func(n *model.NodeView) bool {
		return (n.Addr.IP == host || n.Hostname == host) && strconv.Itoa(int(n.Addr.TLSPort)) == port && n.Addr.Port != n.Addr.TLSPort
	})
	return p.o.Dial(ctx, host, port, tls, false)
}

// Open returns a new connection that is logged in. The caller closes it.
func (p *Peers) Open(ctx context.Context, id model.NodeID, rights Rights) (*client.Conn, error) {
	raw, err := p.Dial(ctx, id, rights)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	c := client.New(heardConn{raw, p.life(id)})
	c.Renamed = p.o.Engine.Table.NameFor // the nodes of a cluster usually have the same rename-command lines
	if err := p.logIn(ctx, c, id, rights); err != nil {
		raw.Close()
		return nil, err
	}
	return c, nil
}

func (p *Peers) logIn(ctx context.Context, c *client.Conn, id model.NodeID, rights Rights) error {
	if rights >= Replication {
		trust := nodelogin.Optional
		if rights == Partner {
			trust = nodelogin.Needed
		}
		in, err := p.AsReplicationUser(ctx, c.Conn, id, trust)
		if auth := p.Credentials(ctx).AuthArgs(); in == nil && err == nil && auth != nil {
			_, err = c.Call(auth...)
		}
		return err
	}
	c.MaxBytes = math.MaxInt64 // an answer may be as large as a client's reply
	in, err := p.LogInAs(ctx, c.Conn, id, "")
	if rights == Trusted && err == nil && !nodelogin.ProvedTrust(in) {
		return ErrUntrusted
	}
	return err
}
