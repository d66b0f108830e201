package importer

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

func open(t *testing.T, addr string, db int) *client.Conn {
	t.Helper()
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), addr)
	if err == nil {
		_, err = c.Ask(2*time.Minute, "SELECT", strconv.Itoa(db))
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAllConflictsAreShownBeforeTheFirstWrite(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SETRANGE a 9000000 x; FT.CREATE i SCHEMA a TAG; FT.CREATE j SCHEMA a TAG; FT.ALIASADD live j")
	do(t, target, "SELECT 1; FT.CREATE i SCHEMA b TAG; FT.ALIASADD live i; CONFIG SET maxmemory 5mb")
	for i, n := range []*skeintest.Node{origin, target} {
		const library = "#!lua name=%s\nredis.register_function('%s', function() end)"
		c := open(t, n.Addr(), 0)
		c.Call("FUNCTION", "LOAD", fmt.Sprintf(library, "mylib", fmt.Sprint("f", i)))
		c.Call("FUNCTION", "LOAD", fmt.Sprintf(library, fmt.Sprint("lib", i), "twice"))
	}
	_, err := importWith(nil, origin.Addr(), "redis://"+target.Addr()+"/1")
	for _, want := range []string{`"i"`, `"live"`, `"mylib"`, `"twice"`, "raise its maxmemory"} {
		wantText(t, err, want)
	}
	wantText(t, do(t, target, "FCALL f1 0; SELECT 1; DBSIZE"), "0")
}

func TestImportStartsOverIfASlotMovesWhileItPlans(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET a 1")
	do(t, target, "CONFIG SET maxmemory 100mb") // so that the plan measures keys
	origin.Fail("dump", "MOVED 15495 "+origin.Addr(), 1)
	if out, err := importWith(nil, origin.Addr(), target.Addr()); err != nil {
		t.Fatal(out, err)
	}
	wantText(t, do(t, target, "GET a"), "1")
}

func TestImportBetweenProxyPortsKeepsRulesAndPauses(t *testing.T) {
	t.Parallel()
	origin, target := skeintest.Cluster(t, 1, 1), skeintest.Cluster(t, 2, 0).Nodes()[0]
	origin.Unshard(3)
	primary := origin.Owner("a")
	open(t, primary.ProxyAddr(), 0).Call("ACL", "SETUSER", "app", "on", "nopass")
	do(t, primary, "SELECT 3; MSET a 1 b 2; CLIENT PAUSE 600000 WRITE")
	if out, err := importWith(nil, "--users", primary.Replicas()[0].ProxyAddr(), target.ProxyAddr()); err != nil {
		t.Fatal(out, err)
	}
	if _, err := open(t, target.ProxyAddr(), 3).Call("RENAME", "a", "b"); err != nil {
		t.Error(err)
	}
	do(t, target, "AUTH app any")
	wantText(t, do(t, primary, "INFO clients"), "paused_actions:write")
}

// A client counts in database 0 until the hand-over stops it. Database 1 then has its last value, and takes writes.
func TestCopyWithinOneCluster(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 0)
	c.Unshard(1)
	addr := c.Nodes()[0].ProxyAddr()
	writer := open(t, addr, 0)
	writer.Call("MSET", "a", "0", "b", "0")
	writer.Call("FT.CREATE", "i", "SCHEMA", "f", "TAG")
	var writing sync.WaitGroup
	defer writing.Wait()
	defer writer.Close()
	writing.Go(func() {
		for i, err := 0, error(nil); err == nil; i++ {
			_, err = writer.Call("INCR", string("ab"[i%2]))
			time.Sleep(time.Millisecond)
		}
	})
	if out, err := importWith(nil, "--hold=10m", "redis://"+addr+"/0", "redis://"+addr+"/1"); err != nil {
		t.Fatal(out, err)
	}
	to := open(t, addr, 1)
	for _, command := range []string{"FT.INFO i", "SET new 1"} {
		if _, err := to.Call(strings.Fields(command)...); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a", "b"} {
		got, _ := to.Call("GET", name)
		if want := do(t, c.Owner(name), "GET "+name); got.Text() != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	for _, name := range []string{"a", "b"} {
		do(t, c.Owner(name), "CLIENT UNPAUSE; DEL "+name)
	}
}

func TestLapsedPauseIsNoticed(t *testing.T) {
	t.Parallel()
	origin := skeintest.Server(t)
	from, err := find(t.Context(), place{addr: origin.Addr(), dial: client.Dial}, "")
	if err == nil {
		err = (&round{t: &tool{}, from: from, ctx: t.Context()}).whilePaused(time.Nanosecond, func() error { return nil })
	}
	wantText(t, err, errLapsed.Error())
}

func TestImportWithTheRightsThatEarlierReleasesNeeded(t *testing.T) {
	t.Parallel()
	c, target := skeintest.Cluster(t, 1, 0), skeintest.Cluster(t, 1, 0, skeintest.Settings{"cluster-databases": "2"}).Nodes()[0]
	c.Unshard(1)
	origin := open(t, c.Nodes()[0].ProxyAddr(), 1)
	origin.Call("SET", "a", "copied")
	origin.Call("ACL", "SETUSER", "app", "on")
	origin.Call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)")
	do(t, target, "ACL SETUSER importer on >p ~* +@all -config -function +function|restore -cluster +cluster|slots")
	out, err := importWith(nil, "--user=importer", "--pass=p", c.Addrs()[0], target.Addr())
	if err != nil {
		t.Fatal(out, err)
	}
	wantText(t, out, "will be sharded")
	wantText(t, out, "--users would copy it")
	wantText(t, do(t, target, "FCALL f 0; SELECT 1; GET a"), "copied")
}

