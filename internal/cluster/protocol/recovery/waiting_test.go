package recovery

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// inCharge stands for safe writes that keep the recovery from ending.
type inCharge struct {
	healthy
	awaitsMember bool
}

func (inCharge) TickRecovery() bool   { return true }
func (c inCharge) AwaitsMember() bool { return c.awaitsMember }

// A primary looks ready if only the start of another node can end its wait, but keeps its data closed.
func TestPrimaryAnswersWhileItWaitsForOtherNodes(t *testing.T) {
	for _, tt := range []struct {
		name     string
		majority bool
		copies   Copies
		want     bool
	}{
		{"the voters are down", false, healthy{}, true},
		{"only an operator is missing", true, healthy{}, false},
		{"safe writes, and the voters are down", false, inCharge{}, true},
		{"safe writes, and a member is down", true, inCharge{awaitsMember: true}, true},
		{"safe writes, and all nodes run", true, inCharge{}, false},
	} {
		b := parttest.New("ar", membership.Neighbours{})
		b.Replicate('r', 'a')
		var guard Guard
		guard.Init(&b.Env, &b.Out, &b.Members.Table, &b.Members.Links, Neighbours{Majority: reach(tt.majority), Voters: healthy{}, Copies: tt.copies})
		guard.Start(atOffset(100, true))
		newer := model.ReplicaStatus{Position: atOffset(101, true), NoFailover: true}
		guard.record(b.Node('r'), &replicaAnswer{ReplicaStatus: newer, at: b.Env.Now.Mono}, model.Probed{})

		for _, step := range []struct {
			after model.Millis
			want  bool
		}{{MinReplicaWait - 1, false}, {1, tt.want}, {LogPeriod, tt.want}} {
			b.Env.Now.Mono += step.after
			guard.Tick()
			if v := guard.View(); v.Waiting != step.want || !v.Loading {
				t.Errorf("%s: %+v, want Waiting %v", tt.name, v, step.want)
			}
		}
	}
}

// Members that have forgotten a shard still answer its nodes, but never elect one.
func TestPrimaryAnswersIfItsReplicaIsNotElected(t *testing.T) {
	b := parttest.New("ar", membership.Neighbours{})
	b.Replicate('r', 'a')
	guard := newGuard(b, true)
	guard.Start(atOffset(100, true))
	newer := model.ReplicaStatus{Position: atOffset(101, true)}
	guard.record(b.Node('r'), &replicaAnswer{ReplicaStatus: newer, at: b.Env.Now.Mono}, model.Probed{})

	for _, step := range []struct {
		after model.Millis
		want  bool
	}{{0, false}, {HandOverPatience - 1, false}, {1, true}} {
		b.Env.Now.Mono += step.after
		guard.Tick()
		if v := guard.View(); v.Waiting != step.want || !v.Loading {
			t.Errorf("%+v, want Waiting %v", v, step.want)
		}
	}
}

// The node must remember through a restart that it may have given up a replica's newer data, but not that it has merely served.
func TestRecoveryTellsWhetherItHasOverruledAReplica(t *testing.T) {
	for _, tt := range []struct {
		name            string
		replica         model.ReplicaStatus
		accepted, wants bool
	}{
		{"it is level", model.ReplicaStatus{Position: atOffset(100, true), Restarted: true}, false, false},
		{"it was flushed", model.ReplicaStatus{Position: atOffset(101, true), Keys: 1, Restarted: true, KeepsCopy: true}, false, true},
		{"it gives no answer", model.ReplicaStatus{}, false, true},
		{"an operator has chosen", model.ReplicaStatus{Position: atOffset(101, true)}, true, true},
	} {
		b := parttest.New("ar", membership.Neighbours{})
		b.Replicate('r', 'a')
		b.Keys[0] = 100
		guard := newGuard(b, true)
		guard.Start(atOffset(100, true))
		guard.Tick()
		b.Env.Now.Mono += 3 * HandOverTime
		if tt.replica.ID != "" {
			guard.record(b.Node('r'), &replicaAnswer{ReplicaStatus: tt.replica, at: b.Env.Now.Mono}, model.Probed{})
		}
		if tt.accepted {
			guard.AcceptData()
		}

		guard.Tick()
		if v := guard.View(); v.Active || v.Overruled != tt.wants {
			t.Errorf("%s: %+v", tt.name, v)
		}
	}
}
