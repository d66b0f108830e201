package web

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/tools/dashboard"
)

var errNoProxy = errors.New("this node cannot forward commands to all shards")

// dialProxy is dashboard.Data.Proxy. It needs no proxy-port. It fails where a client of that port would get errors or
// have to wait, because the dashboard must also show a cluster that is partly down, or has Redis nodes.
func (s *server) dialProxy(context.Context) (conn net.Conn, addr string, err error) {
	if s.Peers == nil {
		return nil, "", errNoProxy
	}
	v := s.View()
	outOfReach := func(n *model.NodeView) bool { // SWAPDB came in the same release as forwarding
		return n != v.Myself() && !n.Slots.Empty() && (!n.SwapsDBs || !n.Answers || n.Flags.Any(model.FlagFail|model.FlagPFail))
	}
	owned := 0
	for _, n := range v.Nodes {
		owned += n.Slots.Len()
	}
	if v.State != model.StateOK || owned < model.SlotCount || slices.ContainsFunc(v.Nodes, outOfReach) || !s.Peers.ActsForAll() {
		return nil, "", errNoProxy
	}
	conn, err = s.Self.DialProxy()
	return conn, s.ownAddr(), err
}

// serveLauncher offers dialProxy to the dashboard of "skein up", on the socket that this process has inherited from it.
func (s *server) serveLauncher(ctx context.Context) {
	fd, err := strconv.Atoi(os.Getenv(dashboard.SocketVariable))
	if err != nil || s.Embedded {
		return
	}
	os.Unsetenv(dashboard.SocketVariable) // after DEBUG RESTART, the number is that of another file
	file := os.NewFile(uintptr(fd), dashboard.SocketVariable)
	defer file.Close()
	l, err := net.FileListener(file)
	if err != nil {
		s.Log.Warn("The inherited socket of the dashboard cannot be used", "err", err)
		return
	}
	context.AfterFunc(ctx, func() { l.Close() })
	s.wg.Go(func() {
		defer l.Close()
		for outer, err := l.Accept(); err == nil; outer, err = l.Accept() {
			if inner, _, err := s.dialProxy(ctx); err != nil {
				outer.Close()
			} else {
				s.wg.Go(func() { pass(ctx, outer, inner) })
				s.wg.Go(func() { pass(ctx, inner, outer) })
			}
		}
	})
}

// pass copies until one of the connections or ctx ends.
func pass(ctx context.Context, to, from net.Conn) {
	defer context.AfterFunc(ctx, func() { to.Close() })()
	io.Copy(to, from)
	to.Close()
}
