package engine_test

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/waits"
)

// shortage is an engine.Evictor that holds writers back until it is over.
type shortage struct {
	over  chan struct{}
	begun atomic.Bool
	used  chan time.Duration // of each writer that waits
}

func (s *shortage) Trim(engine.Waiter) bool { return s.begun.Load() }

func (s *shortage) Run(writer engine.Waiter) (room int64) {
	if s.begun.Load() {
		s.used <- writer.PatienceUsed()
		writer.Wait(engine.ForMemory, func() { <-s.over })
	}
	return 0
}

func newShortLab(t *testing.T, change ...func(*engine.Options)) (*lab, *shortage) {
	l, short := newLab(t, change...), &shortage{over: make(chan struct{}), used: make(chan time.Duration, 10)}
	l.Evictor = short
	l.Gates.Set(gate.CheckOOM, true)
	c := l.dial()
	c.is("MSET other 1 spare 1", "+OK")
	c.hangUp()
	short.begun.Store(true)
	t.Cleanup(func() { short.begun.Store(false) })
	return l, short
}

// dialSocket is dial for a client whose close the engine can see.
func (l *lab) dialSocket() (c *client, timeOut func()) {
	c = l.dial()
	c.conn.watched.Store(true)
	return c, func() {
		c.conn.hungUp.Store(true)
		if !c.s.ClaimNow() {
			l.t.Fatal("the input gets no claim")
		}
	}
}

// The client has not waited for long, so only its close tells that the rest of its input must run first.
func TestInputOfAClientThatHangsUpAtALockRunsFirst(t *testing.T) {
	l := newLab(t)
	later := l.dial()
	earlier, timeOut := l.dialSocket()
	l.Store.Lock(slotOf("busy"))
	earlier.send(append(slices.Repeat([]string{"SET busy old"}, 2*engine.MaxBatch), "SET free old")...)
	l.until("the write waits", earlier.s.WaitsInPlace)

	timeOut()
	l.dial().is("SET unrelated 1", "+OK")
	later.send("SET free new")
	l.waiting(waits.Lock, 2)
	l.Store.Unlock(slotOf("busy"))
	later.want("+OK")
	later.is("GET free", "$3 new")
}

func TestScriptOfAClientThatHasHungUpClaimsTheKeysThatItMayWrite(t *testing.T) {
	for _, undeclared := range []bool{false, true} {
		l := newWaitLab(t)
		l.program = &command.Program{Undeclared: undeclared}
		c, timeOut := l.dialSocket()
		l.Store.Lock(slotOf("busy"))
		c.send("SET busy old", "SCRIPTED set,unnamed,1")
		l.until("the write waits", c.s.WaitsInPlace)

		timeOut()
		if got := l.Claimed("unnamed"); got != undeclared {
			t.Errorf("undeclared keys %v: another key is claimed: %v", undeclared, got)
		}
		l.Store.Unlock(slotOf("busy"))
	}
}

// slowAck is an engine.Acknowledger whose first wait lasts until over is closed.
type slowAck struct {
	kind  engine.WaitKind
	over  chan struct{}
	begun atomic.Bool
}

func (a *slowAck) AwaitReplicas(engine.Waiter, bool) bool { return true }

func (a *slowAck) AwaitPrimary(engine.Waiter, int64, bool) bool { return true }

func (a *slowAck) AwaitLocal(s engine.Waiter, _ bool) bool {
	if was := a.begun.Swap(true); !was {
		s.Wait(a.kind, func() { <-a.over })
	}
	return true
}

func TestRestOfAPipelineKeepsItsPlaceIfItsClientTimesOutAtTheDiskOrTheReplicas(t *testing.T) {
	full := slices.Repeat([]string{"SET other old"}, engine.MaxBatch)
	for _, kind := range []engine.WaitKind{engine.ForFsync, engine.ForReplicas, engine.ForThrottle} {
		for _, tt := range []struct {
			read, unread []string
			claimed      bool
		}{
			{append(full, "SET k old"), nil, true},
			{[]string{"SET other old"}, []string{"SET k old"}, true},
			{[]string{"SET other old", "SET k old"}, nil, false},
		} {
			l, ack := newLab(t), &slowAck{kind: kind, over: make(chan struct{})}
			l.Ack = ack
			l.Effects.HoldReplies(effects.HoldForDisk, true)
			c, timeOut := l.dialSocket()
			goOn := sync.OnceFunc(func() { close(ack.over) })
			t.Cleanup(goOn)
			c.send(tt.read...)
			l.until("the replies wait", func() bool { return ack.begun.Load() && c.s.WaitsInPlace() })
			c.send(tt.unread...)

			timeOut()
			if l.Claimed("k") != tt.claimed || l.HasClaims() != tt.claimed {
				t.Errorf("wait %d, %d read and %d unread: want claimed = %v", kind, len(tt.read), len(tt.unread), tt.claimed)
			}
			goOn()
		}
	}
}

