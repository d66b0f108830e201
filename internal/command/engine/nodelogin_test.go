package engine_test

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// The internal secret replaces a password, but gives no access to keys, and ends with the next login.
func TestInternalConnection(t *testing.T) {
	l := newLab(t, func(o *engine.Options) { o.Auth = password("secret") })
	c := l.dial()
	logIn := func(secret, want string) {
		t.Helper()
		c.conn.wake(func() {
			c.conn.in, c.conn.fresh = resp.AppendCommandStrings(c.conn.in, "AUTH", clients.InternalUser, secret), true
		})
		if got := strings.TrimSpace(c.reply()); got != strings.ReplaceAll(want, "^", " ") {
			t.Fatalf("AUTH with %s: got %q, want %q", secret, got, want)
		}
	}
	logIn("right", "-ERR^Cannot^authenticate^as^an^internal^connection^on^non-cluster^instances")
	l.Peers = fakePeers("right")
	logIn("secret", "-WRONGPASS^invalid^internal^password")
	c.is("PING", "-NOAUTH^Authentication^required.")
	logIn("right", "+OK")
	c.is("PING", "+PONG")
	if got := l.Clients()[0].Info(nil).User; got != "(superuser)" {
		t.Errorf("CLIENT LIST shows the user %q", got)
	}
	for _, command := range []string{"GET k", "MULTI", "FLUSHALL", "MONITOR"} {
		c.is(command, "-NOPERM^An^internal^connection^has^no^permissions^to^run^the^'"+strings.ToLower(strings.Fields(command)[0])+"'^command")
	}
	c.is("RESET", "+RESET")
	c.is("PING", "-NOAUTH^Authentication^required.")
	logIn("right", "+OK")
	c.is("AUTH secret", "+OK")
	c.is("GET k", "$-1")
}

// fakePeers is an engine.Peers that accepts one internal secret.
type fakePeers string

func (fakePeers) LogInNode(c *command.Ctx, _ []byte) { c.Error("ERR not supported") }
func (fakePeers) Granted(cl *clients.Client) bool    { return cl.IsInternal() }
func (fakePeers) LoggedOut(*clients.Client) bool     { return false }

func (p fakePeers) LogInInternal(c *command.Ctx, secret []byte) {
	if string(secret) != string(p) {
		c.Error("WRONGPASS invalid internal password")
		return
	}
	engine.SessionOf(c).LogInInternal(func(spec *command.Spec) bool { return spec.Flags&command.Peers != 0 })
	c.OK()
}
