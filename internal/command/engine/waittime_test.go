package engine_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/types"
)

// stallLab has the command STALL, which calls stall with a function in which an hour passes.
func stallLab(t *testing.T, stall func(s *engine.Session, hour func())) *lab {
	clk := new(clock.Clock)
	l := newLab(t, func(o *engine.Options) { o.Clock = clk })
	hour := func() {
		clk.Move(time.Hour)
		time.Sleep(time.Millisecond) // longer than a stopwatch tells the time
	}
	l.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs(), []*command.Spec{{
		Name: "stall", Group: l.Table.ByName("incr").Group, Since: "1.0.0", Arity: 2, Summary: "Waits.", Complexity: "O(1)", Syntax: "key",
		Flags: command.Write, Keys: l.Table.ByName("incr").Keys,
		Run: func(c *command.Ctx) {
			stall(engine.SessionOf(c), hour)
			c.OK()
		}}}))
	return l
}

func (l *lab) hoursRun(name string) int64 {
	return l.Stats.Command(l.Table.ByName(name)).Nanos / int64(time.Hour-time.Minute)
}

func (l *lab) hoursWaited(c waits.Cause) int64 {
	return l.Waits.Totals(c).Micros / (time.Hour - time.Minute).Microseconds()
}

func TestEachKindOfWaitIsCountedUnderItsCause(t *testing.T) {
	rows := [engine.WaitKinds]struct {
		cause waits.Cause
		runs  int64
	}{
		engine.ForLocks: {waits.Lock, 0}, engine.ForTurn: {waits.Lock, 0}, engine.UnderLocks: {waits.Lock, 0},
		engine.ForMemory: {waits.Memory, 0}, engine.ForDisk: {waits.Disk, 0}, engine.ForFileWrite: {waits.AOF, 0}, engine.ForFsync: {waits.AOF, 0},
		engine.ForReplicas: {waits.Replica, 0}, engine.ForThrottle: {waits.Throttle, 0}, engine.ForPause: {waits.Pause, 0},
		engine.ForNode: {waits.Node, 0}, engine.ForOutside: {waits.None, 0}, engine.AsWork: {waits.None, 1}, engine.AsWorkUnderLocks: {waits.None, 1},
	}
	for kind, want := range rows {
		l := stallLab(t, func(s *engine.Session, hour func()) { s.Wait(engine.WaitKind(kind), hour) })
		c := l.dial()
		c.is("STALL k", "+OK")
		c.is("MULTI", "+OK")
		c.is("STALL k", "+QUEUED")
		c.is("EXEC", "*1 +OK")
		c.hangUp()

		if stall, exec := l.hoursRun("stall"), l.hoursRun("exec"); stall != 2*want.runs || exec != want.runs {
			t.Errorf("kind %d: STALL has run for %d h, and EXEC for %d h", kind, stall, exec)
		}
		for cause := range waits.Causes {
			if got := l.hoursWaited(cause); (cause == want.cause && got != 2) || (cause != want.cause && got != 0) {
				t.Errorf("kind %d: %d h are counted for %v", kind, got, cause)
			}
		}
	}
}

func TestAWaitWithinAnotherCountsOnce(t *testing.T) {
	l := stallLab(t, func(s *engine.Session, hour func()) {
		s.Wait(engine.ForNode, func() { s.Wait(engine.ForReplicas, hour) })
	})
	c := l.dial()
	c.is("STALL k", "+OK")
	c.hangUp()
	if node, replica := l.hoursWaited(waits.Node), l.hoursWaited(waits.Replica); node != 1 || replica != 0 || l.Waits.All().Waiting != 0 {
		t.Errorf("%d h for the node, %d h for the replica, %d clients still wait", node, replica, l.Waits.All().Waiting)
	}
}

func TestEvictionIsAWaitForMemoryExceptForItsLocks(t *testing.T) {
	var l *lab
	l = stallLab(t, func(s *engine.Session, hour func()) {
		l.Evicting(s.Waiter(), func() {
			hour()
			s.Wait(engine.ForLocks, func() { hour(); hour() })
		})
	})
	c := l.dial()
	c.is("STALL k", "+OK")
	c.hangUp()
	if memory, lock, ran := l.hoursWaited(waits.Memory), l.hoursWaited(waits.Lock), l.hoursRun("stall"); memory != 1 || lock != 2 || ran != 0 {
		t.Errorf("%d h for memory, %d h for locks, %d h of run time", memory, lock, ran)
	}
}

