package proxy

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestConditionOfAReplica(t *testing.T) {
	for _, tt := range []struct {
		name             string
		primary, sibling model.Flags
		state            uint8
		seconds          time.Duration
		want             condition
	}{
		{"all is well", 0, 0, model.StateOK, 0, serving},
		{"the other replica has failed", 0, model.FlagFail, model.StateOK, 0, serving},
		{"the primary is suspected", model.FlagPFail, 0, model.StateOK, 6, failingOver},
		{"the election runs", model.FlagFail, 0, model.StateFail, 12, failingOver},
		{"nobody takes over", model.FlagFail, 0, model.StateFail, 16, clusterDown},
		{"only the client port is blocked", 0, 0, model.StateOK, 11, cutOff},
		{"it is alone", model.FlagPFail, model.FlagPFail, model.StateFail, 5, clusterDown},
		{"it is starting", 0, 0, model.StateFail, 0, clusterDown},
	} {
		primary := &model.NodeView{ID: model.NodeID{1}, Flags: tt.primary, Slots: allSlots()}
		v := &model.View{State: tt.state, Nodes: []*model.NodeView{{Primary: primary.ID}, primary, {Flags: tt.sibling}}}
		if got := judge(v, 5*time.Second, func(*model.NodeView) time.Duration { return tt.seconds * time.Second }); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
