package nodelogin_test

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/skeintest"
)

// The right to replicate gives an internal connection, which must neither read nor change users and settings.
func TestDefinitionsAreExchangedOnlyWithFullTrust(t *testing.T) {
	l := newLab(t, nil)
	l.must("ACL SETUSER repl on >repl-password +psync")
	l.must("CLUSTER DEFINITIONS SET user private on")
	news := definitions.Table{"user": {"added": {Count: 2, Node: "n+", Text: "on"}}, "setting": {"timeout": {Count: 2, Node: "n+", Text: "999"}}}
	for _, tt := range []struct {
		settings string
		trusted  bool
	}{{"masteruser repl masterauth repl-password", false}, {"masterauth password", true}} {
		do, err := l.logIn(tt.settings, nodelogin.Internal)
		if err != nil {
			t.Fatal(err)
		}
		got := do("CLUSTER", "EXCHANGE", news.String(), "user", "sum", "setting", "sum") + l.admin("CONFIG", "GET", "timeout")
		got += l.admin("ACL", "GETUSER", "added")
		for _, text := range []string{"private", "timeout 999", "flags"} {
			if strings.Contains(got, text) != tt.trusted {
				t.Errorf("%s: want %q: %v; got %q", tt.settings, text, tt.trusted, got)
			}
		}
	}
}

func TestCommandsBetweenNodesNeedTheRightLogin(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-databases": "2"})
	l.must("ACL SETUSER shop on >shop-password ~shop:* +blpop")
	internal, _ := l.logIn("masterauth password", nodelogin.Internal)
	shop, _ := l.logIn("masterauth password", nodelogin.Of("shop"))
	const onlyNodes = "only allowed for other nodes"
	for i, tt := range []struct {
		do            talker
		command, want string
	}{
		{l.admin, "CALLER default m addr name 0 get", onlyNodes},
		{l.admin, "FORWARD HELLO default 0 s name", onlyNodes},
		{l.admin, "DELIVER a b c", onlyNodes},
		{internal, "FORWARD HELLO default 0 s name", onlyNodes},
		{internal, "CALLER default m addr name -1 get", onlyNodes},
		{internal, "DEFINITIONS EXPORT", "NOPERM"},
		{shop, "FORWARD HELLO shop 1 s name", "NOPERM"},
		{shop, "FORWARD HELLO shop 9999 s name", "out of range"},
		{shop, "FORWARD HELLO default 0 s name", " 3 "}, // the link keeps the user of its login
		{shop, "FORWARD COUNT", "NOPERM User shop"},
		{shop, "FORWARD AWAIT blpop other", "NOPERM"},
		{shop, "FORWARD AWAIT get shop:1", "syntax"},
		{shop, "FORWARD TRACK 1 ON other", "syntax"},
	} {
		if got := tt.do(strings.Fields("CLUSTER " + tt.command)...); !strings.Contains(got, tt.want) {
			t.Errorf("row %d, %s: got %q, want %q", i, tt.command, got, tt.want)
		}
	}
}

// A node that knows only the password of a restricted masteruser has not proved enough to be sent the users.
func TestDialerTrustsOnlyAFullPassword(t *testing.T) {
	l := newLab(t, nil)
	l.must("ACL SETUSER repl on >repl-password +psync")
	view := &model.View{Nodes: []*model.NodeView{{ID: l.from}, {ID: l.to}}}
	for settings, want := range map[string]error{
		"requirepass mine masteruser repl masterauth repl-password":     peers.ErrUntrusted,
		"requirepass password masteruser repl masterauth repl-password": nil,
		"requirepass password": nil,
	} {
		logins, cfg := l.dialer(l.from, l.to, settings)
		e := new(engine.Engine)
		e.Table = command.NewTable()
		p := peers.New(t.Context(), peers.Options{Config: cfg, Engine: e, Logins: logins, View: func() *model.View { return view },
			Dial: func(context.Context, string, string, bool, bool) (net.Conn, error) { return l.dial(), nil }})
		if _, err := p.Open(t.Context(), l.to, peers.Trusted); err != want {
			t.Errorf("%s: got %v, want %v", settings, err, want)
		}
	}
}

// A link of the proxy port stays open for a moment after its login has ended, but runs nothing.
func TestLinkRunsNothingAfterItsLoginHasEnded(t *testing.T) {
	l := newLab(t, nil)
	var links []talker
	for _, flags := range []string{"s", "sc"} { // one is closed at once, and the other declines for a while
		do, _ := l.logIn("masterauth password", nodelogin.Of("default"))
		if got := do("CLUSTER", "FORWARD", "HELLO", "default", "0", "r"+string(acl.Guest), "name"); !strings.HasPrefix(got, "NOAUTH") {
			t.Errorf("a relay for a client without a password: %s", got)
		}
		do, _ = l.logIn("masterauth password", nodelogin.Of("default"))
		do("CLUSTER", "FORWARD", "HELLO", "default", "0", flags, "name")
		do("INCR", "key")
		links = append(links, do)
	}
	l.must("CLUSTER FORGET " + l.from.String())
	for _, do := range links {
		do("INCR", "key")
	}
	if got := l.admin("GET", "key"); got != "2" {
		t.Errorf("%q writes have run, want the 2 from before", got)
	}
}

