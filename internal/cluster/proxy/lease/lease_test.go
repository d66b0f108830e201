package lease

import (
	"testing"
	"time"
)

const s, ms = time.Second, time.Millisecond

func TestClockFollowsTheOwner(t *testing.T) {
	var c Clock
	start := time.Now()
	for _, tt := range []struct {
		name                                string
		reading, asked, heard, want, missed time.Duration
	}{
		{"the first reading counts from its arrival", 100 * s, 0, 10 * ms, 100 * s, 0},
		{"a slow answer does not set it back", 101 * s, s, 9 * s, 109*s - 11*ms, 0},
		{"the owner's clock has stood still", 102 * s, 20 * s, 20 * s, 102 * s, 0},
		{"this clock has stood still", 133 * s, 21 * s, 21 * s, 133 * s, 30 * s},
		{"an overtaken reading is ignored", 102 * s, 20 * s, 22 * s, 134 * s, 0},
	} {
		missed := c.Observe(tt.reading, start.Add(tt.asked), start.Add(tt.heard))
		if got := c.At(start.Add(tt.heard)); got != tt.want || missed != tt.missed {
			t.Errorf("%s: it reads %v and has missed %v, want %v and %v", tt.name, got, missed, tt.want, tt.missed)
		}
	}
}

type session struct{ last string }

func (s *session) Withdraw()    { s.last = "withdrawn" }
func (s *session) Dismiss()     { s.last = "dismissed" }
func (s *session) Kill()        { s.last = "killed" }
func (s *session) Closed() bool { return s.last == "dismissed" || s.last == "killed" }

func TestSilentHolderLosesItsWaitersAndThenItsLinks(t *testing.T) {
	var grants Grants
	var silent, live, givenUp session
	a, b := grants.Add("a", 1, &silent, 0, 6*s), grants.Add("b", 2, &live, 0, 6*s)
	grants.Add("b", 3, &givenUp, 0, 6*s)
	states := map[time.Duration]string{3 * s: "", 4 * s: "withdrawn", 7 * s: "withdrawn", 8 * s: "dismissed"}
	for now := s; now < 10*s; now += s {
		grants.Renew(a, now, 0, 6*s, nil) // it was sent long ago
		grants.Renew(b, now, now-s, 6*s, []int64{1, 3})
		grants.Sweep(now, s)
		if want, ok := states[now]; ok && silent.last != want {
			t.Errorf("after %v the link is %q, want %q", now, silent.last, want)
		}
	}
	if live.last != "" || givenUp.last != "killed" || len(grants.byHolder) != 1 {
		t.Errorf("the other links are %q and %q, with %d leases", live.last, givenUp.last, len(grants.byHolder))
	}
}

func TestBusyProcessHasNotStalled(t *testing.T) {
	var stalls Stalls
	for now := 500 * ms; now < 10*s; now += 500 * ms {
		stalls.Ran(now)
	}
	busy := stalls.Tick(10*s, 5*s)
	stalls.Ran(20 * s)
	woken := stalls.Tick(20*s, 5*s)
	if busy != NoStall || woken != LongStall {
		t.Errorf("a late tick gives %d and a real stall %d", busy, woken)
	}
}

func TestStallIsSeenBeforeAndAfterTheNextTick(t *testing.T) {
	for gap, want := range map[time.Duration]Stall{900 * ms: NoStall, 4 * s: ShortStall, 5 * s: LongStall} {
		var stalls Stalls
		before := stalls.Since(0, gap, 5*s)
		stalls.Tick(gap, 5*s)
		after, newcomer := stalls.Since(0, gap+ms, 5*s), stalls.Since(gap+ms, gap+ms, 5*s)
		if before != want || after != want || newcomer != NoStall {
			t.Errorf("a gap of %v gives %d, %d and %d, want %d twice and none", gap, before, after, newcomer, want)
		}
	}
}
