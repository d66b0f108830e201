package importer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

// do runs commands that are separated by semicolons on one connection, and returns the last reply.
func do(t *testing.T, n *skeintest.Node, commands string) (reply string) {
	t.Helper()
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for command := range strings.SplitSeq(commands, ";") {
		v, err := c.Ask(time.Minute, strings.Fields(command)...)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		reply = v.Text()
	}
	return reply
}

// operator reads the output of an import, and acts once, when a text appears.
type operator struct {
	output, after string
	act           func()
}

func (o *operator) Write(p []byte) (int, error) {
	if o.output += string(p); o.act != nil && strings.Contains(o.output, o.after) {
		o.act()
		o.act = nil
	}
	return len(p), nil
}

func importWith(act func(), args ...string) (output string, err error) {
	cmd, o := Command(), &operator{after: "In step", act: act}
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(o)
	cmd.SetArgs(append([]string{"--now", "--hold=0s"}, args...))
	err = cmd.Execute()
	return o.output, err
}

func servers(t *testing.T) (origin, target *skeintest.Node) {
	settings := skeintest.Settings{"repl-diskless-sync-delay": "0", "enable-debug-command": "yes"}
	return skeintest.Server(t, settings), skeintest.Server(t, settings)
}

func wantText(t *testing.T, got any, want string) {
	if t.Helper(); !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("want %q in:\n%v", want, got)
	}
}

func TestRefusedImportKeepsTheTarget(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ atOrigin, atTarget, args, want string }{
		{"PING", "SELECT 3; SET kept 1", "FROM TO", "1 key in database 3"},
		{"PING", "SET kept 1; CONFIG RESETSTAT", "--again FROM TO", "nothing was changed"},
		{"PING", "SET a newer", "--again FROM TO", "nothing was changed"},
		{"PING", "SET a newer; ACL SETUSER default -command", "--again FROM TO", "nothing was changed"},
		{"PING", "SET kept 1", "--again --yes TO TO", "the same server"},
		{"ACL SETUSER default -client|pause", "SET kept 1", "--again --yes FROM TO", "cannot pause writes"},
		{"ACL SETUSER default -dump", "SET kept 1", "--again --yes FROM TO", "DUMP: NOPERM"},
		{"PING", "SET kept 1; ACL SETUSER default -restore", "--again --yes FROM TO", "cannot take the key"},
		{"SELECT 2; SET b 1", "PING", "FROM redis://TO/1", "also has keys in database 2"},
	} {
		origin, target := servers(t)
		do(t, origin, "SET a 1;"+tt.atOrigin)
		before := do(t, target, tt.atTarget+"; DEBUG DIGEST")
		_, err := importWith(nil, strings.Fields(strings.NewReplacer("FROM", origin.Addr(), "TO", target.Addr()).Replace(tt.args))...)
		if wantText(t, err, tt.want); do(t, target, "DEBUG DIGEST") != before {
			t.Errorf("%+v: the target was changed", tt)
		}
	}
}

