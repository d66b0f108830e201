package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/skeintest"
)

// newRound returns a round that hands over at once. It calls act when the target is in sync.
func newRound(t *testing.T, from, to place, act func(*round)) *round {
	r := &round{to: &target{place: to}, ctx: t.Context()}
	out := terminal.NewProgress(&operator{after: "In step", act: func() { act(r) }})
	r.t = &tool{out: out, now: true, check: true, runIDs: map[string]string{}, libraries: map[string]bool{}}
	var err error
	if r.from, err = find(t.Context(), from, ""); err == nil {
		err = r.preflight(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func placeOf(n *skeintest.Node) place { return place{addr: n.Addr(), dial: client.Dial} }

// intercepted is a connection that calls a function before each write. If that fails, the connection breaks.
type intercepted struct {
	net.Conn
	before func(request string) error
}

func (c intercepted) Write(p []byte) (int, error) {
	if err := c.before(string(p)); err != nil {
		c.Close()
		return 0, err
	}
	return c.Conn.Write(p)
}

func intercept(n *skeintest.Node, before func(request string) error) place {
	return place{addr: n.Addr(), dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := client.Dial(ctx, addr)
		return intercepted{conn, before}, err
	}}
}

// The target has a wrong value of which no feed knows. Each reason for doubt must lead to its repair.
func TestHandOverCopiesWhatIsInDoubt(t *testing.T) {
	t.Parallel()
	for name, doubt := range map[string]func(*round, *shard){
		"changes were dropped":        func(_ *round, s *shard) { s.lost.Store(true) },
		"too many to compare":         func(_ *round, s *shard) { s.many = true },
		"databases were swapped":      func(_ *round, s *shard) { s.swapped.Store(true) },
		"the key differed":            func(r *round, _ *shard) { r.suspect = []key{{name: "a"}} },
		"the origin reports no write": func(r *round, _ *shard) { r.from.tracks = false },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			origin, target := servers(t)
			do(t, origin, "SET a right")
			err := newRound(t, placeOf(origin), placeOf(target), func(r *round) {
				awaitCopies(t, r)
				do(t, target, "SET a wrong")
				s := r.from.shards[0]
				r.suspect = nil
				s.locked(func() { doubt(r, s) })
			}).run(t.Context(), false)
			wantText(t, fmt.Sprintln(err, do(t, target, "GET a")), "<nil> right")
		})
	}
}

func awaitCopies(t *testing.T, r *round) {
	labtest.Eventually(t, func() string {
		if n, _ := r.behind(); n > 0 {
			return keysText(n) + " left to copy"
		}
		return ""
	})
}

// A key has a TTL, so the counts do not show that it is missing or left over. The comparison is switched off.
func TestChangesThatNoCheckWouldFind(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ flag, change, read string }{
		{"--no-replication=false", "FLUSHDB", "EXISTS a"},
		{"--no-replication", "FLUSHALL", "EXISTS a"},
		{"--no-replication=false", "SELECT 3; SET new 1 PXAT 4000000000000", "SELECT 3; PEXPIRETIME new"},
		{"--no-replication=false", "SWAPDB 0 1", "EXISTS a"},
		{"--no-replication", "SWAPDB 0 1", "EXISTS a"},
		{"--no-replication", "SWAPDB 0 1; CONFIG RESETSTAT", "EXISTS a"},
	} {
		t.Run(tt.change+tt.flag, func(t *testing.T) {
			t.Parallel()
			origin, target := servers(t)
			do(t, origin, strings.Repeat("PING;", 200)+"SET a 1 EX 9999")
			_, err := importWith(func() {
				labtest.Eventually(t, func() string { return strings.TrimPrefix(do(t, target, "DBSIZE"), "1") })
				do(t, origin, tt.change)
			}, "--no-check", tt.flag, origin.Addr(), target.Addr())
			if got, want := do(t, target, tt.read), do(t, origin, tt.read); err != nil || got != want {
				t.Errorf("%s: got %s, want %s; error %v", tt.read, got, want, err)
			}
		})
	}
}

