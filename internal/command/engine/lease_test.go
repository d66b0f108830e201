package engine_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/route"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/types"
)

// ownAll is the view of a primary that serves every slot.
func ownAll() *route.View {
	own := new([256]uint64)
	for i := range own {
		own[i] = ^uint64(0)
	}
	return &route.View{Cluster: true, Own: own}
}

// A primary whose lease has run out serves no slot, whether a command comes
// alone, is queued or is executed; what concerns no slot works on, and so does
// everything once the lease is renewed.
func TestLapsedLeaseServesNoSlot(t *testing.T) {
	l := newLab(t)
	l.SetView(ownAll())
	conn := &takingConn{}
	s := l.Open(conn)
	do := func(in, want string) {
		t.Helper()
		conn.out = ""
		s.Feed([]byte(in))
		if conn.out != want {
			t.Errorf("%q: got %q, want %q", in, conn.out, want)
		}
	}
	const down = "-CLUSTERDOWN The cluster is down\r\n"
	do("SET k 1\r\n", "+OK\r\n")
	do("MULTI\r\nGET k\r\n", "+OK\r\n+QUEUED\r\n")
	l.Lease.Renew(l.Lease.In(-1)) // over at once
	do("EXEC\r\n", down)
	do("SET k 2\r\nGET k\r\nPING\r\n", down+down+"+PONG\r\n")
	do("MULTI\r\nSET k 3\r\nEXEC\r\n", "+OK\r\n"+down+"-EXECABORT Transaction discarded because of previous errors.\r\n")
	l.Lease.Renew(l.Lease.In(60_000))
	l.Lease.Renew(l.Lease.In(-1)) // an older tick changes nothing
	do("GET k\r\n", "$1\r\n1\r\n")
}

// A replica that slept may serve its old data, as any replica may.
func TestLapsedLeaseDoesNotConcernReplicas(t *testing.T) {
	l := newLab(t)
	v := ownAll()
	v.Replica = true
	l.SetView(v)
	conn := &takingConn{}
	s := l.Open(conn)
	l.Lease.Renew(l.Lease.In(-1))
	if s.Feed([]byte("GET k\r\n")); conn.out != "$-1\r\n" {
		t.Errorf("got %q", conn.out)
	}
}

// longLab is a primary with a log, SCRIPTED, and the command LONG, during which f runs.
func longLab(t *testing.T, v *route.View, f func(l *lab)) *lab {
	l := newLab(t)
	l.Effects.SetLog(nullLog{})
	l.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs(), []*command.Spec{{Name: "long", Group: command.Generic, Since: "7.0.0", Arity: 1,
		Complexity: "O(1)", Summary: "Takes long.", Run: func(c *command.Ctx) {
			f(l)
			c.OK()
		}}, scriptedSpec()}))
	l.SetView(v)
	l.Effects.SetLogOn(true)
	return l
}

// pass returns when a lease of so many milliseconds from now is over.
func (l *lab) pass(millis int64) {
	for end := l.Lease.In(millis); l.Lease.In(0) <= end; time.Sleep(time.Millisecond) {
	}
}

// Replies to writes that ran before the node slept do not leave after it: the
// connection is closed instead. The lease runs out, and in the second case is
// renewed, while the last command of the batch runs.
func TestBatchAcrossNapIsNotAcknowledged(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		for lease := int64(3); ; lease *= 2 {
			l := longLab(t, ownAll(), func(l *lab) { // a new one, because a renewed lease cannot be shortened
				l.pass(lease + 2)
				if renewed {
					l.Lease.Renew(l.Lease.In(60_000))
				}
			})
			conn := &takingConn{}
			s := l.Open(conn)
			l.Lease.Renew(l.Lease.In(lease))
			s.Feed([]byte("SET k 1\r\nLONG\r\nSET k 2\r\n"))
			if strings.HasPrefix(conn.out, "-CLUSTERDOWN") && lease < 10_000 {
				continue // this process had to wait for so long that nothing was written
			}
			if !s.Closing() || strings.Contains(conn.out, "OK") {
				t.Errorf("renewed %v: closing %v, got %q", renewed, s.Closing(), conn.out)
			}
			break
		}
	}
}