// Something goes wrong after the first copy. The import must repair it, or fail and let the origin's clients go on.
func TestTroubleBeforeTheHandOver(t *testing.T) {
	t.Parallel()
	type node = *skeintest.Node
	for name, tt := range map[string]struct {
		harm func(t *testing.T, origin, target node)
		want string // in the error; "": the import succeeds
	}{
		"the target loses a key": {func(t *testing.T, _, target node) { do(t, target, "DEL a") }, ""},
		"the target gains a key": {func(t *testing.T, _, target node) { do(t, target, "SET c 1") }, ""},
		"the origin is flushed":  {func(t *testing.T, origin, _ node) { do(t, origin, "FLUSHALL; SET c 1") }, ""},
		"databases are swapped":  {func(t *testing.T, origin, _ node) { do(t, origin, "SWAPDB 0 1") }, ""},
		"the target restarts with an old value": {func(t *testing.T, _, target node) {
			target.Kill()
			target.Restart()
			do(t, target, "SET a old")
		}, ""},
		"the origin restarts empty": {func(_ *testing.T, origin, _ node) { origin.Kill(); origin.Restart() }, "has restarted and may have lost data"},
		"the origin cannot pause":   {func(t *testing.T, origin, _ node) { do(t, origin, "ACL SETUSER default -client|pause") }, "cannot stop writes"},
		"the target refuses a key": {func(t *testing.T, origin, target node) {
			target.Fail("restore", "ERR no", -1)
			do(t, origin, "SET a 2")
		}, "cannot be copied"},
		"the origin refuses a key": {func(t *testing.T, origin, _ node) {
			origin.Fail("dump", "ERR no", -1)
			do(t, origin, "SET a 2")
		}, "ERR no"},
		"a value stays different": {func(t *testing.T, origin, target node) {
			target.Fail("getrange", "ERR no", -1)
			do(t, origin, "SET a 2")
		}, "differs from the origin in 1 key"},
	} {
		for _, feed := range []string{"--no-replication=false", "--no-replication"} {
			t.Run(name+feed, func(t *testing.T) {
				t.Parallel()
				origin, target := servers(t)
				do(t, origin, "SET a 1")
				out, err := importWith(func() { tt.harm(t, origin, target) }, feed, origin.Addr(), target.Addr())
				if t.Log(out); tt.want != "" {
					wantText(t, err, tt.want)
					wantText(t, target.Keys(), "[a]")
				} else if err != nil || do(t, origin, "DEBUG DIGEST") != do(t, target, "DEBUG DIGEST") {
					t.Errorf("error %v; the target has %q", err, target.Keys())
				}
				do(t, origin, "SET unpaused 1")
			})
		}
	}
}

// comparing returns a round between two servers, and a link to its origin.
func comparing(t *testing.T, origin, copied *skeintest.Node) (*round, *link) {
	r := &round{t: &tool{}, to: &target{place: place{addr: copied.Addr(), dial: client.Dial}}}
	var err error
	if r.from, err = find(t.Context(), place{addr: origin.Addr(), dial: client.Dial}, ""); err != nil {
		t.Fatal(err)
	}
	from, err := r.from.open(t.Context(), origin.Addr())
	if err != nil {
		t.Fatal(err)
	}
	return r, from
}

func TestComparisonFindsEveryKindOfDifference(t *testing.T) {
	t.Parallel()
	origin, copied := servers(t)
	r, from := comparing(t, origin, copied)
	to, long := r.to.writer(), strings.Repeat(" x", partSize+1)
	for _, tt := range []struct{ create, change string }{
		{"SET k a", "DEL k"},
		{"SET k a", "SET k b"},
		{"SET k a", "PEXPIREAT k 4000000000000"},
		{"SET k a PXAT 4000000000000", "PEXPIREAT k 4000000000001"},
		{"RPUSH k a", "DEL k; SADD k a"},
		{fmt.Sprint("SETRANGE k ", partBytes, " a"), fmt.Sprint("SETRANGE k ", partBytes, " b")},
		{"RPUSH k" + long, "LSET k -1 y"},
		{"RPUSH k" + long[2:], "RPUSH k x"},
		{"RPUSH k" + long, "LSET k 0 y"},
		{fmt.Sprintf("EVAL repeat(redis.call)('XADD','k','1-*','f','a')until(redis.call('XLEN','k')>%d) 0", partSize), fmt.Sprint("XADD k 2 f b; XDEL k 1-", partSize)},
		{"SADD k a b", "SREM k a; SADD k c"},
		{"HSET k a 1 b 2", "HSET k a 2 b 1"},
		{"ZADD k 1 a", "ZADD k 2 a"},
		{"XADD k 1 f a", "DEL k; XADD k 1 f b"},
		{"XADD k 1 f a; XGROUP CREATE k g 0", "XGROUP SETID k g 1"},
		{"XADD k 1 f a; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >", "XACK k g 1"},
		{"ARSET k 0" + long, fmt.Sprint("ARSET k ", partSize, " y")},
		{"JSON.SET k $ [1]", "JSON.SET k $ [2]"},
		{"BF.ADD k a", "BF.ADD k b"},
		{"TS.ADD k 1 1", "TS.ADD k 2 1"},
	} {
		do(t, origin, "DEL k;"+tt.create)
		for want, commands := range []string{"DEL k;" + tt.create, tt.change} {
			do(t, copied, commands)
			if differ, err := r.compare(t.Context(), from, to, []key{{name: "k"}}); err != nil || len(differ) != want {
				t.Errorf("after %.60s: %d keys differ, want %d; error %v", commands, len(differ), want, err)
			}
		}
	}
	for denied, create := range map[string]string{"type": "SET k a", "strlen": "SET k a", "hgetall": "HSET k f a", "xrange": "XADD k 1 f a"} {
		for _, n := range []*skeintest.Node{origin, copied} {
			do(t, n, "DEL k;"+create+"; ACL SETUSER default +@all -"+denied)
		}
		_, err := r.compare(t.Context(), from, to, []key{{name: "k"}})
		wantText(t, err, `cannot compare "k": `+strings.ToUpper(denied))
	}
}

