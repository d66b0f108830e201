package nodelogin_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/skeintest"
)

// lab is a cluster of two nodes. The test logs in to the primary in the name of the replica.
type lab struct {
	t        *testing.T
	primary  *skeintest.Node
	from, to model.NodeID
	admin    talker
}

type talker func(words ...string) string

func talk(conn net.Conn) talker {
	replies := resp.NewReader(conn)
	var flat func(r resp.Reply) string
	flat = func(r resp.Reply) string {
		text := r.Text()
		for _, e := range r.Elems {
			text += " " + flat(e)
		}
		return text
	}
	return func(words ...string) string {
		reply, err := replies.Do(conn, words...)
		if err != nil {
			return "closed"
		}
		return flat(reply)
	}
}

func newLab(t *testing.T, settings skeintest.Settings) *lab {
	t.Parallel()
	c := skeintest.Cluster(t, 1, 1, skeintest.Settings{"requirepass": "password"}, settings)
	l := &lab{t: t, primary: c.Owner("key")}
	for id, n := range map[*model.NodeID]*skeintest.Node{&l.to: l.primary, &l.from: l.primary.Replicas()[0]} {
		do := talk(l.dialNode(n))
		do("AUTH", "password")
		*id, _ = model.ParseID(do("CLUSTER", "MYID"))
	}
	l.admin = talk(l.dial())
	l.must("AUTH password")
	return l
}

func (l *lab) must(line string) {
	l.t.Helper()
	if got := l.admin(strings.Fields(line)...); got != "OK" {
		l.t.Fatalf("%s: %s", line, got)
	}
}

func (l *lab) dial() net.Conn { return l.dialNode(l.primary) }

func (l *lab) dialNode(n *skeintest.Node) net.Conn {
	conn, err := n.Dial(l.t.Context(), "tcp", n.Addr())
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	return conn
}

// dialer returns the Logins of a node with these settings, which knows itself and one other node.
func (l *lab) dialer(from, to model.NodeID, settings string) (*nodelogin.Logins, *config.Config) {
	cfg := config.New()
	users := acl.New(cfg)
	if err := cfg.Set(strings.Fields(settings), true); err != nil {
		l.t.Fatal(err)
	}
	v := &model.View{Nodes: []*model.NodeView{{ID: from}, {ID: to, Login: model.LoginPresent}}}
	return nodelogin.New(nodelogin.Options{Config: cfg, ACL: users, View: func() *model.View { return v }}), cfg
}

func (l *lab) logIn(settings string, rights nodelogin.Rights) (talker, error) {
	logins, _ := l.dialer(l.from, l.to, settings)
	conn := l.dial()
	_, err := logins.LogIn(l.t.Context(), conn, l.to, rights)
	return talk(conn), err
}

