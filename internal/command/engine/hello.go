package engine

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientinfo"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/rights"
)

const (
	errWrongPass   = "WRONGPASS invalid username-password pair or user is disabled."
	errNoPassword  = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	errNoProto     = "NOPROTO unsupported protocol version"
	errProtoNumber = "ERR Protocol version is not an integer or out of range"
	errHelloAuth   = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"

	// ErrClientName is the reply to a name that ValidName refuses.
	ErrClientName = "ERR Client names cannot contain spaces, newlines or special characters."
)

func helloSpecs() []*command.Spec {
	const f = command.Session | command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy
	return []*command.Spec{
		{Name: "hello", Group: command.Connection, Since: "6.0.0", Arity: -1, Proxy: command.LogsIn, Complexity: "O(1)", Summary: "Selects the protocol version, optionally logs in, and describes the server.",
			Syntax: "[arguments: protover [AUTH {auth: username password}] [SETNAME clientname]]", Flags: f, Secrets: helloSecrets, Run: helloRun},
		{Name: "auth", Group: command.Connection, Since: "1.0.0", Arity: -2, Proxy: command.LogsIn, Complexity: "O(N) with the passwords of the user", Summary: "Logs in.",
			Syntax: "[username@6.0.0] password", Flags: f, Secrets: command.SecretFrom(1), Run: authRun},
		{Name: "reset", Group: command.Connection, Since: "6.2.0", Arity: 1, Proxy: command.LogsIn, Complexity: "O(1)", Summary: "Resets the connection to its initial state.",
			Flags: f | command.AllowSubscribed | command.NotQueued, Run: resetRun},
	}
}

// authenticate checks a name and password and, if they are right, logs the session in.
func (s *Session) authenticate(user string, pass []byte) bool {
	var acc rights.Account
	if s.e.Auth != nil {
		s.ReadUsers(func() { acc = s.e.Auth.Authenticate(user, pass) })
	}
	if acc == nil {
		s.e.Stats.DeniedAuth.Add(1)
		s.denied("auth", command.Clean(s.ctx.Argv[0], 128), user)
		return false
	}
	s.LogIn(acc)
	s.Client.Login.Proved = s.e.Auth.Proves(user, pass)
	return true
}

// LogIn logs the session in as a user who needs no password or has given it.
func (s *Session) LogIn(acc rights.Account) { s.setLogin(acc.Name(), acc, nil) }

// setLogin is Client.LoggedIn, after the end of the old login.
func (s *Session) setLogin(user string, acc rights.Account, internal func(*command.Spec) bool) {
	s.logOutPeer()
	s.e.clients.rebook(s, func() { s.Client.LoggedIn(user, acc, internal) })
}

// RefuseCertificate records that the client of a new session has shown a certificate that
// names no user who may log in. The session's user does not change.
func (s *Session) RefuseCertificate(name string) {
	s.e.Stats.DeniedCertificate.Add(1)
	s.denied("tls-cert", "", name)
}

// denied reports a refusal to the Authenticator, which keeps the list.
func (s *Session) denied(reason, object, user string) {
	if s.e.Auth != nil {
		var info clientinfo.Info
		if s.ctx.Spec == nil { // the client has not sent a command yet
			info = s.Client.Describe(nil, false)
		} else {
			info = s.describeSelf()
		}
		info.Addr, info.Name = s.Origin()
		s.e.Auth.Denied(rights.Denial{Reason: reason, Object: object, User: command.Clean([]byte(user), 128),
			InMulti: s.Client.Special&clients.SpecialMulti != 0 || s.effects.InUnit(), Client: string(info.Append(nil)), InScript: s.ctx.Scripted})
	}
}

func authRun(c *command.Ctx) {
	s := SessionOf(c)
	user, pass := "default", c.Arg(1)
	switch {
	case len(c.Argv) > 3:
		c.Error(command.ErrSyntax)
		return
	case len(c.Argv) == 3 && (string(c.Arg(1)) == clients.InternalUser || string(c.Arg(1)) == clients.NodeUser):
		s.logInPeer(c)
		return
	case len(c.Argv) == 3:
		user, pass = string(c.Arg(1)), c.Arg(2)
	case !s.loginRequired():
		c.Error(errNoPassword)
		return
	}
	if s.authenticate(user, pass) {
		c.OK()
	} else {
		c.Error(errWrongPass)
	}
}

