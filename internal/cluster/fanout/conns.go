package fanout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command/engine"
)

// conn is an internal connection to another node.
type conn struct {
	*client.Conn
	address string
}

// conns keeps connections between searches.
type conns struct {
	mu     sync.Mutex
	idle   map[model.NodeID][]*conn
	turns  map[model.NodeID]chan struct{} // each has an element for every exchange under way
	closed bool
}

// maxConns is how many connections there are to a node at most. Further searches wait for one of them.
const maxConns = 16

// address returns the client port of a node.
func (s *Shards) address(n *model.NodeView) string {
	port, _ := n.Addr.PeerPort(s.o.Config.TLSCluster.Get())
	return net.JoinHostPort(n.Addr.IP, strconv.Itoa(int(port)))
}

// exchange sends a request to a node and returns the reply. If an idle connection fails, which the other
// node may have closed long ago, it tries the next one, and then a new one.
func (s *Shards) exchange(ctx context.Context, v *model.View, n *model.NodeView, request []byte) (resp.Reply, error) {
	turns := s.conns.turnsOf(n.ID)
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-ctx.Done():
		return resp.Reply{}, fmt.Errorf("all %d connections to it are busy: %w", maxConns, ctx.Err())
	}
	for address := s.address(n); ; {
		c := s.conns.take(n.ID, address)
		reused := c != nil
		if !reused {
			var err error
			if c, err = s.connect(ctx, n, address, v.Secret[:]); err != nil {
				return resp.Reply{}, err
			}
		}
		reply, err := c.do(ctx, request)
		if err == nil {
			s.conns.put(n.ID, c)
		}
		if err == nil || !reused || ctx.Err() != nil {
			return reply, err
		}
	}
}

// connect opens an internal connection. An older Skein node gets the internal secret.
func (s *Shards) connect(ctx context.Context, n *model.NodeView, address string, secret []byte) (*conn, error) {
	nc, err := s.o.Dial(ctx, n.Addr)
	if err != nil {
		return nil, err
	}
	c := &conn{client.New(nc), address}
	c.MaxBytes = math.MaxInt64 // an answer is as large as the client's reply
	loggedIn, err := s.o.Logins.LogIn(ctx, nc, n.ID, nodelogin.Internal)
	if err == nil {
		c.Conn.Conn = loggedIn // it checks before each write that the login is still valid
		return c, nil
	}
	if !errors.Is(err, nodelogin.ErrUnsupported) {
		nc.Close()
		return nil, err
	}
	reply, err := c.do(ctx, resp.AppendCommand(nil, []byte("AUTH"), []byte(engine.InternalUser), secret))
	if err == nil && reply.Err() != nil {
		c.Close()
		// Only the error's code, because a server that does not know AUTH repeats its arguments.
		err = fmt.Errorf("it does not accept the cluster's internal secret (%s)", client.Code(reply.Err()))
	}
	return c, err
}

// do sends a request and reads the reply. After an error, the connection is closed.
func (c *conn) do(ctx context.Context, request []byte) (reply resp.Reply, err error) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	reply, err = c.SendEncoded(request)
	if !stop() {
		return reply, ctx.Err()
	}
	if err != nil {
		c.Close()
	}
	return reply, err
}

func (p *conns) turnsOf(id model.NodeID) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.turns == nil {
		p.turns = map[model.NodeID]chan struct{}{}
	}
	if p.turns[id] == nil {
		p.turns[id] = make(chan struct{}, maxConns)
	}
	return p.turns[id]
}

// take returns an idle connection to a node at an address, or nil.
func (p *conns) take(id model.NodeID, address string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := len(p.idle[id]); n > 0; n-- {
		c := p.idle[id][n-1]
		if p.idle[id] = p.idle[id][:n-1]; c.address == address {
			return c
		}
		go c.Close() // with TLS, that may wait
	}
	return nil
}

func (p *conns) put(id model.NodeID, c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[id]) == maxConns {
		go c.Close()
		return
	}
	if p.idle == nil {
		p.idle = map[model.NodeID][]*conn{}
	}
	p.idle[id] = append(p.idle[id], c)
}

// forget closes the connections to nodes that have left the cluster, once there are more entries than nodes.
func (p *conns) forget(v *model.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if max(len(p.idle), len(p.turns)) >= len(v.Nodes) {
		p.drop(func(id model.NodeID) bool { return v.Node(id) == nil })
	}
}

func (p *conns) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.drop(func(model.NodeID) bool { return true })
}

func (p *conns) drop(which func(model.NodeID) bool) {
	maps.DeleteFunc(p.turns, func(id model.NodeID, _ chan struct{}) bool { return which(id) })
	for id, all := range p.idle {
		if which(id) {
			for _, c := range all {
				go c.Close()
			}
			delete(p.idle, id)
		}
	}
}
