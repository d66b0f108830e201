package web

import (
	"context"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/server/network"
)

// Passwords go to the TLS port if the nodes use TLS.
func TestDialsTheTLSPort(t *testing.T) {
	var s server
	var dialed string
	s.Config, s.Logins = config.New(), nodelogin.New(nodelogin.Options{})
	s.Dialer = &network.Dialer{Config: s.Config, Connect: func(_ context.Context, _ *net.Dialer, addr string) (net.Conn, error) {
		dialed = addr
		return nil, net.ErrClosed
	}}
	s.View = func() *model.View {
		return &model.View{Nodes: []*model.NodeView{{Addr: model.Addr{IP: "127.0.0.1", Port: 1, TLSPort: 2}}}}
	}
	for setting, want := range map[string]string{"no": "127.0.0.1:1", "yes": "127.0.0.1:2"} {
		if err := s.Config.Set([]string{"tls-replication", setting}, true); err != nil {
			t.Fatal(err)
		}
		if s.dial(t.Context(), "127.0.0.1:1"); dialed != want {
			t.Errorf("with tls-replication %s the dashboard dials %s, want %s", setting, dialed, want)
		}
	}
}
