package unshard

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/definitions/legacy"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/data/store"
)

func TestPrimaryThatMayBeReplacedChangesNoPin(t *testing.T) {
	for name, doubt := range map[string]func(k *Keeper, on bool){
		"the cluster is down": func(k *Keeper, on bool) {
			if k.o.View().State = model.StateOK; on {
				k.o.View().State = model.StateFail
			}
		},
		"it does not lead its shard": func(k *Keeper, on bool) { k.o.View().Safe.On = on },
		"slots are moving":           func(k *Keeper, on bool) { k.o.Moving = func() bool { return on } },
	} {
		t.Run(name, func(t *testing.T) {
			k, c := newKeeper(t)
			doubt(k, true)
			k.take(1, rule{2, 7})
			k.apply()
			wantReply(t, c.Do("SET a 1"), "CLUSTERDOWN")
			doubt(k, false)
			k.apply()
			wantReply(t, c.Do("SET a 1"), "OK")
		})
	}
}

func TestOnlyRulesOfTheOwnClusterCount(t *testing.T) {
	k, _ := newKeeper(t)
	v := k.o.View()
	v.Nodes = []*model.NodeView{{}, {DatabaseRules: legacy.RulesText(2, legacy.Rule(1, 2, 7))}}
	for _, v.ClusterID = range []uint64{1, 2, 3} {
		if k.learn(v); (len(k.rules.byDB) > 0) != (v.ClusterID == 2) {
			t.Errorf("in cluster %d, the rules are %v", v.ClusterID, k.rules.byDB)
		}
	}
}

func TestSlotsMoveOnlyToAShardThatKnowsTheRules(t *testing.T) {
	k, _ := newKeeper(t)
	k.take(1, rule{2, 7})
	k.apply()
	if want := legacy.RulesText(0, k.rules.table); k.Announcement() != want {
		t.Errorf("a rule that is not saved is announced as %q, want %q", k.Announcement(), want)
	}
	to := &model.NodeView{ID: model.NodeID{1}}
	replica := &model.NodeView{ID: model.NodeID{2}, Primary: to.ID, Answers: true}
	k.o.View().Nodes = []*model.NodeView{to, replica}
	same := k.Announcement()
	for _, tt := range [][3]string{{"", same, "not confirmed"}, {"older", same, "not confirmed"}, {same, "", "not confirmed"}, {same, same, ""}} {
		to.DatabaseRules, replica.DatabaseRules = tt[0], tt[1]
		wantReply(t, k.MayMoveKeys(8, to), tt[2])
	}
	wantReply(t, k.MayMoveKeys(7, to), "cannot move key by key")
}

func TestPreparedDatabaseTakesOnlyANewerRuleThatUnshardsIt(t *testing.T) {
	k, _ := newKeeper(t)
	v := k.o.View()
	v.Sole = new(model.NodeView)
	k.take(1, rule{5, store.NoPin})
	wantReply(t, k.prepare(1), "")
	wantReply(t, k.MayMove(nil), "cannot move")
	wantReply(t, k.set(1, rule{4, 7}), "has a newer rule")
	wantReply(t, k.set(1, rule{6, store.NoPin}), "is not held")
	wantReply(t, k.set(1, rule{6, store.Slots}), "syntax")
	k.o.Clock.Move(2 * holdTime)
	wantReply(t, k.set(1, rule{6, 7}), "is not held")

	k.o.Moving = func() bool { return true }
	wantReply(t, k.prepare(1), "being migrated")
	k.o.Moving = func() bool { return false }
	v.Open.Add(7)
	wantReply(t, k.prepare(1), "being migrated")
	wantReply(t, k.MayMove(nil), "")
}

// The data files of an unsharded database are put into a node that has no rules.
func TestPinOfLoadedKeysBecomesTheRule(t *testing.T) {
	k, c := newKeeper(t)
	k.o.Engine.Pin(1, 7, false)
	k.o.Engine.Pin(2, 8, false)
	c.Do("SET a value")
	k.o.View().Mine = new(model.SlotSet)
	if k.Tick(); len(k.rules.byDB) > 0 || k.o.Engine.Store.Pins().String() != "db1=7" {
		t.Errorf("a node without slots has the rules %v and the pins %v", k.rules.byDB, k.o.Engine.Store.Pins())
	}
	k.o.View().Mine.Add(7)
	if k.Tick(); k.rules.byDB[1] != (rule{adoptedVersion, 7}) {
		t.Errorf("a node with slots has the rules %v", k.rules.byDB)
	}
	wantReply(t, c.Do("GET a"), "value")
}
