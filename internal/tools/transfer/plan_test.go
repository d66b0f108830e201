package transfer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/indexcopy"
	"github.com/skeindb/skein/skeintest"
)

func call(t *testing.T, to *Target, commands string) (reply string) {
	t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		v, err := to.askFirst(strings.Fields(command)...)
		if err != nil {
			t.Fatal(err)
		}
		reply = v.String()
	}
	return reply
}

func targetOf(t *testing.T, n *skeintest.Node, others ...client.Node) *Target {
	nodes := append(others, client.Node{Addr: n.Addr(), Slots: [][2]int{{0, hashslot.Count - 1}}})
	to, err := OpenTarget(t.Context(), client.Login{Dial: client.Dial}, n.Addr(), nodes)
	if err != nil {
		t.Fatal(err)
	}
	return to
}

func wantPlan(t *testing.T, to *Target, from Contents, o Options, want string) *Plan {
	t.Helper()
	p, err := to.Plan(from, o)
	if got := fmt.Sprintf("steps %v warnings %v conflicts %v error %v", p.Steps, p.Warnings, p.Conflicts, err); !strings.Contains(got, want) {
		t.Errorf("with %+v, want %q in:\n%s", o, want, got)
	}
	return p
}

func TestWhenADatabaseIsNotUnsharded(t *testing.T) {
	n := skeintest.Cluster(t, 1, 0).Owner("a")
	unsharded := func(db int) Contents { return Contents{Databases: map[int]*Database{db: {Unsharded: true}}} }
	for _, down := range []client.Node{{Addr: n.Addr(), Failed: true}, {}} {
		wantPlan(t, targetOf(t, n, down), unsharded(1), Options{}, "error database 1 is to be unsharded, which needs all nodes")
	}
	to := targetOf(t, n)
	wantPlan(t, to, unsharded(0), Options{}, "database 0 is always sharded")
	wantPlan(t, to, Contents{Cluster: true, Databases: map[int]*Database{addedDBs: {Unsharded: true, Keys: 1}}}, Options{}, "which the target lacks")
	to.Primaries[0].Info["db1"] = "keys=1"
	wantPlan(t, to, unsharded(1), Options{}, "the target has keys in it")
	wantPlan(t, to, unsharded(1), Options{Flush: true}, "becomes unsharded")
	to.Pins[1] = 7
	wantPlan(t, to, unsharded(1), Options{Flush: true}, "steps [] warnings []")
}

func TestIndexesThatCannotBeCreatedAreReported(t *testing.T) {
	n := skeintest.Server(t)
	to := targetOf(t, n)
	call(t, to, "FT.CREATE i SCHEMA saved TAG")
	indexes, err := indexcopy.Dump(to.askFirst)
	if err != nil {
		t.Fatal(err)
	}
	from := Contents{Indexes: indexes}
	call(t, to, "FT.DROPINDEX i; FT.CREATE i SCHEMA own TAG; ACL SETUSER default -ft._dump")
	wantPlan(t, to, from, Options{}, "conflicts [the target has its own search index")
	n.Fail("ft.info", "ERR no", 1)
	wantPlan(t, to, from, Options{}, "error cannot read the target's search indexes")
	n.Fail("ft._list", "ERR unknown command 'FT._LIST'", 1)
	wantPlan(t, to, from, Options{}, "the target has no search] error <nil>")
}

func TestLibraryThatCannotBeComparedIsNotReplaced(t *testing.T) {
	const library = "#!lua name=lib\nredis.register_function('f', function() return '%s' end)"
	to := targetOf(t, skeintest.Server(t))
	to.askFirst("FUNCTION", "LOAD", fmt.Sprintf(library, "own"))
	call(t, to, "ACL SETUSER default -function|list -function|dump")
	p := wantPlan(t, to, Contents{Functions: map[string]string{"lib": fmt.Sprintf(library, "saved")}}, Options{Replaces: func(string) bool { return false }}, "cannot be compared")
	if err := p.Define(); err == nil || !strings.Contains(call(t, to, "FCALL f 0"), "own") {
		t.Errorf("error %v, and the function returns %s", err, call(t, to, "FCALL f 0"))
	}
}

