package cluster

import "testing"

func TestWhichSetFollows(t *testing.T) {
	a, b, c := NodeID{'a'}, NodeID{'b'}, NodeID{'c'}
	r := record{set: &InSync{Term: 5, Leader: b, Number: 3, Members: []Member{{ID: a}, {ID: b}}}}
	for _, tt := range []struct {
		name string
		set  InSync
		want bool
	}{
		{"a higher number", InSync{Term: 5, Leader: b, Number: 4}, true},
		{"a lower number", InSync{Term: 5, Leader: b, Number: 2}, false},
		{"an earlier term", InSync{Term: 4, Leader: b, Number: 9, Settled: true}, false},
		{"a later term of members", InSync{Term: 6, Leader: a, Number: 1, Members: []Member{{ID: a}}}, true},
		{"a later term of a stranger", InSync{Term: 6, Leader: c, Number: 1, Members: []Member{{ID: c}}}, false},
		{"the same, recorded by a majority", InSync{Term: 6, Leader: c, Number: 1, Settled: true, Members: []Member{{ID: c}}}, true},
		{"a rival with a lower id", InSync{Term: 5, Leader: a, Number: 1, Settled: true}, true},
		{"a rival with a higher id", InSync{Term: 5, Leader: c, Number: 9, Settled: true}, false},
	} {
		if got := r.follows(&tt.set); got != tt.want {
			t.Errorf("%s: follows = %v", tt.name, got)
		}
	}
}

// A voter widens a set that is without a shard's primary for that primary alone, and not under a lease.
func TestOutdatedSet(t *testing.T) {
	w := safeCluster(t)
	m, primary, replica := w.peers[1].m, w.sees(1, 0), w.sees(1, 3)
	older := m.records.of(&primary.shard).set
	known := older.with([]Member{{ID: NodeID{'x'}}}, true)
	m.keep(known)
	admits := func(n *node, set *InSync) bool {
		m.hearOutdated(n, set)
		return m.records.of(&primary.shard).set.has(n.id)
	}
	if admits(primary, known) {
		t.Fatal("admitted under a lease")
	}
	clear(m.leases)
	if admits(primary, older) || admits(replica, known) {
		t.Fatal("admitted by naming another set, or without slots")
	}
	if !admits(primary, known) {
		t.Error("the primary is not admitted")
	}
}

// What a primary sent while it was cut off may arrive after its death: a set without its replica, and a
// request to lead. The replica takes over all the same.
func TestLastWordsOfADeadPrimary(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[0].m
	alone := p.ownSet().with([]Member{{p.self.id, p.life}}, true)
	w.crash(0)
	for _, voter := range w.peers[1:3] {
		voter.m.currentEpoch++
		voter.m.records.set(alone.Shard, record{alone, voter.m.currentEpoch})
	}
	w.restart(0)
	w.until(20000, "the replica leads", func() bool { return w.peers[3].m.self.isPrimary() && w.peers[3].m.confirmed() })
	if gaps := w.peers[0].m.gaps + w.peers[3].m.gaps; gaps != 0 {
		t.Errorf("%d gaps", gaps)
	}
}