func TestRightsOfALogin(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret-also": "secret"})
	l.must("ACL SETUSER shop on >shop-password ~shop:* +get +acl|whoami")
	l.must("ACL SETUSER repl on >repl-password +psync +acl|whoami")
	l.must("ACL SETUSER gone off >gone-password +@all")
	const shop, repl, internal = "masteruser shop masterauth shop-password", "masteruser repl masterauth repl-password", "An internal connection has no"
	for _, tt := range []struct {
		name, settings string
		rights         nodelogin.Rights
		want           string // in the error, or in the reply to ACL WHOAMI
	}{
		{"the secret gives an internal connection", "cluster-secret secret", nodelogin.Internal, internal},
		{"the secret gives any user", "cluster-secret secret", nodelogin.Of("shop"), "shop"},
		{"but no missing one", "cluster-secret secret", nodelogin.Of("nobody"), "is missing"},
		{"a wrong secret", "cluster-secret wrong masterauth password", nodelogin.Internal, "has not proved"},
		{"an unrestricted password gives any user", "masterauth password", nodelogin.Of("shop"), "shop"},
		{"requirepass serves without masterauth", "requirepass password", nodelogin.Internal, internal},
		{"a wrong password", "masterauth wrong", nodelogin.Internal, "has not proved"},
		{"no password", "port 1", nodelogin.Internal, "has not proved"},
		{"a disabled user's password", "masteruser gone masterauth gone-password", nodelogin.Internal, "has not proved"},
		{"a restricted password gives its user", repl, nodelogin.Of("repl"), "repl"},
		{"but no other", repl, nodelogin.Of("default"), "too few rights"},
		{"PSYNC is enough for an internal connection", repl, nodelogin.Internal, internal},
		{"an application's password is not", shop, nodelogin.Internal, "too few rights"},
	} {
		do, err := l.logIn(tt.settings, tt.rights)
		got := do("ACL", "WHOAMI")
		if err != nil && !strings.HasPrefix(got, "NOAUTH") {
			t.Errorf("%s: after %v, ACL WHOAMI gets %s", tt.name, err, got)
		} else if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
	if do, _ := l.logIn("cluster-secret secret", nodelogin.Of("shop")); !strings.HasPrefix(do("GET", "other"), "NOPERM") {
		t.Error("a login as shop reads other keys")
	}
	if log := l.admin("ACL", "LOG"); !strings.Contains(log, "reason auth context toplevel object AUTH username (node)") {
		t.Errorf("ACL LOG lacks the refusals: %s", log)
	}
}

func TestLoginIsBoundToBothNodes(t *testing.T) {
	l := newLab(t, nil)
	other, _ := model.ParseID(strings.Repeat("a", model.IDLen))
	for want, ends := range map[string][2]model.NodeID{"not a member": {other, l.to}, "Another node answers": {l.from, other}} {
		logins, _ := l.dialer(ends[0], ends[1], "masterauth password")
		if _, err := logins.LogIn(t.Context(), l.dial(), ends[1], nodelogin.Internal); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHashOfThePasswordIsNotEnough(t *testing.T) {
	l := newLab(t, nil)
	logins, _ := l.dialer(l.from, l.to, "port 1")
	if err := logins.LogInWithHash(l.dial(), l.to, "password"); !strings.Contains(fmt.Sprint(err), "is wrong") {
		t.Errorf("got %v", err)
	}
}

func TestPasswordIsNotEnoughBesideASecret(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret": "secret"})
	if _, err := l.logIn("masterauth password", nodelogin.Internal); !strings.Contains(fmt.Sprint(err), "only nodes that have its cluster-secret") {
		t.Errorf("got %v", err)
	}
}

// A node that needs no password proves nothing by accepting a login.
func TestOpenNodeIsNotTrustedOnAnOpenBus(t *testing.T) {
	l := newLab(t, nil)
	if got := l.admin("CONFIG", "SET", "requirepass", "", "masterauth", ""); got != "OK" {
		t.Fatal(got)
	}
	for settings, want := range map[string]error{"requirepass mine": nodelogin.ErrUnproved, "requirepass mine cluster-bus-trusted yes": nil, "port 1": nil} {
		if _, err := l.logIn(settings, nodelogin.Internal); err != want {
			t.Errorf("%s: got %v, want %v", settings, err, want)
		}
	}
}

func TestOpenConnectionsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		settings, harmless, change string
		atOnce                     bool // before the reply to the change
	}{
		"FORGET":       {"cluster-secret old", "CONFIG SET requirepass new", "CLUSTER FORGET", true},
		"new secret":   {"cluster-secret old", "CONFIG SET cluster-secret old cluster-secret-also new", "CONFIG SET cluster-secret new cluster-secret-also none", true},
		"first secret": {"masterauth password", "CONFIG SET cluster-secret new cluster-secret-also none", "CONFIG SET cluster-secret-also old", true},
		"new password": {"masterauth password", "ACL SETUSER default >new", "CONFIG SET requirepass new", false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, skeintest.Settings{"cluster-secret-also": "old"})
			if name == "FORGET" {
				tt.change += " " + l.from.String()
			}
			rights := nodelogin.Of("default")
			if name == "new password" { // see TestLoginOfThePasswordsUserOutlastsThePassword
				rights = nodelogin.Internal
			}
			do, err := l.logIn(tt.settings, rights)
			l.must(tt.harmless)
			if got := do("PING"); err != nil || got != "PONG" {
				t.Fatalf("before the change: %v, %s", err, got)
			}
			l.must(tt.change)
			for end := time.Now().Add(testlimit.Patience); do("PING") != "closed"; time.Sleep(10 * time.Millisecond) {
				if tt.atOnce || time.Now().After(end) {
					t.Fatal("the connection is still served")
				}
			}
			if _, err := l.logIn(tt.settings, nodelogin.Of("default")); err == nil {
				t.Error("a new login succeeds")
			}
		})
	}
}