func TestWhichDefinitionsATargetGets(t *testing.T) {
	to := targetOf(t, skeintest.Cluster(t, 1, 0).Owner("a"))
	call(t, to, "ACL SETUSER own on; ACL SETUSER tool on >p +@all; CONFIG SET maxmemory-policy allkeys-lfu")
	to.Login.User, to.Login.Password = "tool", "p"
	from := Contents{Definitions: []Definition{{"setting", "timeout", "900", false}, {"setting", "maxmemory-policy", "allkeys-lru", false},
		{"user", "new", "off", true}, {"user", "own", "off", true}, {"user", "tool", "off", true}, {"unknown", "x", "", false}}}
	for want, o := range map[string]Options{
		"timeout":         {},
		"":                {InUse: true},
		"new":             {InUse: true, Users: AddUsers},
		"timeout new own": {Users: OverwriteUsers},
	} {
		var got []string
		for _, d := range wantPlan(t, to, from, o, `the unknown "x" is left out`).definitions {
			got = append(got, d.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", o, got, want)
		}
	}
}

// The target has a limit of 10 MB, and 6 MB in database 5, of which half has a TTL. The keys go to database 1.
func TestRoomBesideTheKeysOfTheTarget(t *testing.T) {
	const mb = 1_000_000
	n, all := skeintest.Server(t, skeintest.Settings{"maxmemory": "10000000"}), func(int) bool { return true }
	for _, command := range []string{"SET a " + strings.Repeat("x", 3*mb), "COPY a b", "EXPIRE b 9999"} {
		if _, err := targetOf(t, n).AskIn(5, n.Addr(), strings.Fields(command)...); err != nil {
			t.Fatal(err)
		}
	}
	targetOf(t, n).AskIn(1, n.Addr(), "SET", "small", "1")
	for _, tt := range []struct {
		policy        string // of database 5
		keys, indexes int64
		o             Options
		want          string
	}{
		{"noeviction", 1, 0, Options{}, "warnings [] conflicts [] error <nil>"},
		{"noeviction", 3, 0, Options{}, "may refuse the last keys"},
		{"noeviction", 3, 0, Options{LendRoom: true}, "is raised by"},
		{"noeviction", 5, 0, Options{}, "raise its maxmemory"},
		{"noeviction", 1, 8, Options{}, "raise its maxmemory"},
		{"noeviction", 5, 0, Options{Flush: true}, "raise its maxmemory"},
		{"noeviction", 5, 0, Options{Flush: true, FlushAll: true}, "error <nil>"},
		{"noeviction", 5, 0, Options{Overwrites: func(_ int, key []byte) bool { return key[0] == 'a' }}, "error <nil>"},
		{"allkeys-lru", 8, 0, Options{}, "may evict keys from database 5"},
		{"volatile-lru", 5, 0, Options{}, "may evict keys from database 5"},
		{"volatile-lru", 8, 0, Options{}, "raise its maxmemory"},
		{"allkeys-lru", 5, 0, Options{Keeps: all}, "would evict keys of database 5"},
	} {
		targetOf(t, n).askFirst("CONFIG", "SET", databasePolicies, "5 "+tt.policy)
		to := targetOf(t, n)
		to.Primaries[0].Info["used_memory"] = "6500000" // whatever its buffers take
		from := Contents{Databases: map[int]*Database{1: {Bytes: map[int]int64{0: tt.keys * mb}, IndexBytes: tt.indexes * mb}}}
		if wantPlan(t, to, from, tt.o, tt.want).MayLose(1) {
			t.Errorf("%+v: evictions would be excused", tt)
		}
	}
	call(t, targetOf(t, n), "ACL SETUSER default -memory")
	wantPlan(t, targetOf(t, n), Contents{Databases: map[int]*Database{1: {Bytes: map[int]int64{0: 5 * mb}}}}, Options{}, "only guessed")
}
