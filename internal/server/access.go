package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/durable/repl/follow"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/server/process"
)

// newBudget returns the budget that the connections of all ports share.
func (s *Server) newBudget() *connlimit.Budget {
	return connlimit.New(connlimit.Options{Limit: process.FileLimit, Pollers: netio.FilesPerProcessor * procs.Count(), Timeout: s.Config.RequestTime,
		Clients: func() int { return s.net.Connections() },
		Nodes: func() int {
			if s.bus == nil {
				return 0
			}
			return len(s.newestView().Nodes) - 1
		}})
}

// warnOfUnusedPassword logs that requirepass protects nothing. The node starts all the same, because CONFIG
// REWRITE writes such a file while a password is being removed.
func (s *Server) warnOfUnusedPassword() {
	if s.Config.RequirePass.Get() != "" && !s.acl.Required() {
		s.Log.Warn("requirepass is set, but clients need no password, because the user default has the rule nopass. " +
			"To require the password, delete the line 'user default' from the configuration or the aclfile")
	}
}

// newLogins returns the node's part in logins between nodes. It is made before the bus.
func (s *Server) newLogins() *nodelogin.Logins {
	return nodelogin.New(nodelogin.Options{Config: s.Config, ACL: s.acl, Engine: s.engine, View: s.newestView})
}

func (s *Server) newestView() *model.View { return s.bus.Newest() }

// dialPrimary is repl.Options.Dial. A replica logs in as a node if its primary is a current Skein.
func (s *Server) dialPrimary(ctx context.Context, host string, port int) (io.ReadWriteCloser, error) {
	conn, err := s.dialer.Primary(ctx, host, port)
	if err != nil {
		return nil, err
	}
	if s.logins == nil {
		return rawio.Wrap(conn), nil
	}
	secret, primary := s.Config.ClusterSecret.Get(), s.newestView().Myself().Primary
	switch loggedIn, err := s.logins.AsReplicationUser(ctx, conn, primary, nodelogin.Needed); {
	case err != nil:
		conn.Close()
		return nil, fmt.Errorf("cannot log in to the primary: %v", err)
	case loggedIn != nil:
		return follow.LoggedIn{ReadWriteCloser: s.logins.UntilRotation(rawio.Wrap(conn), conn, primary, secret)}, nil
	}
	return rawio.Wrap(conn), nil
}

// logInForMigration is byslot.Options.LogIn.
func (s *Server) logInForMigration(ctx context.Context, conn net.Conn, node string, internal bool) (done bool, err error) {
	id, _ := model.ParseID(node) // if it is none, no member has it
	// A new node needs the definitions before it serves. One that it cannot apply is no reason to keep slots from it.
	s.catalog.Spread(ctx, func(other model.NodeID) bool { return other == id })
	if !internal {
		loggedIn, err := s.logins.AsReplicationUser(ctx, conn, id, nodelogin.Needed)
		return loggedIn != nil, err
	}
	if _, err = s.logins.LogIn(ctx, conn, id, nodelogin.Internal); errors.Is(err, nodelogin.ErrUnsupported) {
		return false, nil
	}
	return err == nil, err
}

// configured runs after a change of settings, without locks and before the reply.
func (s *Server) configured() {
	if s.enforceLimits(); s.peers != nil {
		s.peers.Renew()
	}
}
