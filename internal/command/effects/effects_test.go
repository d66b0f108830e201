package effects_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/locking"
	"github.com/skeindb/skein/internal/command/pubsub"
	"github.com/skeindb/skein/internal/testkit/testrequest"
)

// lab is one recorder, with a log and a subscriber that write to the same trace.
type lab struct {
	*testrequest.Kit
	hub       effects.Hub
	server    admit.Server
	recorder  effects.Recorder
	ctx       command.Ctx
	terms     admit.Terms
	held      locking.Held
	confirmed chan bool
	trace     []string
}

func newLab(t *testing.T) *lab {
	l := &lab{Kit: testrequest.New(t), confirmed: make(chan bool)}
	l.server = admit.Server{Store: l.Store, Env: l.Env, Gates: new(gate.Table)}
	l.server.Init()
	l.hub = effects.Hub{Store: l.Store, Env: l.Env, Admission: &l.server, PubSub: new(pubsub.Broker), AwaitConfirmation: func() bool { return <-l.confirmed }}
	l.hub.Init()
	l.hub.SetLog(l)
	l.hub.SetLogOn(true)
	l.hub.PubSub.Forward = func(_ bool, _, text []byte) { l.trace = append(l.trace, "message "+string(text)) }

	locks, batch := new(locking.Table), new(effects.Batch)
	locks.Init(l.Store, l.hub.AnyBlocked)
	l.held.Init(locks)
	batch.Init(&l.hub)
	l.recorder.Init(&l.hub, new(clients.Client), &l.ctx, &l.terms, &l.held)
	l.recorder.SetBatch(batch)
	l.server.Read(&l.terms)
	return l
}

// Append implements effects.Log.
func (l *lab) Append(_, _ int, cmds []byte) (end int64) {
	words := slices.DeleteFunc(strings.Fields(string(cmds)), func(w string) bool { return w[0] == '*' || w[0] == '$' })
	l.trace = append(l.trace, strings.Join(words, " "))
	return int64(len(l.trace))
}

// run runs a command under its locks.
func (l *lab) run(line string) {
	r := l.Command(line)
	l.ctx = *r.Ctx
	l.ctx.LogOn = true
	l.held.Try(r, locking.Options{})
	defer l.held.Unlock()

	l.recorder.Pending.NoteFlags(r.Spec.Flags)
	r.Spec.Run(&l.ctx)
	l.recorder.Commit()
	l.recorder.EndDeferring()
}

func (l *lab) want(t *testing.T, trace ...string) {
	t.Helper()
	if !slices.Equal(l.trace, trace) {
		t.Errorf("got %q, want %q", l.trace, trace)
	}
}

func TestOnlyAChangeMakesRepliesWaitForTheLog(t *testing.T) {
	l := newLab(t)
	p := &l.recorder.Pending
	l.run("DEL missing")
	if p.Logged() {
		t.Error("a write without a change is logged")
	}

	l.run("SET k v")
	l.want(t, "SET k v")
	logged := p.Logged()
	p.Clear()
	if !logged || p.Logged() || p.Offset() != 1 {
		t.Errorf("logged %v, after Clear %v, offset %d", logged, p.Logged(), p.Offset())
	}
}

func TestUnitIsOneEntryAndItsMessagesFollow(t *testing.T) {
	for _, lost := range []bool{false, true} {
		l := newLab(t)
		l.recorder.BeginUnit()
		l.run("SET a 1")
		l.recorder.Publish(false, []byte("c"), []byte("m"))
		l.run("SET b 2")
		l.want(t)

		l.recorder.EndUnit(lost)
		if lost {
			l.want(t, "MULTI SET a 1 SET b 2 EXEC")
		} else {
			l.want(t, "MULTI SET a 1 SET b 2 EXEC", "message m")
		}
	}
}

func TestDeferredEntryKeepsItsPlaceInTheLog(t *testing.T) {
	l := newLab(t)
	l.recorder.SetMore(true)
	l.recorder.AllowDeferring(true)
	l.run("SET a 1")
	l.want(t)
	if !l.recorder.Pending.Logged() {
		t.Error("its reply would not wait")
	}

	l.run("SET b 2")
	l.want(t, "SET a 1", "SET b 2")
}

// Readers wait for the end of the log, which must have every change that they may have seen.
func TestSafeWriteIsNotDeferred(t *testing.T) {
	l := newLab(t)
	l.recorder.Pending.RequireConfirmation(l.terms.Generation)
	l.recorder.SetMore(true)
	l.recorder.AllowDeferring(true)
	l.run("SET a 1")
	l.want(t, "SET a 1")
}

func TestMessageAfterASafeWriteLeavesOnlyIfThatIsConfirmed(t *testing.T) {
	for _, tt := range []struct{ confirmed, replaced, sent bool }{{true, false, true}, {false, false, false}, {true, true, false}} {
		l := newLab(t)
		l.recorder.Pending.RequireConfirmation(l.terms.Generation)
		l.run("SET k v")
		l.recorder.Publish(false, []byte("c"), []byte("m"))
		l.recorder.PostNotices()
		l.want(t, "SET k v")

		if tt.replaced {
			l.server.EndGeneration()
		}
		l.confirmed <- tt.confirmed
		<-l.recorder.Pending.NoticesSent()
		if sent := len(l.trace) == 2; sent != tt.sent {
			t.Errorf("%+v: %q", tt, l.trace)
		}
	}
}

func TestRecentWritesGrowOnlyOnce(t *testing.T) {
	var w effects.RecentWrites
	w.Begin(0)
	w.LastOf(nil)
	w.Grow()
	if n := testing.AllocsPerRun(10, w.Grow); n != 0 {
		t.Errorf("each batch of the stream allocates %v times", n)
	}
}
