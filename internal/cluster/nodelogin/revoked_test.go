package nodelogin_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// halfway is a connection that calls a function between the challenge of a login and its response.
type halfway struct {
	net.Conn
	do     func()
	writes int
}

func (c *halfway) Write(p []byte) (int, error) {
	if c.writes++; c.writes == 2 {
		c.do()
	}
	return c.Conn.Write(p)
}

func TestLoginThatIsRevokedHalfwayFails(t *testing.T) {
	l := newLab(t, nil)
	for _, tt := range []struct{ change, want string }{
		{"ACL SETUSER app >second", "<nil>"},
		{"ACL SETUSER app resetpass >new", "is wrong"},
		{"ACL SETUSER app off", "is wrong"},
		{"CLUSTER FORGET " + l.from.String(), "not a member"},
	} {
		l.must("ACL SETUSER app reset on >old +@all")
		logins, _ := l.dialer(l.from, l.to, "masteruser app masterauth old")
		conn := &halfway{Conn: l.dial(), do: func() { l.must(tt.change) }}
		_, err := logins.LogIn(t.Context(), conn, l.to, nodelogin.Of("app"))
		if served := talk(conn)("PING") == "PONG"; !strings.Contains(fmt.Sprint(err), tt.want) || served != (err == nil) {
			t.Errorf("after %s: got %v, want %q; served: %v", tt.change, err, tt.want, served)
		}
	}
}

func TestLoginWithTheInternalSecret(t *testing.T) {
	secret := strings.Repeat("s", model.IDLen)
	for name, revoke := range map[string]func(*model.View){
		"the secret is renewed": func(v *model.View) { v.SecretRenewals++ },
		"no member needs it":    func(v *model.View) { v.Nodes[0].UsesSecret = false },
	} {
		v := &model.View{Secret: model.Secret([]byte(secret)), Nodes: []*model.NodeView{{UsesSecret: true}}}
		n, logins := labtest.New(t, labtest.NewDisk(), 16<<20), nodelogin.New(nodelogin.Options{View: func() *model.View { return v }})
		t.Cleanup(n.Close)
		n.E.Peers = logins
		n.Serve()
		c := n.Client()
		for _, given := range []string{"", secret[1:], secret[1:] + "x", secret} {
			c.S.Feed(resp.AppendCommandStrings(nil, "AUTH", clients.InternalUser, given))
			if reply := c.Take(); c.S.Client.IsInternal() != (given == secret) {
				t.Errorf("AUTH with %q: %q", given, reply)
			}
		}
		logins.Recheck()
		if !strings.HasPrefix(c.Do("GET a"), "-NOPERM") || !logins.Granted(&c.S.Client) {
			t.Error("the login has ended, or gives access to keys")
		}
		revoke(v)
		logins.Recheck()
		if logins.Granted(&c.S.Client) {
			t.Errorf("%s, but the login lasts", name)
		}

		other := n.Client()
		other.S.Feed(resp.AppendCommandStrings(nil, "AUTH", clients.InternalUser, secret))
		if reply := other.Take(); other.S.Client.IsInternal() != v.Nodes[0].UsesSecret {
			t.Errorf("%s, and a new login gets %q", name, reply)
		}
	}
}
