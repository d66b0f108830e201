package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestJudgeData(t *testing.T) {
	const own, other = 0, model.SlotCount - 1
	for _, tt := range []struct {
		name string
		from model.Origin
		keys map[int]int
		want model.DataVerdict
	}{
		{"its shard, under an earlier primary, during an import", model.Origin{Shard: nid("5b"), Primary: nid("e")}, map[int]int{own: 1, other: 9}, model.DataOwn},
		{"its primary, whose shard ID has changed", model.Origin{Shard: nid("e"), Primary: nid("b")}, map[int]int{other: 9}, model.DataOwn},
		{"a shard whose slots have all moved here", model.Origin{Shard: nid("e"), Primary: nid("e")}, map[int]int{own: 9}, model.DataForeign},
		{"another shard, without keys", model.Origin{Shard: nid("c"), Primary: nid("c")}, nil, model.DataForeign},
		{"no origin, and few foreign keys", model.Origin{}, map[int]int{own: 9, other: 1}, model.DataOwn},
		{"no origin, and mostly foreign keys", model.Origin{}, map[int]int{own: 1, other: 9}, model.DataDoubtful},
		{"no origin, and only foreign keys", model.Origin{}, map[int]int{other: 9}, model.DataForeign},
	} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagMyself | model.FlagReplica, primary: "b"},
			{name: "b", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
			{name: "c", flags: model.FlagPrimary, epoch: 2, slots: third(2)},
		})
		l.keys = tt.keys
		if got := l.m.JudgeData(tt.from); got != tt.want {
			t.Errorf("%s: JudgeData = %d, want %d", tt.name, got, tt.want)
		}
		l.admin(model.Failover{Mode: model.FailoverTakeover})
		if drop, ok := taskOf[model.DropSlotKeys](l); ok != (tt.keys[other] > 0) || ok && (!drop.Unmoved || drop.Slots.Len() != 1) {
			t.Errorf("%s: after a promotion, the keys of other shards are dropped by %+v", tt.name, drop)
		}
	}
}
