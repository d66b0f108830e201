package routes

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
)

var slot = int(hashslot.Slot([]byte(hashTag)))

func TestValuesSurviveSlotMoves(t *testing.T) {
	t.Parallel()
	inRounds(t, 0, func(r *round) {
		skein, values := proc.Skein(r.t), without(r.values, otherSlot)
		home, away, replica := r.cluster(skein, skein, skein)
		home.write(values, created)

		for _, move := range []slotMove{pushSlot, pullSlot, moveKeys} {
			move.run(home, away, values)
			away.check(move.name, values, created)
			replica.catchUp(away)
			replica.check("the replication of "+move.name, values, created)
			away.retune()
			pushSlot.run(away, home, values)
		}
		home.write(values, changed)
		home.check("commands after the moves", values, changed)
	})
}

// cluster forms two shards with drawn settings. home has the slot, and away has a replica.
func (r *round) cluster(homeKind, awayKind, replicaKind proc.Program) (home, away, replica server) {
	shards, at := []proc.Shard{{Primary: homeKind}, {Primary: awayKind, Replicas: []proc.Program{replicaKind}}}, 0
	if slot >= hashslot.Count/2 {
		shards[0], shards[1], at = shards[1], shards[0], 1
	}
	c := proc.FormShardsOf(r.t, shards, append([]string{"--cluster-node-timeout", "60000"}, commonArgs...)...)
	c.WaitAgreed(proc.Patience)

	home, away, replica = server{c.Nodes[at], r}, server{c.Nodes[1-at], r}, server{c.Nodes[2], r}
	for _, s := range []server{home, away, replica} {
		s.retune()
	}
	return home, away, replica
}

// slotMove is one way to move the slot.
type slotMove struct {
	name  string
	begin func(from, to server, values []*value)
}

var (
	pushSlot = slotMove{"CLUSTER MIGRATESLOTS", func(from, to server, _ []*value) {
		from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.Myself().ID)
	}}
	pullSlot = slotMove{"CLUSTER MIGRATION IMPORT", func(_, to server, _ []*value) {
		to.Must("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
	}}
	moveKeys = slotMove{"a move key by key", func(from, to server, values []*value) {
		source, target := from.Myself().ID, to.Myself().ID
		to.Must("CLUSTER", "SETSLOT", slot, "IMPORTING", source)
		from.Must("CLUSTER", "SETSLOT", slot, "MIGRATING", target)
		from.migrateTo(to, append(values[:len(values):len(values)], &value{key: markKey}))
		to.Must("CLUSTER", "SETSLOT", slot, "NODE", target)
		from.Must("CLUSTER", "SETSLOT", slot, "NODE", target)
	}}
)

// run moves the slot, and waits until the source has dropped its keys.
func (m slotMove) run(from, to server, values []*value) {
	m.begin(from, to, values)
	proc.Wait(from.r.t, proc.ToolPatience, m.name, func() string {
		if !to.Myself().Serves(slot) || from.Myself().Serves(slot) {
			return "the slot has not moved"
		}
		if keys := from.Text("DBSIZE"); keys != "0" {
			return "the source has " + keys + " keys"
		}
		return ""
	})
}

// The source of an atomic move deletes its keys afterwards, no faster than its replica follows.
func TestSlotComesBackWhileItsKeysAreBeingDeleted(t *testing.T) {
	t.Parallel()
	r, skein := &round{t: t, rnd: rand.New(rand.NewPCG(1, 1))}, proc.Skein(t)
	home, away, _ := r.cluster(skein, skein, skein)
	pushSlot.run(home, away, nil)
	away.Must("DEBUG", "POPULATE", 200_000, hashTag+"key")
	pushSlot.run(away, home, nil)

	away.Must("CLUSTER", "SETSLOT", slot, "IMPORTING", home.Myself().ID)
	home.Must("CLUSTER", "SETSLOT", slot, "MIGRATING", away.Myself().ID)
	home.migrateTo(away, []*value{{key: hashTag + "key:1"}})
}