type nullLog struct{}

func (nullLog) Append(db, last int, cmds []byte) int64 { return 0 }

// takingConn keeps what was written.
type takingConn struct {
	nullConn
	out string
}

func (c *takingConn) Write(b []byte) error         { c.out += string(b); return nil }
func (c *takingConn) Reply(b []byte) (bool, error) { return false, c.Write(b) }

// After the machine was suspended for longer than the lease nothing is served, though the
// clock that sessions read stood still: neither what comes afterwards, nor what was under
// way, nor by a lease that was meant before and renewed after.
func TestSuspensionEndsLease(t *testing.T) {
	var slept atomic.Int64
	l := newLab(t, func(o *engine.Options) { o.Asleep = func() time.Duration { return time.Duration(slept.Load()) } })
	l.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs(), []*command.Spec{{Name: "suspend", Group: command.Generic, Since: "7.0.0", Arity: 1,
		Complexity: "O(1)", Summary: "Suspends the machine.", Run: func(c *command.Ctx) {
			slept.Add(int64(time.Hour))
			for end := l.Lease.In(2); l.Lease.In(0) <= end; time.Sleep(time.Millisecond) {
			}
			c.OK()
		}}}))
	l.Effects.SetLog(nullLog{})
	l.SetView(ownAll())
	l.Effects.SetLogOn(true)
	conn := &takingConn{}
	s := l.Open(conn)
	l.Lease.Renew(l.Lease.In(60_000))
	meant := l.Lease.In(60_000)
	if s.Feed([]byte("SET k 1\r\n")); conn.out != "+OK\r\n" {
		t.Fatalf("before: %q", conn.out)
	}
	s.Feed([]byte("SET k 2\r\nSUSPEND\r\n"))
	if !s.Closing() || conn.out != "+OK\r\n" {
		t.Errorf("across the suspension: closing %v, %q", s.Closing(), conn.out)
	}
	l.Lease.Renew(meant)
	conn.out = ""
	s = l.Open(conn)
	if s.Feed([]byte("SET k 3\r\n")); conn.out != "-CLUSTERDOWN The cluster is down\r\n" {
		t.Errorf("afterwards: %q", conn.out)
	}
	l.Lease.Renew(l.Lease.In(60_000))
	conn.out = ""
	if s.Feed([]byte("GET k\r\n")); conn.out != "$1\r\n2\r\n" {
		t.Errorf("with a new lease: %q", conn.out)
	}
}

// The node becomes a replica during a transaction. Its writes will be dropped, but what it has only read was true.
func TestReplacedPrimaryAnswersOnlyTransactionsThatHaveNotWritten(t *testing.T) {
	for line, answered := range map[string]bool{"GET k": true, "SET k v": false} {
		l := longLab(t, ownAll(), func(l *lab) {
			v := ownAll()
			v.Replica = true
			l.SetView(v)
		})
		conn := &takingConn{}
		s := l.Open(conn)

		s.Feed([]byte("MULTI\r\n" + line + "\r\nLONG\r\nEXEC\r\n"))
		if strings.Contains(conn.out, "*2\r\n") != answered || s.Closing() == answered {
			t.Errorf("%s: closing %v, got %q", line, s.Closing(), conn.out)
		}
		s.Close()
	}
}

// A hand-over stops waiting for a transaction. That ends before the node learns of its successor, and its write is dropped later.
func TestAbandonedTransactionSendsNoMessage(t *testing.T) {
	for _, abandoned := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := longLab(t, ownAll(), func(l *lab) {
				l.BeginPause(gate.Failover, l.Now()+60_000, false)
				if abandoned {
					l.KillRunningClients()
				}
			})
			subscriber := l.dial()
			subscriber.do("SUBSCRIBE news")
			synctest.Wait()
			l.dial().send("MULTI", "SET k v", "PUBLISH news written", "LONG", "EXEC")
			synctest.Wait()

			demoted := ownAll()
			demoted.Replica = true
			l.SetView(demoted)
			time.Sleep(time.Second)
			if got := subscriber.heard(); strings.Contains(got, "written") == abandoned {
				t.Errorf("abandoned: %v; the subscriber has heard %q", abandoned, got)
			}
		})
	}
}