func TestLoginOfThePasswordsUserOutlastsThePassword(t *testing.T) {
	l := newLab(t, nil)
	do, err := l.logIn("masterauth password", nodelogin.Of("default"))
	internal, _ := l.logIn("masterauth password", nodelogin.Internal)
	l.must("CONFIG SET requirepass new")
	for internal("PING") == "PONG" { // until the logins have been checked again, or the connection's deadline
		time.Sleep(10 * time.Millisecond)
	}
	if got := do("PING"); err != nil || got != "PONG" {
		t.Fatalf("after the change of the password: %v, %s", err, got)
	}
	if l.must("CLUSTER FORGET " + l.from.String()); do("PING") != "closed" {
		t.Error("a forgotten node is still served")
	}
}

func TestDialerGivesUpAConnectionWithItsSecret(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret": "old"})
	logins, cfg := l.dialer(l.from, l.to, "cluster-secret old")
	conn, err := logins.LogIn(t.Context(), l.dial(), l.to, nodelogin.Internal)
	if err != nil || talk(conn)("PING") != "PONG" {
		t.Fatalf("the login: %v", err)
	}
	if err := cfg.Set([]string{"cluster-secret", "new"}, true); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte("PING\r\n")); !errors.Is(err, nodelogin.ErrEnded) {
		t.Errorf("a write after the rotation: %v", err)
	}
}

// Two processes claim the same node ID. Only the one that proves the new secret keeps its connection.
func TestRenewalCoversOneProcess(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret": "old", "cluster-secret-also": "new"})
	impostor, _ := l.logIn("cluster-secret old", nodelogin.Of("default"))
	logins, cfg := l.dialer(l.from, l.to, "cluster-secret old")
	conn, err := logins.LogIn(t.Context(), l.dial(), l.to, nodelogin.Of("default"))
	if err := errors.Join(err, cfg.Set([]string{"cluster-secret", "new"}, true)); err != nil || len(logins.Unrenewed()) != 1 {
		t.Fatal(err, logins.Unrenewed())
	}
	if _, err := logins.LogIn(t.Context(), l.dial(), l.to, nodelogin.Internal); err != nil {
		t.Fatal(err)
	}
	l.must("CONFIG SET cluster-secret new")
	if renewed, other := talk(conn)("PING"), impostor("PING"); renewed != "PONG" || other != "closed" {
		t.Errorf("the renewed connection: %s; the other: %s", renewed, other)
	}
}

// A replica stops reading from a primary that has kept the old secret, unless the primary has proved the new one.
func TestStreamOutlastsItsSecretOnlyIfRenewed(t *testing.T) {
	l := newLab(t, skeintest.Settings{"cluster-secret": "old", "cluster-secret-also": "new"})
	for secret, want := range map[string]error{"new": nil, "unknown": nodelogin.ErrEnded} {
		logins, cfg := l.dialer(l.from, l.to, "cluster-secret old")
		conn := l.dial()
		_, err := logins.LogIn(t.Context(), conn, l.to, nodelogin.Internal)
		if err := errors.Join(err, cfg.Set([]string{"cluster-secret", secret}, true)); err != nil {
			t.Fatal(err)
		}
		_, renewal := logins.LogIn(t.Context(), l.dial(), l.to, nodelogin.Internal)
		stream := logins.UntilRotation(conn, conn, l.to, "old")
		fmt.Fprint(stream, "PING\r\n")
		if _, err := stream.Read(make([]byte, 1)); err != want {
			t.Errorf("secret %s: got %v, want %v; the renewal: %v", secret, err, want, renewal)
		}
	}
}
