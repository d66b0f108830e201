package web

import (
	"context"
	"net"
	"net/http"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/tools/dashboard"
)

// dataRefusal is dashboard.Data.Refusal. The node takes the dashboard for a local client, so a reader
// on another machine is refused if local clients have privileges.
func (s *server) dataRefusal(r *http.Request) string {
	switch {
	case !s.Config.DashboardData.Get():
		return "Keys, the memory analysis and the console are off. To turn them on, set dashboard-data yes on this node."
	case dashboard.Loopback(r.RemoteAddr):
	case s.Protected():
		return "In protected mode, keys and the console are available only from the node's own machine."
	case s.Config.EnableDebugCommand.Get() == config.ProtectLocal || s.Config.EnableProtectedConfigs.Get() == config.ProtectLocal:
		return "While enable-debug-command or enable-protected-configs is local, keys and the console are available only from the node's own machine."
	}
	return ""
}

// dialTrusted is dashboard.Data.Dial. A user's password goes only to nodes that the dashboard's own
// login trusts. The user's AUTH then replaces that login.
func (s *server) dialTrusted(ctx context.Context, addr string) (net.Conn, error) {
	if s.Peers == nil || addr == s.ownAddr() {
		return s.dial(ctx, addr)
	}
	n := nodeAt(s.View(), addr)
	if n == nil {
		return nil, nodelogin.ErrNotMember
	}
	conn, err := s.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if _, err := s.Peers.AsReplicationUser(ctx, conn, n.ID, nodelogin.Optional); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
