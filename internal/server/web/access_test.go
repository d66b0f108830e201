package web

import (
	"net"
	"net/http"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/acl"
)

func serverWith(t *testing.T, directives ...string) *server {
	cfg := config.New()
	for i := 0; i < len(directives); i += 2 {
		if err := cfg.Assign(directives[i], directives[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	return &server{Options: Options{Config: cfg, ACL: acl.New(cfg), Protected: func() bool { return false }}}
}

func TestConsoleGivesNoLocalPrivilegesToOtherMachines(t *testing.T) {
	for _, directive := range []string{"enable-debug-command", "enable-protected-configs"} {
		if serverWith(t, "dashboard-data", "yes", directive, "local").dataRefusal(&http.Request{RemoteAddr: "192.0.2.1:5"}) == "" {
			t.Errorf("with %s local, another machine may use the console", directive)
		}
	}
}

// If logIn returns no connection, its caller sends the password.
func TestPasswordIsNotSentToANodeThatIsNoMember(t *testing.T) {
	s := serverWith(t, "requirepass", "password", "masterauth", "password")
	s.Peers, s.View = new(peers.Peers), func() *model.View { return new(model.View) }
	conn, _ := net.Pipe()
	if ready, err := s.logIn(t.Context(), conn, "stranger:1"); ready != conn || err != nil {
		t.Errorf("logIn = %v, %v; want the connection as it is", ready, err)
	}
}
