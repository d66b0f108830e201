package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// What a primary sent while it was cut off may arrive after its death: a set without its replica, and a
// request to lead. The replica takes over all the same.
func TestLastWordsOfADeadPrimary(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[0].m
	alone := p.safe.Shard.OwnSet().With([]model.Member{{ID: p.self.ID, Life: p.safe.Shard.Life()}}, true)
	w.crash(0)
	for _, voter := range w.peers[1:3] {
		voter.m.nodes.NewEpoch()
		*voter.m.safe.Voter.Promises().Records.Of(&alone.Shard).Set = *alone
		voter.m.safe.Voter.NoteVote(voter.m.node(w.id(0)), voter.m.nodes.CurrentEpoch())
	}
	w.restart(0)
	w.until(20000, "the replica leads", func() bool { return w.peers[3].m.self.IsPrimary() && w.peers[3].m.safe.Leader.Confirmed() })
	if gaps := w.peers[0].m.View().Safe.Gaps + w.peers[3].m.View().Safe.Gaps; gaps != 0 {
		t.Errorf("%d gaps", gaps)
	}
}