// During the pause of one database, a DEL counts as an expiry. Here the pause runs out, and a client deletes a key.
func TestHandOverIsRepeatedAfterALapsedPause(t *testing.T) {
	t.Parallel()
	server, _ := servers(t)
	do(t, server, "SET deleted 1 EX 9999; SET kept 1")
	var paused atomic.Pointer[round]
	from, to := intercept(server, func(request string) error {
		if r := paused.Load(); r != nil && strings.Contains(request, "PAUSE\r\n$1\r\n0\r\n") {
			paused.Store(nil)
			time.Sleep(time.Until(r.pausedUntil))
			do(t, server, "DEL deleted")
			return r.from.shards[0].feed.catchUp(t.Context())
		}
		return nil
	}), placeOf(server)
	from.dbNamed, to.dbNamed, to.db = true, true, 1
	pairDatabases(&from, &to)
	r := newRound(t, from, to, paused.Store)
	r.t.check = false
	wantText(t, fmt.Sprintln(r.run(t.Context(), false), do(t, server, "SELECT 1; DBSIZE")), "<nil> 1")
}

func TestPauseThatCannotBeRenewedFailsTheHandOver(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	for failing := range 3 { // the first pause, the check at the end, and the hold
		left := -1
		r := newRound(t, intercept(origin, func(request string) error {
			if strings.Contains(request, "PAUSE") {
				if left--; left == -1 {
					return io.ErrClosedPipe
				}
			}
			return nil
		}), placeOf(target), nil)
		left = failing
		wantText(t, r.whilePaused(time.Hour, func() error { return nil }), io.ErrClosedPipe.Error())
	}
}

func TestNoHandOverUntilTheOperatorAsks(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	r := newRound(t, placeOf(origin), placeOf(target), func(r *round) { time.AfterFunc(300*time.Millisecond, func() { r.cancel(nil) }) })
	r.t.now = false
	wantText(t, r.run(t.Context(), false), context.Canceled.Error())
}

func TestEvictionAtTheTargetFailsTheImport(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET a 1 EX 9999")
	do(t, target, "CONFIG SET maxmemory-policy volatile-random")
	r := newRound(t, placeOf(origin), placeOf(target), func(r *round) {
		awaitCopies(t, r)
		do(t, target, "CONFIG SET maxmemory 1")
		labtest.Eventually(t, func() string { return strings.Join(target.Keys(), "") })
		do(t, target, "CONFIG SET maxmemory 0")
		wantText(t, cmp.Or(r.watchTarget(), context.Cause(r.ctx)), "has evicted keys")
	})
	if err := r.run(t.Context(), false); !errors.As(err, new(final)) || !r.expiring.Load() {
		t.Errorf("got %v, want an error that ends the import", err)
	}
}

// The restart comes after the keys were counted, when only the definitions are left to do.
func TestTargetRestartsAtTheLastMoment(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	var inSync atomic.Bool
	r := newRound(t, intercept(origin, func(request string) error {
		if strings.Contains(request, "FT._LIST") && inSync.Swap(false) {
			target.Kill()
			target.Restart()
		}
		return nil
	}), placeOf(target), func(*round) { inSync.Store(true) })
	r.t.stopped = true
	wantText(t, r.run(t.Context(), false), "has restarted")
}

func TestOpenSlotAtTheOriginFailsTheImport(t *testing.T) {
	t.Parallel()
	c, target := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-allow-replica-migration": "no"}), skeintest.Server(t)
	owner, empty := c.Owner("a"), c.Owner("b")
	c.MoveSlots(0, 8191, owner)
	_, err := importWith(func() { do(t, empty, "CLUSTER SETSLOT 7 IMPORTING "+do(t, owner, "CLUSTER MYID")) }, owner.Addr(), target.Addr())
	wantText(t, err, "slot 7 of the origin is open at "+empty.Addr())

	do(t, owner, "SET a 1; CLUSTER SETSLOT 7 MIGRATING "+do(t, empty, "CLUSTER MYID"))
	_, err = importWith(nil, owner.Addr(), target.Addr())
	wantText(t, err, "slot 7 of the origin is open at "+owner.Addr())
	do(t, owner, "ACL SETUSER default -cluster|nodes")
	_, err = importWith(nil, owner.Addr(), target.Addr())
	wantText(t, err, "cannot check the origin for open slots")
	wantText(t, target.Keys(), "[]")
}