// A server at a member's address answers as Redis does. No error would mean that it is to be sent masterauth.
func TestServerGetsNoPasswordByRefusingTheLogin(t *testing.T) {
	t.Parallel()
	cfg, id := config.New(), model.NodeID{1}
	users := acl.New(cfg)
	if err := cfg.Set([]string{"masterauth", "password"}, true); err != nil {
		t.Fatal(err)
	}
	for want, member := range map[error]*model.NodeView{
		nodelogin.ErrUnproved:  {ID: id, Login: model.LoginPresent, Answers: true},
		nodelogin.ErrSilent:    {ID: id, Login: model.LoginAbsent},
		nodelogin.ErrNotMember: {ID: model.NodeID{2}},
	} {
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			resp.NewReader(far).Next()
			io.WriteString(far, "-WRONGPASS invalid username-password pair\r\n")
		}()
		v := &model.View{Nodes: []*model.NodeView{{}, member}}
		logins := nodelogin.New(nodelogin.Options{Config: cfg, ACL: users, View: func() *model.View { return v }})
		if _, err := logins.AsReplicationUser(t.Context(), near, id, nodelogin.Needed); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestDialerStopsUsingANodeThatItNoLongerTrusts(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret": "old"})
	cfg, v := config.New(), &model.View{Nodes: []*model.NodeView{{ID: l.from}, {ID: l.to, Login: model.LoginPresent}}}
	logins := nodelogin.New(nodelogin.Options{Config: cfg, ACL: acl.New(cfg), View: func() *model.View { return v }})
	cfg.Set([]string{"cluster-secret", "old"}, true)
	conn, err := logins.LogIn(t.Context(), l.dial(), l.to, nodelogin.Internal)
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(conn, "PING\r\n")
	v = &model.View{Nodes: v.Nodes[:1]}
	if _, err := io.WriteString(conn, "PING\r\n"); err != nodelogin.ErrEnded {
		t.Errorf("a write to a forgotten node: %v", err)
	}
	cfg.Set([]string{"cluster-secret", "new"}, true)
	if n, err := logins.UntilRotation(conn, conn, l.to, "old").Read(make([]byte, 1)); n > 0 || err != nodelogin.ErrEnded {
		t.Errorf("a read after the rotation: %d bytes, %v", n, err)
	}
}

func TestOlderNodeGetsMasterauthOnlyIfNeededOrProvedOnTheBus(t *testing.T) {
	v := &model.View{Nodes: []*model.NodeView{{}, {ID: model.NodeID{1}, Login: model.LoginAbsent, Answers: true}}}
	for _, tt := range []struct {
		settings string
		trust    nodelogin.Trust
		want     error
	}{
		{"requirepass p", nodelogin.Needed, nil},
		{"requirepass p", nodelogin.Optional, nodelogin.ErrOpenBus},
		{"", nodelogin.Optional, nodelogin.ErrOpenBus},
		{"cluster-secret s", nodelogin.Optional, nil},
		{"cluster-secret s cluster-secret-also none", nodelogin.Optional, nodelogin.ErrOpenBus},
	} {
		cfg := config.New()
		logins := nodelogin.New(nodelogin.Options{Config: cfg, ACL: acl.New(cfg), View: func() *model.View { return v }})
		if err := cfg.Set(strings.Fields("masterauth p "+tt.settings), true); err != nil {
			t.Fatal(err)
		}
		if _, err := logins.AsReplicationUser(t.Context(), nil, v.Nodes[1].ID, tt.trust); err != tt.want {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

// The default user has its password from an ACL rule, and the node has neither requirepass nor masterauth.
func TestQuestionUsesTheSecretIfTheDefaultUserHasAPassword(t *testing.T) {
	l, cfg := newLab(t, skeintest.Settings{"cluster-secret-also": "secret"}), config.New()
	users := acl.New(cfg)
	if err := cfg.Set([]string{"cluster-secret", "secret"}, true); err != nil {
		t.Fatal(err)
	}
	cfg.Users = [][]string{strings.Fields("default on >password ~* &* +@all")}
	if err := users.Load(command.NewTable()); err != nil {
		t.Fatal(err)
	}
	v := &model.View{Nodes: []*model.NodeView{{ID: l.from}, {ID: l.to, Login: model.LoginPresent}}}
	logins := nodelogin.New(nodelogin.Options{Config: cfg, ACL: users, View: func() *model.View { return v }})

	conn := l.dial()
	_, err := logins.AsReplicationUser(t.Context(), conn, l.to, nodelogin.Optional)
	if got := talk(conn)("ACL", "WHOAMI"); err != nil || got != "default" {
		t.Errorf("the login returns %v, and ACL WHOAMI %q", err, got)
	}
}