func TestASlowCommandIsChargedAndNamedInsteadOfItsVictim(t *testing.T) {
	var l *lab
	running := make(chan struct{})
	l = stallLab(t, func(_ *engine.Session, hour func()) {
		close(running)
		for l.Waits.Totals(waits.Lock).Waiting == 0 {
			time.Sleep(time.Millisecond)
		}
		hour()
	})
	culprit, victim := l.dial(), l.dial()
	culprit.send("STALL k")
	<-running
	victim.is("GET k", "$-1")
	culprit.want("+OK")
	culprit.hangUp()
	victim.hangUp()

	if stall, get := l.hoursRun("stall"), l.hoursRun("get"); stall != 1 || get != 0 {
		t.Errorf("STALL has run for %d h, and GET for %d h", stall, get)
	}
	if d := l.Waits.Delays(); len(d) != 1 || d[0].Cause != waits.Lock || d[0].Holder.Command != "stall" {
		t.Errorf("delays: %+v", d)
	}
}

// A client that releases a wanted lock gives its processor to the next one, whose run time must not become its own.
func TestCommandsAtAHotKeyAreNotChargedForEachOther(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const clients = 40
	l := stallLab(t, func(_ *engine.Session, hour func()) { hour() })
	slot := command.MakeKey(0, []byte("k")).Slot
	l.Store.Lock(slot)
	var all []*client
	for range clients {
		c := l.dial()
		c.send("STALL k")
		all = append(all, c)
	}
	for l.Waits.Totals(waits.Lock).Waiting < clients {
		time.Sleep(time.Millisecond)
	}
	for range 2 { // Go hands a mutex over once a waiter has woken up in vain
		time.Sleep(2 * time.Millisecond)
		l.Store.Unlock(slot)
		l.Store.Lock(slot)
	}
	l.Store.Unlock(slot)
	for _, c := range all {
		c.want("+OK")
		c.hangUp()
	}

	// A few clients may be preempted before they have read the clock.
	if ran := l.hoursRun("stall"); ran < clients || ran > clients*5/4 {
		t.Errorf("%d commands of an hour have run for %d h", clients, ran)
	}
}

func TestCommandsAfterAWaitDoNotWait(t *testing.T) {
	for _, kind := range []engine.WaitKind{engine.ForLocks, engine.ForFileWrite} {
		l := stallLab(t, func(s *engine.Session, hour func()) { s.Wait(kind, hour) })
		s := l.Open(&takingConn{})
		s.Feed([]byte("STALL k\r\n"))
		before := l.Waits.Totals(waits.Lock).Calls
		for range 10 {
			s.Feed([]byte("INCR k\r\n"))
		}
		s.Close()

		if counted := l.Waits.Totals(waits.Lock).Calls - before; counted != 0 {
			t.Errorf("kind %d: %d of 10 later commands are counted as having waited for a lock", kind, counted)
		}
	}
}

func TestCommandsAfterAWaitOfABlockingCommandDoNotWait(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	l.Store.LockGlobal()
	c.send("BLPOP list 0.01")
	l.until("BLPOP waits for its lock", func() bool { return l.Waits.Totals(waits.Lock).Waiting > 0 })
	l.Store.UnlockGlobal()
	c.want("*-1")
	l.until("the wait is counted", func() bool { return l.Waits.Totals(waits.Lock).Calls > 0 })

	before := l.Waits.Totals(waits.Lock).Calls
	c.is("INCR other", ":1")
	c.hangUp()
	if counted := l.Waits.Totals(waits.Lock).Calls - before; counted != 0 {
		t.Errorf("%d later commands are counted as having waited for a lock", counted)
	}
}

func TestABlockedCommandDoesNotWait(t *testing.T) {
	clk := new(clock.Clock)
	l := newLab(t, func(o *engine.Options) { o.Clock = clk })
	c := l.dial()
	c.send("BLPOP list 0")
	l.blocked(1)
	clk.Move(time.Hour)
	l.dial().is("RPUSH list x", ":1")
	c.want("*2 $4 list $1 x")
	c.hangUp()
	if all := l.Waits.All(); all.Micros > time.Minute.Microseconds() || l.hoursRun("blpop") != 0 {
		t.Errorf("waits: %+v", all)
	}
}

// A script without keys keeps the scripts of all slots waiting, whichever slot lock it holds itself.
func TestASlowScriptWithoutKeysIsNamedForAnySlot(t *testing.T) {
	clk := new(clock.Clock)
	l := newScriptLab(t, func(o *engine.Options) { o.Clock = clk })
	culprit, victim := l.dial(), l.dial()
	l.holding(culprit, "SCRIPTED HOLD")
	victim.send("KEYED k GET,k")
	l.until("the victim waits", func() bool { return l.Waits.Totals(waits.Lock).Waiting > 0 })
	clk.Move(time.Hour)
	time.Sleep(time.Millisecond) // longer than a stopwatch tells the time
	l.goOn()
	culprit.want("*1 +OK")
	victim.want("*1 $-1")
	culprit.hangUp()
	victim.hangUp()

	if d := l.Waits.Delays(); len(d) != 1 || d[0].Holder.Command != "scripted" {
		t.Errorf("delays: %+v", d)
	}
}