func TestRestBehindAServedBlockingCommandKeepsItsPlace(t *testing.T) {
	l, ack := newLab(t), &slowAck{kind: engine.ForFsync, over: make(chan struct{})}
	defer close(ack.over)
	c, timeOut := l.dialSocket()
	l.Ack = onlyFor{ack, c.s}
	l.Effects.HoldReplies(effects.HoldForDisk, true)
	ack.begun.Store(true) // nothing waits yet
	c.send("BLPOP q 0", "SET k old")
	l.blocked(1)
	ack.begun.Store(false)

	l.dial().is("RPUSH q x", ":1")
	l.until("the reply waits", func() bool { return ack.begun.Load() && c.s.WaitsInPlace() })
	timeOut()
	if !l.Claimed("k") {
		t.Error("the rest has no claim")
	}
}

// onlyFor is a slowAck for one session.
type onlyFor struct {
	*slowAck
	s *engine.Session
}

func (a onlyFor) AwaitLocal(s engine.Waiter, wrote bool) bool {
	return s != a.s.Waiter() || a.slowAck.AwaitLocal(s, wrote)
}

// A write that adds no data waits for memory only after an earlier write of its connection. The retry follows the close at once.
func TestTimedOutWriteThatWaitsForMemoryRunsBeforeItsRetry(t *testing.T) {
	for _, tt := range []struct{ before, earlier string }{{"PING", "SET k old"}, {"DEL other", "SET k old"}, {"DEL other", "RENAME spare k"}} {
		l, short := newShortLab(t)
		later := l.dial()
		earlier, timeOut := l.dialSocket()
		earlier.do(tt.before)
		earlier.send(tt.earlier)
		l.until("the write waits", earlier.s.WaitsInPlace)

		timeOut()
		later.send("DEL k")
		l.until("the claim is in force", func() bool { return l.Claimed("k") })
		close(short.over)

		earlier.want("+OK")
		later.want(":1")
		later.is("EXISTS k", ":0")
	}
}

func TestWriteThatFreesMemoryPassesAConnectedClientThatWaitsForIt(t *testing.T) {
	l, short := newShortLab(t)
	earlier, _ := l.dialSocket()
	earlier.send("SET other new")
	l.until("the write waits", earlier.s.WaitsInPlace)
	time.Sleep(300 * time.Millisecond) // a standstill

	l.dial().is("DEL other", ":1")
	l.dial().is("FLUSHALL", "+OK")
	close(short.over)
	earlier.want("+OK")
}

func TestStandstillAtALockDoesNotCarryOverToAWaitForMemory(t *testing.T) {
	l, short := newShortLab(t)
	c, _ := l.dialSocket()
	l.Store.Lock(slotOf("other"))
	c.send("SET other new")
	l.until("the claim is in force", l.HasClaims)
	l.Store.Unlock(slotOf("other"))

	if used := <-short.used; used != 0 {
		t.Errorf("a connected client has used %v of its patience", used)
	}
	l.dial().is("FLUSHALL", "+OK")
	close(short.over)
	c.want("+OK")
}

func TestWaitsForMemoryDoNotAddUpBehindAClaim(t *testing.T) {
	// A loader such as "cat file | nc" closes its side without having timed out.
	for _, tt := range []struct{ closes, timesOut bool }{{false, false}, {true, false}, {true, true}} {
		clk := new(clock.Clock)
		l, short := newShortLab(t, func(o *engine.Options) { o.Clock = clk })
		c, closeSide := l.dialSocket()
		c.send("SET a 1", "SET b 1")
		l.until("the write waits", c.s.WaitsInPlace)
		if tt.closes {
			c.conn.gaveUp.Store(tt.timesOut)
			closeSide()
			l.until("the claim is in force", l.HasClaims)
		}

		clk.Move(time.Hour)
		close(short.over)
		c.want("+OK +OK")
		if first, second := <-short.used, <-short.used; first != 0 || (second >= time.Hour) != tt.timesOut {
			t.Errorf("%+v: the writes have used %v and %v of their patience", tt, first, second)
		}
	}
}

// longShortage is an engine.Evictor for which memory is short after each batch, and for longer than one wait.
type longShortage struct {
	gates *gate.Table
	waits atomic.Int32 // that will be in vain
}

func (s *longShortage) Trim(engine.Waiter) bool { return true }

func (s *longShortage) Run(engine.Waiter) (room int64) {
	s.gates.Set(gate.OOM, s.waits.Add(-1) >= 0)
	return 0
}

// A batch does not wait for the memory that it has used. That must not cost the next write its own time to wait.
func TestWriteIsNotRefusedForTheWaitOfTheLastBatch(t *testing.T) {
	l := newLab(t)
	short := &longShortage{gates: &l.Gates}
	l.Evictor = short
	l.Gates.Set(gate.CheckOOM, true)
	c := l.dial()
	c.is("SET a 1", "+OK")

	short.waits.Store(1)
	c.is("SET b 1", "+OK")
	short.waits.Store(2)
	if got := c.do("SET c 1"); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("after two waits in vain, the write got %q", got)
	}
}