func TestWriteIsRepeatedAfterABrokenConnection(t *testing.T) {
	t.Parallel()
	n, broken := skeintest.Server(t), false
	to := &target{place: intercept(n, func(request string) error {
		if strings.Contains(request, "APPEND") && !broken {
			broken = true
			return io.ErrClosedPipe
		}
		return nil
	})}
	write := func(db int) error {
		return to.writer().run(t.Context(), db, [][]string{{"APPEND", "a", "x"}}, func(int, resp.Reply) {})
	}
	wantText(t, write(99), "database 99")
	wantText(t, fmt.Sprintln(write(0), do(t, n, "GET a")), "<nil> x\n")

	synctest.Test(t, func(t *testing.T) {
		down := &target{place: place{dial: func(context.Context, string) (net.Conn, error) { return nil, io.ErrClosedPipe }}}
		wantText(t, down.writer().run(t.Context(), 0, [][]string{{"UNLINK", "a"}}, nil), "the target refuses the data")
	})
}

func TestCompactionRuleIsCopiedOrReported(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ aggregator, retention, deniedAtOrigin, deniedAtTarget, want string }{
		{"sum", "0", "", "", "has everything. "},
		{"sum", "5", "", "", "except for the open buckets"},
		{"avg", "5", "", "", "counts only the retained samples"},
		{"sum", "0", "-ts.info", "", "NOPERM"},
		{"sum", "0", "", "-ts.createrule", "cannot be copied"},
	} {
		t.Run(tt.want, func(t *testing.T) {
			t.Parallel()
			origin, target := servers(t)
			do(t, origin, "TS.CREATE raw RETENTION "+tt.retention+"; TS.CREATE out; TS.CREATERULE raw out AGGREGATION "+tt.aggregator+" 100; TS.MADD raw 1 3 raw 50 3")
			do(t, origin, "ACL SETUSER default "+tt.deniedAtOrigin)
			do(t, target, "ACL SETUSER default "+tt.deniedAtTarget)
			out, err := importWith(nil, origin.Addr(), target.Addr())
			if wantText(t, fmt.Sprint(out, err), tt.want); err == nil {
				do(t, target, "TS.DELETERULE raw out")
			}
		})
	}
}

func TestWhichChangesOfTheTargetMayHaveLostKeys(t *testing.T) {
	const before = "run_id:a\nrole:master\nmaster_replid2:a\nsecond_repl_offset:5\n"
	for _, tt := range []struct {
		to           place
		change, want string
	}{
		{place{}, "master_replid2:0\nsecond_repl_offset:-1", "<nil>"}, // it has only freed its backlog
		{place{}, "master_replid2:b", "may lack keys"},
		{place{}, "role:slave", "may lack keys"},
		{place{}, "evicted_keys_db1:count=1", "has evicted keys"},
		{place{oneDB: true, db: 1}, "evicted_keys_db1:count=1", "has evicted keys"},
		{place{oneDB: true, db: 2}, "evicted_keys_db1:count=1", "<nil>"},
	} {
		r := &round{to: &target{place: tt.to}, incarnations: map[string]incarnation{"node": client.Fields(before)}}
		wantText(t, r.compareIncarnations(map[string]incarnation{"node": client.Fields(before + tt.change)}), tt.want)
	}
	wantText(t, (&target{place: answering("role:slave")}).learn(t.Context()), "is a replica")
}

// No feed names the destination of a rule, or reports all that happens to a consumer group.
func TestKeysThatChangeUnreportedAreCopiedAgain(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "XADD s 1 f v; XGROUP CREATE s g 0; TS.CREATE raw; TS.CREATE out; TS.CREATERULE raw out AGGREGATION sum 10")
	r := newRound(t, placeOf(origin), placeOf(target), func(r *round) {
		awaitCopies(t, r)
		do(t, target, "XGROUP DESTROY s g")
		do(t, origin, "TS.MADD raw 1 1 raw 11 1")
	})
	r.t.check = false
	wantText(t, fmt.Sprintln(r.run(t.Context(), false), do(t, target, "XGROUP DESTROY s g"), do(t, target, "TS.DEL out 0 9")), "<nil> 1 1")
}

func TestImportFromAnOriginThatAllowsLittle(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "ACL SETUSER default -psync -client|pause -memory -function -ft._list")
	out, err := importWith(func() { do(t, origin, "SET a 1") }, "--stopped", "--no-functions", "--no-indexes", origin.Addr(), target.Addr())
	wantText(t, out, "has everything, without functions, without search indexes")
	wantText(t, fmt.Sprint(err, target.Keys()), "<nil> [a]")
}

func TestKeyThatNeverChangesIsCompared(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET a 1")
	target.Fail("getrange", "ERR no", -1)
	_, err := importWith(nil, origin.Addr(), target.Addr())
	wantText(t, err, "differs from the origin in 1 key")
}
