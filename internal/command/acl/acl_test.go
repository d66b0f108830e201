package acl

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command/clientcmd"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/types"
)

func TestAuthenticate(t *testing.T) {
	for _, tt := range []struct {
		name, pass, user, given string
		required, ok            bool
	}{
		{"no password: nobody has to log in, any password does", "", "default", "x", false, true},
		{"no password: other users do not exist", "", "alice", "x", false, false},
		{"the password", "secret", "default", "secret", true, true},
		{"a wrong password", "secret", "default", "secre", true, false},
		{"no password given", "secret", "default", "", true, false},
		{"an unknown user with the password", "secret", "alice", "secret", true, false},
		{"names are case-sensitive", "secret", "Default", "secret", true, false},
	} {
		a := with(t, "requirepass", tt.pass)
		if got := a.Required(); got != tt.required {
			t.Errorf("%s: Required = %v", tt.name, got)
		}
		if got := a.Authenticate(tt.user, []byte(tt.given)) != nil; got != tt.ok {
			t.Errorf("%s: Authenticate = %v", tt.name, got)
		}
	}
}

// with makes an ACL of a configuration with one setting.
func with(t *testing.T, name, value string) *ACL {
	t.Helper()
	cfg := config.New()
	if err := cfg.Assign(name, value); err != nil {
		t.Fatal(err)
	}
	a := New(cfg)
	if err := a.Load(table(a)); err != nil {
		t.Fatal(err)
	}
	return a
}

// table has the commands that the rules in these tests name.
func table(a *ACL) *command.Table {
	return command.NewTable(a.Specs(), engine.Specs(), clientcmd.Specs(), types.Specs())
}

const (
	secret = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b" // SHA-256 of "secret"
	other  = "d9298a10d1b0735837dc4bd85dac641b0f3cef27a47e5d53a54f2f3f5b2fcffa"
)

// What rules come to, what they refuse, and that a user's own line gives the user back.
// Redis 8.0 and Valkey 9.1 give the same lines and errors.
func TestRules(t *testing.T) {
	a := with(t, "requirepass", "")
	for rules, want := range map[string]string{
		"on >secret ~* &* +@all":                                 "on #" + secret + " ~* &* +@all",
		"ON NOPASS allkeys allchannels allcommands":              "on nopass ~* &* +@all",
		"on nopass >secret ~* +@all":                             "on #" + secret + " ~* resetchannels +@all",
		"on >secret #" + other + " <secret allkeys +@all":        "on #" + other + " ~* resetchannels +@all",
		"on >secret #" + other + " !" + other + " allkeys +@all": "on #" + secret + " ~* resetchannels +@all",
		"on nopass resetpass allkeys +@all":                      "on ~* resetchannels +@all",
		"on":                                                     "on resetchannels -@all",
		"on skip-sanitize-payload ~* +@all":                      "on skip-sanitize-payload ~* resetchannels +@all",
		"on >secret ~* +@all reset off":                          "off resetchannels -@all",
		"~app:* &news* +get +publish":                            "off ~app:* resetchannels &news* -@all +get +publish",
		"~a ~b %R~c %W~d %RW~e %r~f %W~f":                        "off ~a ~b %R~c %W~d ~e ~f resetchannels -@all",
		"+@all -@dangerous +client|id -client|kill +select|0":    "off resetchannels +@all -@dangerous +client|id -client|kill +select|0",
		"+@read +@write -@read +get +client -client|kill":        "off resetchannels -@all +@write -@read +get +client -client|kill",
		"+client|id -client|kill +client":                        "off resetchannels -@all +client",
		"+@read -get +get":                                       "off resetchannels -@all +@read +get",
		"+eval -script|flush +function|list":                     "off resetchannels -@all +eval -script|flush +function|list",
		"+get (~x* %R~y +set) (+@write -del ~z)":                 "off resetchannels -@all +get (~x* %R~y resetchannels -@all +set) (~z resetchannels -@all +@write -del)",
		"(allkeys allcommands) clearselectors":                   "off resetchannels -@all",
		"~* +@all DB=2,0,2":                                      "off ~* resetchannels db=0,2 +@all",
		"~* +@all db=2 resetdbs (db=1)":                          "off ~* resetchannels resetdbs +@all (resetchannels db=1 -@all)",
		"db=1 alldbs":                                            "off resetchannels -@all",
		"db=-1":                                                  errDBs.Error(),
		"db=99999999999":                                         errDBs.Error(),
		"db=1,":                                                  errRule.Error(),
		"db=one":                                                 errRule.Error(),
		"nonsense":                                               errRule.Error(),
		"#123":                                                   errHash.Error(),
		"#" + strings.ToUpper(secret):                            errHash.Error(),
		"<secret":                                                errNoSuch.Error(),
		"~* ~a":                                                  errAllKeys.Error(),
		"&* &a":                                                  errAllChans.Error(),
		"+nosuch":                                                errCommand.Error(),
		"+@nosuch":                                               errCommand.Error(),
		"-client|nosuch":                                         errCommand.Error(),
		"-select|0":                                              errCommand.Error(),
		"+client|id|x":                                           errFirstArg.Error(),
		"-client|id|x":                                           errCommand.Error(),
		"+get|a|b":                                               errCommand.Error(),
		"+get|":                                                  errRule.Error(),
		"%X~a":                                                   errRule.Error(),
		"%~a":                                                    errRule.Error(),
		"%RR~a":                                                  errRule.Error(),
		"(on)":                                                   errRule.Error(),
		"~a b)":                                                  errRule.Error(),
		"(~a +get":                                               "Unmatched parenthesis in acl selector starting at '(~a'.",
	} {
		u, err := parseUser(a.table, append([]string{"bob"}, strings.Fields(rules)...), false)
		if err != nil {
			if !strings.HasSuffix(err.Error(), want) {
				t.Errorf("%s: %v, want %s", rules, err, want)
			}
			continue
		}
		if got := strings.Replace(u.String(), " sanitize-payload", "", 1); got != "user bob "+want {
			t.Errorf("%s: %s, want %s", rules, got, want)
			continue
		}
		again, err := parseUser(a.table, strings.Fields(u.String())[1:], true)
		if err != nil || again.String() != u.String() {
			t.Errorf("%s: the line of the user gives %v, %v", rules, again, err)
		}
	}
	for _, name := range []string{"a b", "a\nb", "a\tb", "a\x00"} {
		if _, err := parseUser(a.table, []string{name, "on"}, false); !errors.Is(err, errName) {
			t.Errorf("the name %q: %v", name, err)
		}
	}
	open, err := parseUser(a.table, strings.Fields("bob (+publish) (+publish resetchannels &x)"), true) // acl-pubsub-default allchannels
	if want := "user bob off sanitize-payload &* -@all (&* -@all +publish) (resetchannels &x -@all +publish)"; err != nil || open.String() != want {
		t.Errorf("where users begin with all channels: %v, %v, want %s", open, err, want)
	}
	if _, err := parseUser(a.table, []string{"bob", "~a\nuser eve on"}, false); !errors.Is(err, errRule) {
		t.Errorf("a pattern with a line end: %v", err)
	}
}

