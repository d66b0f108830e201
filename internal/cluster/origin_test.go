package cluster

import "testing"

func TestJudgeData(t *testing.T) {
	const own, other = 0, SlotCount - 1
	for _, tt := range []struct {
		name string
		from Origin
		keys map[int]int
		want DataVerdict
	}{
		{"its shard, under an earlier primary, during an import", Origin{nid("5b"), nid("e")}, map[int]int{own: 1, other: 9}, DataOwn},
		{"its primary, whose shard ID has changed", Origin{nid("e"), nid("b")}, map[int]int{other: 9}, DataOwn},
		{"a shard whose slots have all moved here", Origin{nid("e"), nid("e")}, map[int]int{own: 9}, DataForeign},
		{"another shard, without keys", Origin{nid("c"), nid("c")}, nil, DataForeign},
		{"no origin, and few foreign keys", Origin{}, map[int]int{own: 9, other: 1}, DataOwn},
		{"no origin, and mostly foreign keys", Origin{}, map[int]int{own: 1, other: 9}, DataDoubtful},
		{"no origin, and only foreign keys", Origin{}, map[int]int{other: 9}, DataForeign},
	} {
		l := newLab(t, []labNode{
			{name: "a", flags: FlagMyself | FlagReplica, primary: "b"},
			{name: "b", flags: FlagPrimary, epoch: 1, slots: third(0)},
			{name: "c", flags: FlagPrimary, epoch: 2, slots: third(2)},
		})
		l.keys = tt.keys
		if got := l.m.JudgeData(tt.from); got != tt.want {
			t.Errorf("%s: JudgeData = %d, want %d", tt.name, got, tt.want)
		}
		l.admin(Failover{Mode: FailoverTakeover})
		if drop, ok := taskOf[DropSlotKeys](l); ok != (tt.keys[other] > 0) || ok && (!drop.Unmoved || drop.Slots.Len() != 1) {
			t.Errorf("%s: after a promotion, the keys of other shards are dropped by %+v", tt.name, drop)
		}
	}
}
