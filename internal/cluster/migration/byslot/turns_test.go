package byslot

import (
	"context"
	"errors"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// The source grants nothing before it has paused its writers and sent their last writes.
func TestSourceRefusesRequestsOutOfTurn(t *testing.T) {
	for _, state := range []State{Snapshotting, WaitingToPause, FailoverPaused} {
		for _, request := range []Event{msg(MsgPause), msg(MsgResume), msg(MsgFailover)} {
			x := toState(t, state)
			if x.Step(at(2), request); x.State != Failed || x.Frozen() {
				t.Errorf("%v in state %s leads to %s", request.Msg.Kind, state, x.State)
			}
		}
	}
}

func TestTargetGivesUpHalfASnapshot(t *testing.T) {
	for name, ev := range map[string]Event{"a grant": msg(MsgGranted), "a pause": msg(MsgPaused), "silence": {Kind: EvTick}, "a failed wait": {Kind: EvAwaited}} {
		i := NewImport(job(), testLimits, at(0))
		i.Step(at(1), msg(MsgAck))
		if i.Step(at(2+testLimits.Silence), ev); i.State != CleaningUp || i.unheard != (ev.Kind == EvTick) {
			t.Errorf("after %s: state %s, keys set aside: %v", name, i.State, i.unheard)
		}
	}
}

func TestTargetClaimsNothingAfterAFlushOrAFailedSync(t *testing.T) {
	n, slots := labtest.New(t, labtest.NewDisk(), 16<<20), someSlots(7)
	n.Serve()
	defer n.Close()
	for line, syncErr := range map[string]error{"FLUSHALL": nil, "PING": errors.New("no space")} {
		m, flushes := New(Options{Engine: n.E, Log: n.Log, SyncFile: func(context.Context) error { return syncErr }}), n.E.Flushes()
		n.Client().Do(line)
		var outcome Event
		if m.take(&slots, nodeA, flushes, 60_000, func(ev Event) { outcome = ev }); outcome.Kind != EvRefused {
			t.Errorf("after %s: %+v", line, outcome)
		}
	}
}

func TestFilterStopsWhenADatabaseChangesItsSlot(t *testing.T) {
	slots := someSlots(7)
	if _, err := newFilter(command.NewTable(), &slots, 2).feed(nil, resp.AppendCommand(nil, words("PINDB 1 7")...)); !errors.Is(err, errPins) {
		t.Errorf("got %v, want %v", err, errPins)
	}
}
