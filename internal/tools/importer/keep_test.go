package importer

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

// The origin drops its functions and indexes during an import. The target loses only those that the import has made.
func TestImportDropsOnlyWhatItHasDefined(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	define := func(n *skeintest.Node, names ...string) {
		for _, name := range names {
			do(t, n, "FT.CREATE "+name+" SCHEMA f TAG")
			if _, err := open(t, n.Addr(), 0).Call("FUNCTION", "LOAD", fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() end)", name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	define(origin, "both", "copied")
	define(target, "both", "own")
	do(t, origin, "HSET document f x")
	do(t, target, "SELECT 1; SET other 1")
	drop := func() { do(t, origin, "FUNCTION FLUSH; FT.DROPINDEX copied; SELECT 1; SET ignored 1") }
	if out, err := importWith(drop, "redis://"+origin.Addr()+"/0", target.Addr()); err != nil {
		t.Fatal(out, err)
	}
	for _, args := range [][]string{{"FCALL", "copied", "0"}, {"FT.INFO", "copied"}} {
		if _, err := open(t, target.Addr(), 0).Call(args...); err == nil {
			t.Errorf("%q still works at the target", args)
		}
	}
	wantText(t, do(t, target, "FCALL both 0; FCALL own 0; FT.INFO own; HGET document f"), "x")
	wantText(t, do(t, target, "SELECT 1; EXISTS other other ignored"), "2")
}

func TestImportOfOneDatabaseDeletesNothingInOthers(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET a 1")
	do(t, target, "MSET a own surplus own; SELECT 1; SET surplus 1")
	flush := func() { do(t, origin, "FLUSHALL; SET b 1") }
	if out, err := importWith(flush, "--again", "--yes", origin.Addr(), "redis://"+target.Addr()+"/1"); err != nil {
		t.Fatal(out, err)
	}
	wantText(t, target.Keys(), "[a surplus]")
	wantText(t, do(t, target, "GET a")+do(t, target, "SELECT 1; DBSIZE"), "own1")
}

func TestRepeatedImportAsksNothingAboutItsOwnWrites(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET a 1")
	for range 2 {
		if out, err := importWith(nil, "--again", origin.Addr(), target.Addr()); err != nil {
			t.Fatal(out, err)
		}
	}
}

func TestImportFailsIfItCannotCopyDefinitions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ deniedAtOrigin, deniedAtTarget, want string }{
		{"-function", "", "cannot read the origin's functions"},
		{"-ft._list -ft._dump", "", "cannot read the origin's search indexes"},
		{"", "-ft._list", "NOPERM"},
	} {
		origin, target := servers(t)
		do(t, origin, "SET a 1; FT.CREATE i SCHEMA f TAG; ACL SETUSER default "+tt.deniedAtOrigin)
		do(t, target, "ACL SETUSER default "+tt.deniedAtTarget)
		_, err := importWith(nil, origin.Addr(), target.Addr())
		wantText(t, err, tt.want)
		wantText(t, target.Keys(), "[]")
	}
}

func TestImportKeepsTheTargetsUsers(t *testing.T) {
	t.Parallel()
	origin, target := skeintest.Cluster(t, 1, 0).Owner("a"), skeintest.Cluster(t, 1, 0).Owner("a")
	do(t, origin, "CLUSTER DEFINITIONS SET user app off")
	do(t, target, "ACL SETUSER app on >own")
	out, err := importWith(nil, "--users", origin.Addr(), target.Addr())
	if wantText(t, out, "differs and is kept"); err != nil {
		t.Error(err)
	}
	do(t, target, "AUTH app own")
}

// Without the comparison at the end, only the error itself can show that a key was not copied.
func TestUncheckedImportOverlooksNoErrorReply(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		atTarget             bool
		command, reply, want string
	}{
		{false, "pexpiretime", "ERR no", "ERR no"},
		{false, "type", "ERR no", "ERR no"},
		{false, "exists", "ERR no", "ERR no"},
		{false, "scan", "ERR no", "ERR no"},
		{true, "scan", "ERR no", "ERR no"},
		{true, "restore", "ERR no", "cannot be copied"},
		{true, "restore", "TRYAGAIN later", "<nil> [new]"},
	} {
		t.Run(tt.command, func(t *testing.T) {
			t.Parallel()
			origin, target := servers(t)
			do(t, origin, "SET old 1")
			_, err := importWith(func() {
				if tt.atTarget {
					target.Fail(tt.command, tt.reply, 2)
				} else {
					origin.Fail(tt.command, tt.reply, -1)
				}
				do(t, origin, "FLUSHALL; SET new 1 EX 9999; SWAPDB 1 2")
			}, "--no-check", origin.Addr(), target.Addr())
			wantText(t, fmt.Sprint(err, " ", target.Keys()), tt.want)
		})
	}
}

func TestImportStartsOverWhenASlotOfTheOriginMoves(t *testing.T) {
	t.Parallel()
	origin, target := skeintest.Cluster(t, 2, 0), skeintest.Server(t)
	do(t, origin.Owner("a"), "SET a 1")
	out, err := importWith(func() { origin.MoveSlots(15495, 15495, origin.Owner("b")) }, origin.Addrs()[0], target.Addr())
	wantText(t, out, errTopology.Error())
	wantText(t, fmt.Sprint(err, target.Keys()), "<nil> [a]")
}

// A worker's error closes all connections of the round. The import must report that error, and not a closed connection.
func TestImportReportsWhatHasEndedItsRound(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	_, err := importWith(func() {
		origin.Fail("dump", "ERR no", 1)
		do(t, origin, "SET a 1")
		labtest.Eventually(t, func() string { return client.Fields(do(t, origin, "INFO replication"))["slave0"] })
	}, origin.Addr(), target.Addr())
	wantText(t, err, "DUMP: ERR no")
}
