package byslot

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/labtest"
)

func redisNote(operation, state string) string {
	return jobN + ":" + nodeA + ":" + nodeB + ":" + operation + ":" + state + ":10-20 3300-3300"
}

func TestParseNote(t *testing.T) {
	n, ok := parseNote(redisNote("import", "connecting"))
	if !ok || n.task != jobN || n.source != nodeA || !n.imports || n.job != "" || n.slots.String() != "10-20 3300-3300" {
		t.Errorf("parseNote = %+v, %v", n, ok)
	}
	j := Job{Name: nodeA, Task: jobN, Source: nodeB, Target: nodeA, Slots: someSlots(7), State: Cancelled}
	if n, ok = parseNote(j.note()); !ok || n.job != j.Name || n.imports || n.state != taskFailed || n.slots != j.Slots {
		t.Errorf("parseNote(%q) = %+v, %v", j.note(), n, ok)
	}
	for _, bad := range []string{"", "a:b:c:import:x", "a:b:c:import:x:", "a:b:c:move:x:1-2", "a:b:c:import:x:2-1", "a:b:c:import:x:1", "a:b:c:import:x:1-16384"} {
		if _, ok := parseNote(bad); ok {
			t.Errorf("parseNote(%q) succeeds", bad)
		}
	}
}

// A replica of a Redis hides the slots of an import for as long as their keys may be incomplete, and
// passes the note on in its snapshots meanwhile.
func TestNotesOfRedis(t *testing.T) {
	hear := func(operation, state string) func(*Mover) {
		return func(m *Mover) { m.hearNote(redisNote(operation, state)) }
	}
	sync := func(text string) func(*Mover) { return func(m *Mover) { m.SyncedNote(text) } }
	tick := func(m *Mover) { m.tickTracked(true) }
	begin := hear("import", "connecting")
	for _, tt := range []struct {
		name   string
		steps  []func(*Mover)
		hidden bool
	}{
		{"it begins", []func(*Mover){begin, tick}, true},
		{"it completes", []func(*Mover){begin, hear("import", "completed")}, false},
		{"it fails, and TRIMSLOTS is still to come", []func(*Mover){begin, hear("import", "failed")}, true},
		{"it fails, and the slots are empty", []func(*Mover){begin, hear("import", "failed"), tick}, false},
		{"it is tried again", []func(*Mover){begin, hear("import", "failed"), begin, tick}, true},
		{"the primary has another task", []func(*Mover){begin, hear("migrate", "wait-rdbchannel")}, false},
		{"a full sync has it", []func(*Mover){sync(redisNote("import", "accumulate-buffer")), tick}, true},
		{"a full sync lacks it", []func(*Mover){begin, sync("")}, false},
	} {
		n := labtest.New(t, labtest.NewDisk(), 64<<20)
		m := New(Options{Engine: n.E, Log: n.Log, Cluster: new(oneOwner), Settings: func() Settings { return Settings{NodeTimeout: time.Second} }})
		for _, step := range tt.steps {
			step(m)
		}
		if hidden, passed := n.E.Store.SlotHidden(3300), m.ImportNote() != ""; hidden != tt.hidden || passed != tt.hidden || m.Imports(3300) != tt.hidden {
			t.Errorf("%s: hidden %v, in snapshots %v, want %v", tt.name, hidden, passed, tt.hidden)
		}
		n.Close()
	}
}

// With Redis's messages, a source that has heard nothing by its timeout keeps the slots against a
// late claim, and a target gives up rather than take slots that its replicas lack, or too late.
func TestHandOverWithRedisMessages(t *testing.T) {
	lim := limits(60_000, 2000)
	j := job()
	j.Redis = true
	x := NewExport(j, lim, Times{})
	x.State, x.frozen = FailoverGranted, true
	if acts := x.Step(Times{}, Event{Kind: EvCancel}); len(acts) != 0 || !x.Frozen() {
		t.Errorf("a cancel after STREAM-EOF leads to %v", acts)
	}
	if acts := x.Step(Times{Mono: lim.Hold + 1}, Event{Kind: EvTick}); x.State != Failed || acts[0].Kind != ActRevoke {
		t.Errorf("the timeout leads to %v, %v", x.State, acts)
	}
	for _, tt := range []struct {
		name       string
		replicated bool
		at         int64
		want       State
	}{
		{"in time", true, 100, FailoverGranted},
		{"the replicas are late", false, 100, CleaningUp},
		{"the source may have resumed", true, 501, CleaningUp},
	} {
		i := NewImport(j, lim, Times{})
		i.State = WaitingForPaused
		i.Step(Times{}, Event{Kind: EvMsg, Msg: &Msg{Kind: MsgPaused, Left: 500}})
		i.Step(Times{Mono: tt.at}, Event{Kind: EvReplicated, Flag: tt.replicated})
		if i.Step(Times{Mono: tt.at}, Event{Kind: EvMsg, Msg: &Msg{Kind: MsgGranted}}); i.State != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, i.State, tt.want)
		}
	}
}