// Goal: a large collection is compared in replies for which the target has room, and a difference is still found.
func TestComparisonReadsALargeValueInParts(t *testing.T) {
	t.Parallel()
	origin, copied := skeintest.Server(t), skeintest.Server(t, skeintest.Settings{"client-output-buffer-limit": "normal 12mb 0 0"})
	r, from := comparing(t, origin, copied)
	for add, change := range map[string]string{
		"RPUSH k %d":      "LSET k -1 y",
		"SADD k %d":       "SPOP k; SADD k y",
		"HSET k %d v":     "HSET k 7 y",
		"ZADD k %d %[1]d": "ZPOPMAX k; ZADD k 200 y",
		"XADD k %d f v":   "XDEL k 200; XADD k 201 f y",
		"ARSET k %d v":    "ARSET k 200 y",
	} {
		for _, n := range []*skeintest.Node{origin, copied} {
			do(t, n, "DEL k")
			for i := 1; i <= 200; i++ {
				do(t, n, fmt.Sprintf(add, i)+strings.Repeat("x", 100_000))
			}
		}
		for want, commands := range []string{"TYPE k", change} {
			do(t, copied, commands)
			if differ, err := r.compare(t.Context(), from, r.to.writer(), []key{{name: "k"}}); err != nil || len(differ) != want {
				t.Errorf("%s, after %s: %d keys differ, want %d; error %v", add, commands, len(differ), want, err)
			}
		}
	}

	for _, n := range []*skeintest.Node{origin, copied} {
		do(t, n, "DEL k; ACL SETUSER default -hscan; HSET k a 1 b "+strings.Repeat("x", partBytes+1))
	}
	do(t, copied, "HSET k a 2")
	if differ, err := r.compare(t.Context(), from, r.to.writer(), []key{{name: "k"}}); err != nil || len(differ) != 1 {
		t.Errorf("without HSCAN: %d keys differ; error %v", len(differ), err)
	}
}

// Goal: the target is not made to hold two versions of a large value, even if its payload is small.
func TestALargeKeyMakesWayForItsNewValue(t *testing.T) {
	t.Parallel()
	origin, copied := servers(t)
	r, from := comparing(t, origin, copied)
	do(t, origin, "SETBIT k 80000000 1")
	if err := r.copy(t.Context(), r.from.shards[0], from, r.to.writer(), []key{{name: "k"}}); err != nil {
		t.Fatal(err)
	}
	if stats := do(t, copied, "INFO commandstats"); !strings.Contains(stats, "cmdstat_unlink:calls=1,") {
		t.Errorf("no UNLINK before the RESTORE:\n%s", stats)
	}
}

func TestImportNeedsAnOwnerForEverySlot(t *testing.T) {
	t.Parallel()
	server, incomplete := skeintest.Server(t), skeintest.Cluster(t, 1, 0, skeintest.Settings{"cluster-require-full-coverage": "no"}).Owner("a")
	do(t, incomplete, "CLUSTER DELSLOTS 7")
	_, err := importWith(nil, server.Addr(), incomplete.Addr())
	wantText(t, err, "slot 7 has no owner")
	_, err = find(t.Context(), place{addr: incomplete.Addr(), dial: client.Dial}, "")
	wantText(t, err, "slot 7 has no owner")
}
