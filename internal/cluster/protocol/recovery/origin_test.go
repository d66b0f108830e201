package recovery

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// owners stands for a cluster without open slots or safe writes.
type owners map[int]*node

func (o owners) Owner(slot int) *node  { return o[slot] }
func (owners) ImportingFrom(int) *node { return nil }
func (owners) InSet() bool             { return false }

func TestReplicaJudgesFilesWithoutAnOriginByTheirKeys(t *testing.T) {
	b := parttest.New("ra", membership.Neighbours{})
	b.Replicate('r', 'a')
	b.Node('r').Shard, b.Node('a').SlotCount = parttest.ID('c'), 1
	var guard Guard
	o := owners{0: b.Node('a')}
	guard.Init(&b.Env, &b.Out, &b.Members.Table, &b.Members.Links, Neighbours{Slots: o, Markers: o, Shard: o})
	for keys, want := range map[[2]int]model.DataVerdict{{9, 1}: model.DataOwn, {1, 9}: model.DataDoubtful, {0, 9}: model.DataForeign} {
		b.Keys[0], b.Keys[1] = keys[0], keys[1]
		if got := guard.JudgeData(model.Origin{}); got != want {
			t.Errorf("%d keys of its shard and %d others: %v, want %v", keys[0], keys[1], got, want)
		}
	}
	if guard.AcceptData() == nil {
		t.Error("a replica takes CLUSTER ACCEPTDATA")
	}
}
