package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Whichever of the two has the smaller ID: the standby stays, and so does the only replica that could take over.
func TestReplicaMigrationLeavesStandbysAlone(t *testing.T) {
	for _, standby := range []int{3, 4} {
		w := newCluster(t, []int{2, 1, 1}, func(i int, s *model.Settings) { s.ReplicaNoFailover = i == standby })
		w.run(2 * testTimeout)
		w.crash(5)
		w.run(20 * testTimeout)
		for _, i := range []int{3, 4} {
			if p := w.peers[i].m.self.Primary; p == nil || p.ID != w.id(0) {
				t.Errorf("with standby %d, replica %d has moved", standby, i)
			}
		}
	}
}

// No standby stands for election, so the list would be lost with them. If the primary has their setting too, they are no second site.
func TestStandbysVoteOnlyBesideAPrimaryWithTheirSetting(t *testing.T) {
	for _, primaryToo := range []bool{true, false} {
		w := newCluster(t, []int{2}, func(i int, s *model.Settings) { s.ReplicaNoFailover = i > 0 || primaryToo })
		w.peers[0].must(model.SetVoters{Auto: true})
		w.run(10 * testTimeout)
		if listed := w.peers[0].m.quorum.Voters.Listed(); listed != primaryToo {
			t.Errorf("the primary has the setting: %v; there is a list of voters: %v", primaryToo, listed)
		}
	}
}