// What users with some rights may do; the answers are those of ACL DRYRUN, which Redis
// 8.0 gives too.
func TestRights(t *testing.T) {
	a := with(t, "requirepass", "")
	for _, tt := range []struct{ rules, call, want string }{
		{"~app:* +get", "GET app:1", "+OK"},
		{"~app:* +get", "GET other", "User u has no permissions to access the 'other' key"},
		{"~app:* +get", "SET app:1 v", "User u has no permissions to run the 'set' command"},
		{"~app:* +mget", "MGET app:1 other", "User u has no permissions to access the 'other' key"},
		{"%R~* %W~w +@all", "COPY a w", "+OK"},
		{"%R~* %W~w +@all", "COPY w a", "User u has no permissions to access the 'a' key"},
		{"%W~* +@all", "SET k v", "+OK"},
		{"%W~* +@all", "SET k v GET", "User u has no permissions to access the 'k' key"},
		{"%W~* +@all", "EXISTS k", "+OK"},
		{"~a +get (~b +set)", "SET b v", "+OK"},
		{"~a +get (~b +set)", "SET a v", "User u has no permissions to access the 'a' key"},
		{"~a +@all", "SORT a BY w_*", "+OK"}, // SORT itself refuses it
		{"~a +@all", "KEYS *", "+OK"},
		{"%W~* +@all", "SET k get", "+OK"},
		{"%R~* +@all", "BITFIELD k SET u8 0 1", "User u has no permissions to access the 'k' key"},
		{"~a +mget (~a ~b +mget)", "MGET b c", "User u has no permissions to access the 'c' key"},
		{"~app:\\** +@all", "GET app:*1", "+OK"},
		{"~app:\\** +@all", "GET app:1", "User u has no permissions to access the 'app:1' key"},
		{"~* +@all db=0", "GET k", "+OK"},
		{"~* +@all db=1,2", "GET k", "User u has no permissions to access database get"},
		{"~* +@all db=1 alldbs", "GET k", "+OK"},
		{"~* +@all resetdbs", "PING", "+OK"},
		{"~* +@all resetdbs", "KEYS *", "User u has no permissions to access database keys"},
		{"~* +@all resetdbs (db=0 ~* +get)", "GET k", "+OK"},
		{"~* +@all resetdbs", "COPY a b DB 0", "User u has no permissions to access database 0"},
		{"+@all -client +client|id", "CLIENT ID", "+OK"},
		{"+@all -client +client|id", "CLIENT LIST", "User u has no permissions to run the 'client|list' command"},
		{"-@all +select|0", "SELECT 0", "+OK"},
		{"-@all +select|0", "SELECT 1", "User u has no permissions to run the 'select' command"},
		{"-@all", "AUTH x", "+OK"},
		{"&news* +@all", "PUBLISH news1 m", "+OK"},
		{"&news* +@all", "PUBLISH other m", "User u has no permissions to access the 'other' channel"},
		{"&news* +@all", "PSUBSCRIBE news*", "+OK"},
		{"&news* +@all", "PSUBSCRIBE news1*", "User u has no permissions to access the 'news1*' channel"},
		{"&news* +@all", "UNSUBSCRIBE other", "+OK"},
	} {
		do(a, "ACL SETUSER u reset "+tt.rules)
		got := do(a, "ACL DRYRUN u "+tt.call)
		if got[0] == '$' {
			_, got, _ = strings.Cut(got, "\r\n")
		}
		if got = strings.TrimSuffix(got, "\r\n"); got != tt.want {
			t.Errorf("%s: %s: %q, want %q", tt.rules, tt.call, got, tt.want)
		}
	}
}

