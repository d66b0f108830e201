package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The replica is at offset 100 of history A, and the paused primary announces 90.
func TestManualFailoverComparesOffsetsOfOneHistory(t *testing.T) {
	at90 := func(id, prev string, fork uint64) *model.ReplicaStatus {
		return &model.ReplicaStatus{Position: model.Position{ID: id, Offset: 90, Changed: 90, PrevID: prev, Fork: fork, HasKeys: true}}
	}
	for _, tt := range []struct {
		name             string
		linkUp, stopping bool
		primary          *model.ReplicaStatus // nil: it does not tell
		stands           bool
	}{
		{name: "the link is up", linkUp: true, stands: true},
		{name: "the replica is shutting down", linkUp: true, stopping: true},
		{name: "nothing is known"},
		{name: "the history is the same", primary: at90("A", "", 0), stands: true},
		{name: "the primary has written since a fork", primary: at90("B", "A", 50)},
		{name: "the primary has only restarted", primary: at90("B", "A", 90), stands: true},
		{name: "the histories are unrelated", primary: at90("C", "B", 50)},
	} {
		l := newLab(t, []labNode{
			{name: "r", flags: model.FlagReplica, primary: "a"},
			{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		})
		local := model.Local{ReplOffset: 100, Position: model.Position{ID: "A", Offset: 100, Changed: 100}, PrimaryLinkUp: tt.linkUp}
		l.step(local)
		l.admin(model.Failover{})
		if local.Stopping = tt.stopping; tt.stopping {
			l.step(local)
			if l.m.promoteSelf(model.Failover{Mode: model.FailoverTakeover}) == nil {
				t.Errorf("%s: it takes over", tt.name)
			}
		}
		paused := l.msg("a", model.TypePing)
		paused.MFlags, paused.Offset = paused.MFlags|model.MFlagPaused, 90
		l.recv("a", paused)
		if tt.primary != nil {
			answer := l.msg("a", model.TypeModule)
			answer.Module = &model.Module{ID: model.PeerModule, Kind: model.PeerStatus, Payload: model.AppendStatus(nil, 1, *tt.primary)}
			l.recv("a", answer)
		}
		l.step(local)
		if stands := len(l.sentOf(model.TypeAuthRequest)) > 0; stands != tt.stands {
			t.Errorf("%s: the replica stands: %v", tt.name, stands)
		}
	}
}
