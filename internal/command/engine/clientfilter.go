package engine

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/command"
)

// clientFilter holds the tests by which CLIENT LIST and CLIENT KILL choose connections. All
// must pass.
type clientFilter struct {
	tests  map[string]func(*Session) bool // by option; if repeated, the last one counts
	ids    []int64                        // if hasIDs, only these
	hasIDs bool
	skipMe bool
}

// candidates returns the sessions that pass the filter. Killed sessions count as gone.
func (f *clientFilter) candidates(me *Session) (fit []*Session) {
	var from []*Session
	if f.hasIDs {
		for _, id := range f.ids {
			if s := me.e.Client(id); s != nil {
				from = append(from, s)
			}
		}
	} else {
		from = me.e.Clients()
	}
	for _, s := range from {
		fits := !s.kill.Load() && !(f.skipMe && s == me)
		for _, test := range f.tests {
			fits = fits && test(s)
		}
		if fits {
			fit = append(fit, s)
		}
	}
	return fit
}

// clientTests are the options that take one value; each also exists with "not-" in front.
// They return the test, or an error reply. Source: Valkey 9.1, CLIENT LIST.
var clientTests = map[string]func(e *Engine, option, v string) (test func(*Session) bool, errText string){
	"type": func(_ *Engine, _, v string) (func(*Session) bool, string) {
		t, ok := clientType(v)
		if !ok {
			return nil, "ERR Unknown client type '" + clean([]byte(v), 128) + "'"
		}
		return func(s *Session) bool { return s.typeName() == t }, ""
	},
	"addr": func(_ *Engine, _, v string) (func(*Session) bool, string) {
		return func(s *Session) bool { return s.conn.RemoteAddr() == v }, ""
	},
	"laddr": func(_ *Engine, _, v string) (func(*Session) bool, string) {
		return func(s *Session) bool { return s.conn.LocalAddr() == v }, ""
	},
	"ip": func(_ *Engine, _, v string) (func(*Session) bool, string) {
		return func(s *Session) bool {
			host, _, err := net.SplitHostPort(s.conn.RemoteAddr())
			return err == nil && host == v && !s.conn.Unix()
		}, ""
	},
	"user": func(e *Engine, _, v string) (func(*Session) bool, string) {
		if !e.hasUser(v) {
			return nil, "ERR No such user '" + clean([]byte(v), 128) + "'"
		}
		return func(s *Session) bool { return s.userName() == v && !s.IsPrimary() && !s.isExport() }, ""
	},
	"name":     textTest(func(s *Session) string { return s.name }),
	"lib-name": textTest(func(s *Session) string { return s.libName }),
	"lib-ver":  textTest(func(s *Session) string { return s.libVer }),
	"db": func(e *Engine, option, v string) (func(*Session) bool, string) {
		n, ok := command.ParseInt([]byte(v))
		switch option = strings.ToUpper(option); {
		case !ok || n != int64(int32(n)):
			return nil, "ERR " + option + " is not an integer or out of range"
		case n < 0 || n >= int64(e.Store.DBs()):
			return nil, fmt.Sprintf("ERR %s number should be between 0 and %d", option, e.Store.DBs()-1)
		}
		return func(s *Session) bool { return int64(s.sdb.Load()) == n }, ""
	},
	"flags": lettersTest("flags", "OSMPxbtRBdcuAUreTIiEN", (*Session).appendFlags),
	"capa":  lettersTest("capa", "r", (*Session).appendCapabilities),
}

// textTest compares a text that the client gave about itself. A client that gave none never
// matches.
func textTest(of func(*Session) string) func(*Engine, string, string) (func(*Session) bool, string) {
	return func(_ *Engine, _, v string) (func(*Session) bool, string) {
		return func(s *Session) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return v != "" && of(s) == v
		}, ""
	}
}