func TestIndexThatTheTargetHadIsKept(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "FT.CREATE had SCHEMA a TAG; FT.CREATE new SCHEMA a TAG")
	do(t, target, "FT.CREATE had SCHEMA a TAG")
	cmd, o := Command(), &operator{after: `Created the search index "new"`, act: func() { do(t, origin, "FT.DROPINDEX had; FT.DROPINDEX new") }}
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(o)
	cmd.SetArgs([]string{"--now", "--hold=0s", origin.Addr(), target.Addr()})
	if err := cmd.Execute(); err != nil || strings.Contains(o.output, `"had"`) {
		t.Error(o.output, err)
	}
	if v, _ := open(t, target.Addr(), 0).Call("FT._LIST"); len(v.Elems) != 1 || v.Elems[0].Text() != "had" {
		t.Errorf("the target has the indexes %v", v)
	}
}

// The target has the indexes from an interrupted import.
func TestIndexThatTheTargetHadFollowsTheOrigin(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	const had = "FT.CREATE grows SCHEMA a TAG; FT.CREATE v1 SCHEMA a TAG; FT.ALIASADD live v1"
	do(t, origin, had+"; FT.CREATE v2 SCHEMA b TAG")
	do(t, target, had+"; FT.ALIASADD own grows")
	cmd, o := Command(), &operator{after: `Created the search index "v2"`, act: func() {
		do(t, origin, "FT.ALTER grows SCHEMA ADD b TAG; FT.ALIASUPDATE live v2; FT.DROPINDEX v1")
	}}
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(o)
	cmd.SetArgs([]string{"--now", "--hold=0s", origin.Addr(), target.Addr()})
	if err := cmd.Execute(); err != nil {
		t.Fatal(o.output, err)
	}
	do(t, target, "FT.TAGVALS grows b; FT.TAGVALS live b")
	if !strings.Contains(o.output, "FT.CREATE grows") || !strings.Contains(o.output, " own grows") {
		t.Errorf("the output does not say how to restore the index:\n%s", o.output)
	}
}
