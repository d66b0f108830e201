package byslot

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"
)

// A turn is an event at a time, and the actions that must follow.
type turn struct {
	ms   int64
	ev   Event
	want string
}

func takeTurns(t *testing.T, step func(Times, Event) []Action, turns ...turn) {
	t.Helper()
	for n, turn := range turns {
		if got := say(step(at(turn.ms), turn.ev)); got != turn.want {
			t.Fatalf("turn %d at %d ms: %q, want %q", n, turn.ms, got, turn.want)
		}
	}
}

var (
	evTick    = Event{Kind: EvTick}
	evNoLag   = Event{Kind: EvLag}
	evDrained = Event{Kind: EvDrained}
	evRetries = Event{Kind: EvMsg, Msg: &Msg{Kind: MsgCapa, Retry: true}}
	evInTime  = Event{Kind: EvReplicated, Flag: true}
	evLate    = Event{Kind: EvReplicated}
)

func TestExpiredPauseEndsOnlyTheAttempt(t *testing.T) {
	for name, turns := range map[string][]turn{
		"a late request is not granted, and the next pause is longer": {
			{1, evRetries, ""}, {1, evDrained, "send PAUSED"}, {1100, evTick, "thaw"},
			{1500, msg(MsgFailover), "send RESUMED"}, {1500, msg(MsgPause), ""}, {1500, evNoLag, ""},
			{4500, evNoLag, "freeze"}, {4500, Event{Kind: EvFrozen}, ""}, {4500, evDrained, "send PAUSED"},
			{6000, evTick, ""}, {6000, msg(MsgFailover), "send FAILOVER-GRANTED"},
		},
		"the target has given up too": {
			{1, evDrained, "send PAUSED"}, {1100, evTick, "thaw"}, {1500, msg(MsgResume), ""},
			{1500, msg(MsgPause), ""}, {4500, evNoLag, "freeze"},
		},
		"PAUSED was not sent": {{1100, evTick, "thaw"}, {1200, evDrained, ""}, {4500, evNoLag, "freeze"}},
		"an older target": {
			{1, evDrained, "send PAUSED"}, {1100, evTick, "thaw"}, {1500, msg(MsgFailover), "send FINISH failed, hangup"},
		},
	} {
		t.Run(name, func(t *testing.T) { takeTurns(t, toState(t, FailoverPaused).Step, turns...) })
	}
}

func TestLateVotersEndOnlyTheAttempt(t *testing.T) {
	for meanwhile, want := range map[EventKind]string{
		EvTick: "thaw, send RESUMED", EvCancel: "send FINISH cancelled, thaw, hangup", EvLost: "thaw, hangup",
	} {
		x := toState(t, FailoverPaused)
		x.Safe = true
		takeTurns(t, x.Step, []turn{{1, evRetries, ""}, {1, evDrained, "send PAUSED"}, {1, msg(MsgFailover), "give"},
			{2, Event{Kind: meanwhile}, ""}, {1000, Event{Kind: EvPending, Text: "why"}, want}}...)
	}
}

func TestSafeTargetKeepsItsCopyAndTriesAgain(t *testing.T) {
	for meanwhile, want := range map[EventKind]string{
		EvTick: "replicas", EvCancel: "send FINISH cancelled, hangup", EvFail: "send FINISH failed, hangup", EvClosed: "clean",
	} {
		i := NewImport(job(), testLimits, at(0))
		i.Safe = true
		takeTurns(t, i.Step, []turn{{0, msg(MsgAck), "send ACK, send CAPA"}, {1000, Event{Kind: EvHeard}, "send ACK"},
			{1000, msg(MsgEOF), "await"}, {1000, Event{Kind: EvAwaited, Flag: true}, "replicas"},
			{6000, evLate, "replicas"}, {6400, evInTime, "send REQUEST-PAUSE"},
			{6400, msg(MsgPaused), "replicas"}, {6500, evLate, "send REQUEST-RESUME, replicas"},
			{6900, evInTime, "send REQUEST-PAUSE"}, {6900, msg(MsgPaused), "replicas"}}...)
		if wait, _ := i.ReplicaWait(); wait != 800 {
			t.Errorf("replicas that need 400 ms get %d ms, want 800", wait)
		}

		takeTurns(t, i.Step, []turn{{7300, evInTime, "take"}, {7300, Event{Kind: meanwhile}, ""},
			{7300, msg(MsgResumed), ""}, {7300, Event{Kind: EvWithdrawn}, want}}...)
	}
}

// Writers add a megabyte in each gap, and the link carries a megabyte a second.
func TestBrakeLetsASlowTargetCatchUp(t *testing.T) {
	var hangs bool
	play(t, func(s *scene, change func()) string {
		change()
		b, backlog := &s.export(Replicating).brake, int64(2*farLag)
		b.backlog, b.longest = func() int64 { return backlog }, 5*time.Second
		defer b.release()

		for range 20_000 {
			b.slowDown(backlog, farLag)
			time.Sleep(time.Millisecond)

			b.mu.Lock()
			if !hangs {
				backlog -= 1000
				b.targetAdvanced()
			}
			if !b.frozen {
				backlog += 500_000
			}
			b.mu.Unlock()
			if backlog < farLag {
				return "caught up"
			}
		}

		if backlog > 500_000*int64(20*time.Second/(2*pulseTime)) {
			return "writers ran"
		}
		return "writers were held in vain"
	}, variants{
		{"a slow target", func(*scene) { hangs = false }, "caught up"},
		{"a target that hangs", func(*scene) { hangs = true }, "writers ran"},
	})
}