// lettersTest checks that a field of CLIENT LIST has all the given letters.
func lettersTest(what, known string, of func(*Session, []byte) []byte) func(*Engine, string, string) (func(*Session) bool, string) {
	return func(_ *Engine, option, v string) (func(*Session) bool, string) {
		if strings.Trim(v, known) != "" {
			where := "the provided filter"
			if strings.HasPrefix(option, "not-") {
				where = "the " + strings.ToUpper(option) + " filter"
			}
			return nil, "ERR Unknown " + what + " found in " + where + ": " + clean([]byte(v), 128)
		}
		return func(s *Session) bool {
			has := of(s, nil)
			return !strings.ContainsFunc(v, func(r rune) bool { return bytes.IndexByte(has, byte(r)) < 0 })
		}, ""
	}
}

// parse reads the options. If it returns false, it has replied with an error.
func (f *clientFilter) parse(c *command.Ctx, e *Engine) bool {
	refuse := func(text string) bool {
		c.Error(text)
		return false
	}
	list := c.Spec.Name == "list"
	f.tests = make(map[string]func(*Session) bool)
	for i := 2; i < len(c.Argv); {
		if i+1 == len(c.Argv) {
			return refuse(command.ErrSyntax)
		}
		option, v := strings.ToLower(string(c.Arg(i))), c.Arg(i+1)
		i += 2
		positive, not := strings.CutPrefix(option, "not-")
		switch {
		case positive == "id":
			ids := []int64{}
			for i--; i < len(c.Argv); i++ {
				n, ok := command.ParseInt(c.Arg(i))
				switch {
				case c.Env.Valkey && !ok && (len(ids) == 0 || !f.option(c.Arg(i))):
					return refuse(command.ErrSyntax)
				case !ok && list && (len(ids) == 0 || !f.option(c.Arg(i))):
					return refuse("ERR Invalid client ID")
				case (!list || c.Env.Valkey) && (!ok && len(ids) == 0 || ok && n < 1):
					return refuse("ERR client-id should be greater than 0")
				}
				if !ok {
					break // the next option
				}
				ids = append(ids, n)
			}
			if not {
				also := f.tests[option]
				f.tests[option] = func(s *Session) bool { return !slices.Contains(ids, s.ID) && (also == nil || also(s)) }
			} else {
				f.ids, f.hasIDs = append(f.ids, ids...), true
			}
		case option == "maxage", option == "idle":
			n, ok := command.ParseInt(v)
			if !ok {
				return refuse("ERR " + option + " is not an integer or out of range")
			}
			if n <= 0 {
				return refuse("ERR " + option + " should be greater than 0")
			}
			least := time.Duration(min(n, 1e9)) * time.Second
			f.tests[option] = func(s *Session) bool {
				if option == "idle" {
					return s.e.nanos()-s.active.Load() >= int64(least)
				}
				return s.e.Clock.Since(s.conn.Created()) >= least
			}
		case option == "skipme" && command.Word(v, "yes"):
			f.skipMe = true
		case option == "skipme" && command.Word(v, "no"):
			f.skipMe = false
		case clientTests[positive] != nil:
			test, errText := clientTests[positive](e, option, string(v))
			if errText != "" {
				return refuse(errText)
			}
			f.tests[option] = func(s *Session) bool { return test(s) != not }
		default:
			return refuse(command.ErrSyntax)
		}
	}
	return true
}

// option reports whether a word is one of the filter's options.
func (f *clientFilter) option(word []byte) bool {
	name := strings.ToLower(string(word))
	positive := strings.TrimPrefix(name, "not-")
	return clientTests[positive] != nil || positive == "id" || name == "maxage" || name == "idle" || name == "skipme"
}

// clientType reads the name of a type of clients.
func clientType(arg string) (t string, ok bool) {
	switch t = strings.ToLower(arg); t {
	case "normal", "master", "replica", "pubsub":
		return t, true
	case "slave":
		return "replica", true
	case "primary":
		return "master", true
	}
	return "", false
}
