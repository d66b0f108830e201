package gate

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/command"
)

// TestReasonsToWait in package engine tests the rules with real commands.

func newTable() (t *Table, resumes *int) {
	resumes = new(int)
	return &Table{OnResume: func() { *resumes++ }}, resumes
}

func woken(w Wait) bool {
	select {
	case <-w.Changed:
		return true
	default:
		return false
	}
}

func TestEveryReasonHasARule(t *testing.T) {
	for r := ClientPause; r < endOfReasons; r++ {
		if row := rules[r]; row.closes == 0 || row.closes&^pauseGates != 0 || row.link == 0 || row.info == "" {
			t.Errorf("reason %d has the rule %+v", r, row)
		}
	}
}

func TestSecondPauseNeverWeakensTheFirst(t *testing.T) {
	table, _ := newTable()
	table.Pause(Pause{Reason: ClientPause, All: true, UntilNanos: 100}, 0)
	table.Pause(Pause{Reason: ClientPause, UntilNanos: 10}, 0)
	table.Pause(Pause{Reason: DatabasePause, ID: 3, UntilNanos: 900}, 0)
	table.Pause(Pause{Reason: Failover, UntilNanos: 150}, 0)
	want := func(now int64, status string) {
		t.Helper()
		table.Expire(now)
		if got := fmt.Sprint(table.Status(now)); got != status {
			t.Errorf("at %d: %s, want %s", now, got, status)
		}
	}
	want(60, "{client_pause all 40 [3]}")

	table.Pause(Pause{Reason: ClientPause, UntilNanos: 200}, 100) // the first is over
	want(100, "{client_pause write 100 [3]}")
	want(200, "{database_pause none 0 [3]}")
	want(900, "{none none 0 []}")
	if g := table.Load(); g != 0 {
		t.Errorf("the gates %b stay closed", g)
	}
}

func TestCommandIsJudgedByItsReading(t *testing.T) {
	table, _ := newTable()
	write := &Request{Access: Writes}
	table.PauseSlots(SlotMigration, &Slots{1})
	before := table.Load()
	table.Pause(Pause{Reason: Failover, UntilNanos: Forever}, 0)
	_, waits := table.Check(before, write)
	if waits {
		t.Error("a pause stops a command that was admitted before it")
	}

	during := table.Load()
	table.Resume(Failover)
	w, waits := table.Check(during, write)
	if !waits || w != (Wait{}) {
		t.Errorf("a write that read the role during a failover gets %v, %+v; want it to ask again at once", waits, w)
	}
}

func TestResumingSlotsWakesOnlyTheirWaiters(t *testing.T) {
	table, resumes := newTable()
	table.Pause(Pause{Reason: DatabasePause, UntilNanos: Forever}, 0)
	for want, access := range []Access{Writes, Writes | Blocked} {
		table.PauseSlots(SlotMigration, &Slots{1})
		forSlot, _ := table.Check(table.Load(), &Request{Access: access, Keys: []command.Key{{}}})
		forBoth, _ := table.Check(table.Load(), &Request{Access: access, Keys: []command.Key{{}}, DBs: []int{0}})

		table.ResumeSlots(SlotMigration, &Slots{1})
		table.Expire(1)
		if !woken(forSlot) || woken(forBoth) || *resumes != want {
			t.Errorf("woken: %v and %v, with %d calls of OnResume; want true, false and %d", woken(forSlot), woken(forBoth), *resumes, want)
		}
	}
}

func TestMigrationsDoNotStarveAScript(t *testing.T) {
	table, _ := newTable()
	migrate := &Request{Access: Writes | PausesSlots, Keys: []command.Key{{Slot: 9}}}
	for range 2 {
		table.PauseSlots(KeyMigration, &Slots{1})
		_, before := table.Check(table.Load(), migrate)
		table.Check(table.Load(), &Request{Access: Writes | AnyKey})
		_, after := table.Check(table.Load(), migrate)
		if before || !after {
			t.Errorf("a second MIGRATE waits before the script: %v, and after it: %v", before, after)
		}
		table.ResumeSlots(KeyMigration, &Slots{1})
	}
}

func TestResumeOneLeavesTheOtherPausesOfItsReason(t *testing.T) {
	table, _ := newTable()
	for id := range int64(2) {
		table.Pause(Pause{Reason: OpenWatches, ID: id, UntilNanos: Forever}, 0)
	}
	for id, want := range []bool{true, false} {
		table.ResumeOne(OpenWatches, int64(id))
		if got := table.Paused(OpenWatches); got != want {
			t.Errorf("after the end of pause %d, Paused is %v", id, got)
		}
	}
}
