package insync

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func member(n byte) Member { return Member{ID: [40]byte{n}, Life: uint64(n)} }

// lead makes a tracker of a primary whose set has the members.
func lead(members ...Member) *Tracker {
	t := &Tracker{}
	for _, m := range members {
		t.Up(m)
	}
	t.Lead(true, members, 0)
	return t
}

func TestClientsWaitForTheSlowestMember(t *testing.T) {
	a, b := member(1), member(2)
	tr := lead(a, b)
	if got := tr.Confirmed(); got != -1 {
		t.Errorf("confirmed %d before any word", got)
	}
	tr.Ack(a.ID, 100)
	tr.Ack(b.ID, 70)
	if got := tr.Confirmed(); got != 70 {
		t.Errorf("confirmed %d, want 70", got)
	}
	tr.Lead(false, []Member{a, b}, 0)
	if got := tr.Confirmed(); got != -1 {
		t.Errorf("a node that does not lead has confirmed %d", got)
	}
	tr.Lead(true, []Member{a, {b.ID, 9}}, 0)
	if got := tr.Confirmed(); got != -1 {
		t.Errorf("confirmed %d with the word of an earlier life", got)
	}
}

// A replica that has caught up is waited for before it is reported, and is not let go before
// the cluster has heard that it fell behind.
func TestAReplicaJoinsAndLeaves(t *testing.T) {
	a, b := member(1), member(2)
	tr := lead(a)
	tr.Ack(a.ID, 1000)
	tr.Up(b)
	tr.Ack(b.ID, 900)
	if tr.Tick(0, 1000) {
		t.Error("a report about a replica that has not confirmed the end of the stream")
	}
	if got := tr.Confirmed(); got != 900 {
		t.Errorf("confirmed %d while a replica joins, want 900", got)
	}
	tr.Ack(b.ID, 1000)
	tr.Tick(100, 1000)
	joined, failing, first := tr.Report()
	if !slices.Equal(joined, []Member{b}) || len(failing) != 0 {
		t.Fatalf("report: joined %v, failing %v", joined, failing)
	}
	tr.Down(b.ID, 200)
	tr.Ack(a.ID, 5000)
	tr.Tick(200+LostPatience, 5000)
	joined, failing, last := tr.Report()
	if len(joined) != 0 || !slices.Equal(failing, [][40]byte{b.ID}) || last == first {
		t.Fatalf("report %d: joined %v, failing %v", last, joined, failing)
	}
	if got := tr.Confirmed(); got != 1000 {
		t.Errorf("confirmed %d although the cluster may count the lost replica, want 1000", got)
	}
	tr.Lead(true, []Member{a}, last)
	tr.Tick(300+LostPatience, 5000)
	if got := tr.Confirmed(); got != 5000 {
		t.Errorf("confirmed %d without the lost replica, want 5000", got)
	}
}

func TestAMemberThatFallsBehindIsReported(t *testing.T) {
	a := member(1)
	tr := lead(a)
	tr.Ack(a.ID, 10)
	for now := int64(0); now <= Patience; now += 100 {
		tr.Tick(now, 11+now)
	}
	if _, failing, _ := tr.Report(); !slices.Equal(failing, [][40]byte{a.ID}) {
		t.Errorf("failing %v after %d ms without a word", failing, Patience)
	}
	tr.Ack(a.ID, 11+Patience)
	tr.Tick(Patience+100, 11+Patience)
	if _, failing, _ := tr.Report(); len(failing) != 0 {
		t.Errorf("failing %v after it has caught up", failing)
	}
}

// Whatever replicas do, nothing is confirmed that a member of the set lacks.
func TestNothingIsConfirmedThatAMemberLacks(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		tr, have, end := &Tracker{}, map[[40]byte]int64{}, int64(1)
		var set []Member
		for now := int64(0); now < 20_000; now += 50 {
			m := member(byte(1 + rnd.IntN(4)))
			switch rnd.IntN(8) {
			case 0:
				tr.Up(m)
			case 1:
				tr.Down(m.ID, now)
			case 2, 3, 4:
				have[m.ID] = end
				tr.Ack(m.ID, end)
			case 5:
				end += int64(rnd.IntN(1000))
			case 6:
				joined, failing, number := tr.Report()
				set = slices.DeleteFunc(slices.Clone(set), func(m Member) bool { return slices.Contains(failing, m.ID) })
				for _, m := range joined {
					if !slices.Contains(set, m) {
						set = append(set, m)
					}
				}
				tr.Lead(true, set, number)
			case 7:
				tr.Tick(now, end)
			}
			for _, m := range set {
				if got := tr.Confirmed(); got > have[m.ID] {
					t.Fatalf("confirmed %d, and member %d has %d", got, m.ID[0], have[m.ID])
				}
			}
		}
	}
}

// A frozen replica is close to the end of a slow stream for a long time. Clients must not wait for it.
func TestAFrozenReplicaDoesNotRejoin(t *testing.T) {
	a, frozen := member(1), member(2)
	tr := lead(a)
	tr.Up(frozen)
	tr.Ack(frozen.ID, 10)
	for now := int64(0); now < 10*Patience; now += 100 {
		end := 11 + now
		tr.Ack(a.ID, end)
		if tr.Tick(now, end); now > Patience && tr.Confirmed() != end {
			t.Fatalf("at %d ms clients wait for the frozen replica", now)
		}
	}
}

func TestPatienceCanBeSet(t *testing.T) {
	a := member(1)
	tr := lead(a)
	tr.SetPatience(5000)
	for now := int64(0); now <= 5000; now += 100 {
		tr.Tick(now, 11+now)
		if _, failing, _ := tr.Report(); len(failing) > 0 != (now == 5000) {
			t.Fatalf("failing %v after %d ms", failing, now)
		}
	}
}

// After a failover, the other replicas have yet to connect to the new primary. Without them in the
// set it would refuse writes. But a dead one must not hold clients up for a long patience.
func TestANewPrimaryWaitsForItsMembersToConnect(t *testing.T) {
	const elected = 60_000
	slow, dead := member(1), member(2)
	tr := &Tracker{}
	tr.SetPatience(30_000)
	tr.Lead(true, []Member{slow, dead}, 0)
	for passed := int64(0); passed < connectPatience; passed += 100 {
		if tr.Tick(elected+passed, 10) {
			t.Fatalf("a member is reported %d ms after the election", passed)
		}
	}
	tr.Up(slow)
	tr.Tick(elected+connectPatience, 10)
	if _, failing, _ := tr.Report(); !slices.Equal(failing, [][40]byte{dead.ID}) {
		t.Errorf("failing %v, want only the member that has not connected", failing)
	}
}