func helloRun(c *command.Ctx) {
	s := SessionOf(c)
	proto := s.replies.Proto
	a := c.ArgsFrom(1)
	if a.More() {
		n := a.IntOr(errProtoNumber)
		if !a.Done() {
			return
		}
		if n != 2 && n != 3 {
			c.Error(errNoProto)
			return
		}
		proto = int(n)
	}
	var name []byte
	var user, pass []byte
	for a.More() {
		switch {
		case a.Left() >= 3 && a.Is("auth"):
			user, pass = a.Next(), a.Next()
		case a.Left() >= 2 && a.Is("setname"):
			name = a.Next()
			if !ValidName(name) {
				c.Error(ErrClientName)
				return
			}
		default:
			c.Error("ERR Syntax error in HELLO option '" + command.Clean(a.Next(), 128) + "'")
			return
		}
	}
	if pass != nil && !s.authenticate(string(user), pass) {
		c.Error(errWrongPass)
		return
	}
	if s.Client.Special&clients.SpecialAuth != 0 {
		c.Error(errHelloAuth)
		return
	}
	if name != nil {
		if dashboard := string(name) == resp.DashboardName; dashboard || s.Client.Name() == resp.DashboardName {
			c.NoTouch = dashboard
		}
		s.Client.SetName(name)
	}
	s.setProtocol(proto)
	s.Client.PublishState()
	v := s.View()
	zone, fields := c.Limits().Zone, 7
	if zone != "" {
		fields++
	}
	c.Map(fields)
	c.BulkString("server")
	c.BulkString("redis")
	c.BulkString("version")
	c.BulkString(c.Env.RedisVersion())
	c.BulkString("proto")
	c.Int(int64(proto))
	c.BulkString("id")
	c.Int(s.Client.ClientID())
	c.BulkString("mode")
	proxied := s.Dispatcher() != nil
	if !proxied {
		c.BulkString(v.Mode())
	} else {
		c.BulkString("standalone")
	}
	c.BulkString("role")
	if v.Replica && !proxied {
		c.BulkString("replica")
	} else {
		c.BulkString("master")
	}
	c.BulkString("modules")
	command.ListModules(c)
	if zone != "" {
		c.BulkString("availability_zone")
		c.BulkString(zone)
	}
}

func resetRun(c *command.Ctx) {
	s := SessionOf(c)
	s.logOutPeer()
	s.discardMulti()
	s.SetDebugger(nil)
	s.stopListening()
	s.pushesFirst()
	s.Client.Flags, s.Client.Login.Proved = 0, false
	s.Client.Special &= clients.SpecialWatched | clients.SpecialNode | clients.SpecialOverLimit
	s.ctx.NoTouch, s.ctx.Fieldsets = false, nil
	s.Client.DB = 0
	s.setProtocol(2)
	account := s.Client.Account()
	if s.e.Auth != nil {
		account = s.e.Auth.First()
	}
	s.e.clients.rebook(s, func() {
		s.Client.SetUser("default", account)
		s.Client.PublishState()
	})
	s.Client.SetName(nil)
	s.Client.Conn().SetClass(clients.ClassNormal)
	s.ctx.Subscriber = false
	s.Client.FixRights()
	if s.loginRequired() {
		s.Client.Special |= clients.SpecialAuth
	}
	s.Client.PublishState()
	c.Simple("RESET")
}

// setProtocol chooses RESP2 or RESP3.
func (s *Session) setProtocol(version int) {
	s.replies.setProtocol(version)
	s.Client.SetRESP3(version == 3)
}

// ValidName reports whether a client name has only printable characters other
// than the space.
func ValidName(name []byte) bool {
	for _, b := range name {
		if b < '!' || b > '~' {
			return false
		}
	}
	return true
}

// helloSecrets implements command.Spec.Secrets.
func helloSecrets(argv [][]byte) (from, to int) {
	for i := 2; i < len(argv); i++ {
		switch {
		case command.Word(argv[i], "auth"):
			return i + 1, i + 3
		case command.Word(argv[i], "setname"):
			i++
		}
	}
	return 0, 0
}