// The file counts as a whole or not at all, and what is saved can be loaded.
func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.acl")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := config.New()
	for name, value := range map[string]string{"aclfile": path, "requirepass": "general"} {
		if err := cfg.Assign(name, value); err != nil {
			t.Fatal(err)
		}
	}
	load := func() (*ACL, error) {
		a := New(cfg)
		return a, a.Load(table(a))
	}
	in := func(a *ACL, name, pass string) bool { return a.Authenticate(name, []byte(pass)) != nil }
	if _, err := load(); err == nil || err.Error() != "Error loading ACLs, opening file '"+path+"': No such file or directory" {
		t.Errorf("without the file: %v", err)
	}
	write("\n")
	a, err := load()
	if err != nil || !in(a, "default", "general") || in(a, "default", "x") {
		t.Fatalf("a file without the user default must leave it its requirepass: %v", err)
	}
	write("\ufeff# users\r\nuser default on >secret ~* +@all \r\n\t#user old on nopass\n\ufeffuser bob on >pw ~b +get\n")
	if _, err := a.load(nil); err != nil || a.HasUser("old") || !in(a, "default", "secret") || in(a, "default", "general") || !in(a, "bob", "pw") {
		t.Fatalf("after ACL LOAD the file's password counts: %v", err)
	}
	for text, want := range map[string]string{
		"user default on nonsense\n":                      path + ":1: Syntax error.",
		"\nuser default on ~* ~a\n":                       path + ":2: " + errAllKeys.Error() + ".",
		"role r +get\nuser bob role=other\n":              path + ": Error in user declaration 'bob': " + errNoRole.Error() + ".",
		"# a comment\nusers\n":                            path + ":2 " + errKeyword + ".",
		"user default off\nuser default on\n":             "WARNING: Duplicate user 'default' found on line 2 of " + path + ".",
		"user bob on +nosuch\nuser default on nonsense\n": path + ":1: Error in applying operation '+nosuch': " + errCommand.Error() + ". " + path + ":2: Syntax error.",
	} {
		write(text)
		if _, err := a.load(nil); err == nil || err.Error() != want+" "+unchanged {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
		if !in(a, "default", "secret") || !in(a, "bob", "pw") {
			t.Errorf("%q has changed the users", text)
		}
	}
	const tabbed = "user\teve\ton (~a\t+get)\t(~b\t+set) (+del)\t~f(x)\n"
	write(tabbed)
	want := "user eve on sanitize-payload ~f(x) resetchannels -@all (~a resetchannels -@all +get) (~b resetchannels -@all +set) (resetchannels -@all +del)"
	if b, err := load(); err != nil || b.users()["eve"].String() != want {
		t.Errorf("%q: %v, %v, want %s", tabbed, b.users()["eve"], err, want)
	}
	do(a, `ACL SETUSER bob ~"a" ~b'`)
	if err := a.save(); err != nil {
		t.Fatal(err)
	}
	if b, err := load(); err != nil || !in(b, "default", "secret") || !in(b, "bob", "pw") || b.users()["bob"].String() != a.users()["bob"].String() {
		t.Errorf("what was saved does not load: %v", err)
	}
}