// roomySocket takes all that is written, as the kernel does for the first megabytes.
type roomySocket struct{ net.Conn }

func (roomySocket) Write(b []byte) (int, error)      { return len(b), nil }
func (roomySocket) SetWriteDeadline(time.Time) error { return nil }
func (roomySocket) Close() error                     { return nil }

// A client writes one megabyte after another, and the target confirms none of them in time.
func TestWritersWaitOnlyOnceForATargetThatHangs(t *testing.T) {
	var between func(*exporter)
	play(t, func(s *scene, change func()) string {
		change()
		x, value := s.export(Replicating), make([]byte, 1<<20)
		x.conn, x.brake.longest = roomySocket{}, 5*time.Second
		x.brake.limit = farLag
		defer x.brake.release()
		held := func() bool {
			x.brake.mu.Lock()
			defer x.brake.mu.Unlock()
			return x.brake.frozen
		}

		longWaits := 0
		for range 10 {
			between(x)
			x.write(value)
			x.slow()

			began := time.Now()
			for held() {
				time.Sleep(time.Millisecond + time.Nanosecond) // never at the instant of a timer of the brake
			}
			if time.Since(began) > stallTime/2 {
				longWaits++
			}
			time.Sleep(2 * minGap)
		}
		return fmt.Sprint("long waits: ", longWaits, ".")
	}, variants{
		{"it hangs", func(*scene) { between = func(*exporter) {} }, "long waits: 1."},
		{"it confirms a little", func(*scene) { between = func(x *exporter) { x.confirmed(x.acked.Load() + 1) } }, "long waits: 3."},
	})
}

// idleTail is a log without changes.
type idleTail struct{ gapped }

func (idleTail) Close() {}

// The exporter's goroutine can see the state failover-granted before it has carried out ActGive.
func TestSourceKeepsItsPlaceInTheLogUntilTheSlotsAreGiven(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.settings.Safe = true
		x := s.export(FailoverPaused)
		x.tail, x.x.drained, x.x.targetRetries = idleTail{}, true, true
		change()

		x.step(msg(MsgFailover))
		x.outcome(time.NewTimer(time.Hour))
		x.obey()
		return fmt.Sprint(x.state(), ", reads the log: ", x.tail != nil)
	}, variants{
		{"the voters agree", (*scene).unchanged, "failover-granted, reads the log: false"},
		{"they are late", func(s *scene) { s.pending = "no majority" }, "replicating, reads the log: true"},
	})
}

func TestSafeTargetWaitsForASlowDisk(t *testing.T) {
	syncTakes := func(d time.Duration) func(*scene) {
		return func(s *scene) {
			s.m.o.SyncFile = func(ctx context.Context) error {
				select {
				case <-ctx.Done():
				case <-time.After(d):
				}
				return ctx.Err()
			}
		}
	}

	play(t, func(s *scene, change func()) string {
		s.settings.Safe = true
		i := s.receive(FailoverRequested)
		i.i.taking = true
		change()

		i.takeGiven()
		return string(i.conn.(*heldConn).out)
	}, variants{
		{"a slow disk", syncTakes(3 * time.Second), "REQUEST-FAILOVER"},
		{"a disk that hangs", syncTakes(time.Hour), "cannot sync"},
	})
}

// A grant is valid only briefly, so the target waits for running commands before it asks, and not afterwards.
func TestSlowCommandAtTheTargetDoesNotUseUpTheGrant(t *testing.T) {
	s := newScene(t)
	i := s.receive(WaitingForPaused)
	i.i.lim.Replicas, i.i.lim.GrantTTL = 0, time.Hour.Milliseconds()
	await := func(want State) {
		t.Helper()
		for began := time.Now(); i.state() != want; time.Sleep(pollEvery) {
			if time.Since(began) > 10*time.Second {
				t.Fatalf("the state is %v, want %v", i.state(), want)
			}
		}
	}

	i.step(msg(MsgPaused))
	await(FailoverRequested)

	s.n.E.Store.LockUndeclared()
	defer s.n.E.Store.UnlockUndeclared()
	i.step(msg(MsgGranted))
	await(Success)
}

func TestTargetHoldsFlushesOnlyWhileItMayGetTheSlots(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		i := s.receive(WaitingForPaused)
		i.i.lim.Replicas = 0
		i.step(msg(MsgPaused))
		time.Sleep(time.Second)

		change()
		time.Sleep(2 * pollEvery)
		return fmt.Sprint("held: ", s.n.E.Gates.Load().SlotsPaused())
	}, variants{
		{"it has asked", (*scene).unchanged, "held: true"},
		{"the source has resumed writes", func(s *scene) { s.m.imports[0].step(msg(MsgResumed)) }, "held: false"},
		{"the source is silent", func(*scene) { time.Sleep(2 * time.Second) }, "held: false"},
	})
}
