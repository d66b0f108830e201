package acl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/engine"
)

// FuzzUserIsKept: a user that ACL SETUSER takes is the same one after ACL SAVE and a start,
// after CONFIG REWRITE and a start, and at a node that it is told to. Rules are separated
// by commas.
func FuzzUserIsKept(f *testing.F) {
	commands := table(New(config.New()))
	parse := func(name, rules string) (*User, error) {
		return parseUser(commands, append([]string{name}, strings.Split(rules, ",")...), false)
	}
	for _, seed := range [][2]string{
		{"bob", `on,>pw,~"a",%R~b',&\x41,+get,+select|1,db=3,(~c"d +get)`},
		{"bob", "~a\u00a0+@all"},
		{"b\u00a0b", "~東京\u30001,&a\u0085b,(~a\u2003b +get),+select|1\u00a0"},
		{"", "on,nopass,+get"},
		{"bob", "(~f(x) +get),(&a) +select|1)),(~b +set),~c)"},
	} {
		if _, err := parse(seed[0], seed[1]); err != nil {
			f.Fatalf("%q: %v", seed, err)
		}
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, name, rules string) {
		u, err := parse(name, rules)
		if err != nil || name == defaultUser {
			return
		}
		same := func(where string, a *ACL) {
			t.Helper()
			if users := a.users(); len(users) != 2 || users[name] == nil || users[name].String() != u.String() {
				t.Errorf("%s: %q, want %q", where, a.sorted(), u)
			}
		}
		conf, file := filepath.Join(t.TempDir(), "redis.conf"), filepath.Join(t.TempDir(), "users.acl")
		start := func(cl config.CommandLine) *ACL {
			t.Helper()
			cfg := config.New()
			if err := (config.Loader{}).Load(cfg, cl, nil); err != nil {
				t.Fatal(err)
			}
			a := New(cfg)
			if err := a.Load(commands); err != nil {
				t.Fatal(err)
			}
			return a
		}
		for _, way := range []struct {
			path  string
			start config.CommandLine
			write func(*ACL) error
		}{
			{conf, config.CommandLine{File: conf}, func(a *ACL) error { return a.cfg.Rewrite() }},
			{file, config.CommandLine{Options: config.JoinArgs("aclfile", file)}, (*ACL).save},
		} {
			if err := os.WriteFile(way.path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			a := start(way.start)
			a.put(u)
			if err := way.write(a); err != nil {
				t.Fatal(err)
			}
			same(filepath.Base(way.path), start(way.start))
		}
		other := start(config.CommandLine{})
		if _, err := other.SetLine(new(engine.Engine), name, u.rules(), false, func() bool { return false }); err != nil {
			t.Fatal(err)
		}
		same("at another node", other)
	})
}