// CONFIG REWRITE writes a user line when requirepass does not say all, and none when
// it does.
func TestRewrittenLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.conf")
	start := func() (*config.Config, *ACL) {
		t.Helper()
		cfg := config.New()
		if err := (config.Loader{}).Load(cfg, config.CommandLine{File: path}, nil); err != nil {
			t.Fatal(err)
		}
		a := New(cfg)
		if err := a.Load(table(a)); err != nil {
			t.Fatal(err)
		}
		return cfg, a
	}
	if err := os.WriteFile(path, []byte("user default on >old ~* +@all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, a := start()
	if err := a.change(nil, "default", nil, func(u *User) error { return u.apply(">secret", false) }); err != nil {
		t.Fatal(err)
	}
	do(a, `ACL SETUSER bob ~"a" ~b' ~\x41 (~c"d +get)`)
	bob := a.users()["bob"].String()
	if err := cfg.Rewrite(); err != nil {
		t.Fatal(err)
	}
	cfg, a = start()
	if got := a.users()["bob"]; got == nil || got.String() != bob {
		t.Errorf("after CONFIG REWRITE: %v, want %s", got, bob)
	}
	do(a, "ACL DELUSER bob")
	for pass, want := range map[string]bool{"old": true, "secret": true, "x": false} {
		if got := a.Authenticate("default", []byte(pass)) != nil; got != want {
			t.Errorf("after CONFIG REWRITE: %s", a.users()["default"])
		}
	}
	if err := cfg.Set([]string{"requirepass", "new"}, true); err != nil {
		t.Fatal(err)
	}
	a.change(nil, "default", nil, func(u *User) error { *u = *a.byRequirePass(); return nil })
	if cfg.Rewrite() != nil {
		t.Fatal("CONFIG REWRITE failed")
	}
	if text, err := os.ReadFile(path); err != nil || strings.Contains(string(text), "user ") || !strings.Contains(string(text), `requirepass "new"`) {
		t.Errorf("%q, %v: want requirepass alone", text, err)
	}
}

type user struct {
	command.Client
	name string
}

func (u user) User() string          { return u.name }
func (u user) ReadUsers(read func()) { read() }

// do runs an ACL command and returns the reply's bytes.
func do(a *ACL, line string) string {
	var argv [][]byte
	for _, w := range strings.Fields(line) {
		argv = append(argv, []byte(w))
	}
	spec := a.table.Lookup(argv)
	c := command.Ctx{Writer: new(resp.Writer), Env: &command.Env{Table: a.table}, Client: user{name: "default"}}
	c.Reset(spec, argv)
	spec.Run(&c)
	return string(c.Buf)
}

func TestCommands(t *testing.T) {
	a := with(t, "requirepass", "secret")
	for line, want := range map[string]string{
		"ACL WHOAMI":                "$7\r\ndefault\r\n",
		"ACL USERS":                 "*1\r\n$7\r\ndefault\r\n",
		"ACL LIST":                  "*1\r\n$93\r\nuser default on #" + secret + " ~* &* +@all\r\n",
		"ACL GETUSER alice":         "$-1\r\n",
		"ACL CAT nosuch":            "-ERR Unknown category 'nosuch'\r\n",
		"ACL CAT TRANSACTION":       "*5\r\n$7\r\ndiscard\r\n$4\r\nexec\r\n$5\r\nmulti\r\n$7\r\nunwatch\r\n$5\r\nwatch\r\n",
		"ACL GENPASS 4097":          "-" + errGenPass + "\r\n",
		"ACL DRYRUN alice acl help": "-ERR User 'alice' not found\r\n",
		"ACL DRYRUN default acl":    "-ERR wrong number of arguments for 'acl' command\r\n",
		"ACL LOG":                   "*0\r\n",
	} {
		if got := do(a, line); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	for bits, chars := range map[string]int{"": 64, "1": 1, "4": 1, "5": 2, "4096": 1024} {
		one, two := do(a, "ACL GENPASS "+bits), do(a, "ACL GENPASS "+bits)
		_, text, _ := strings.Cut(strings.TrimSuffix(one, "\r\n"), "\r\n")
		if len(text) != chars || chars > 8 && one == two {
			t.Errorf("ACL GENPASS %s: %q, want %d random digits", bits, one, chars)
		}
	}
}
