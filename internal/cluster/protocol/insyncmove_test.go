package protocol

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// safeCluster is a cluster of three shards with a replica each, in which writes are safe.
func safeCluster(t *testing.T) *world {
	w := newCluster(t, []int{1, 1, 1}, func(_ int, s *model.Settings) { s.SafeWrites = true })
	w.until(20000, "all lead", func() bool {
		return w.all(func(p *peer) bool {
			return !p.m.self.IsPrimary() || p.m.safe.Leader.Confirmed() && len(p.m.safe.Shard.OwnSet().Members) == 2 && len(p.m.View().Safe.Must) == 1
		})
	})
	return w
}

// move gives slots of one node to another and returns the last reason to wait, "" if they were given.
func (w *world) move(from, to *peer, slots *model.SlotSet, limit model.Millis) (pending string) {
	id := nid("d")
	from.must(model.OfferSlots{ID: id})
	for _, cmd := range []model.Command{model.AwaitSlots{ID: id, Slots: slots, From: from.m.self.ID}, model.GiveSlots{ID: id, Slots: slots, To: to.m.self.ID}} {
		p := to
		if _, give := cmd.(model.GiveSlots); give {
			p = from
		}
		for end := w.now + limit; ; w.run(10) {
			r, err := p.m.Admin(w.times(), cmd)
			p.drain()
			if err != nil {
				w.t.Fatal(err)
			}
			if pending = r.Pending; pending == "" {
				break
			} else if w.now > end {
				return pending
			}
		}
	}
	return ""
}

func TestSlotMovesWhileSafeAfterAnImportWasCalledOff(t *testing.T) {
	w := safeCluster(t)
	from, to := w.peers[0], w.peers[1]
	to.must(model.SetSlot{Slot: 5, Action: model.SlotImporting, Node: w.id(0).String()})
	to.must(model.SetSlot{Slot: 5, Action: model.SlotStable})
	if !to.m.View().Draining(5) {
		t.Fatal("the slot does not drain")
	}

	if why := w.move(from, to, slotRange(5, 5), 3000); why != "" {
		t.Fatal(why)
	}
	w.until(5000, "the target owns the slot", func() bool { return to.m.View().Mine.Has(5) && !to.m.View().Draining(5) })
}

// Slots that the source has given are the target's, and soon nothing is left of the move.
func TestSlotsMoveWhileSafe(t *testing.T) {
	w := safeCluster(t)
	slots := slotRange(5, 9)
	if why := w.move(w.peers[0], w.peers[1], slots, 3000); why != "" {
		t.Fatal(why)
	}
	if !w.peers[0].m.safe.Mover.Gives(5) || !w.peers[0].m.slots.Claims.Announced(w.peers[0].m.self).Has(10) || w.peers[0].m.slots.Claims.Announced(w.peers[0].m.self).Has(5) {
		t.Error("the source still claims what it has given")
	}
	w.until(5000, "all know the new owner, and forget the move", func() bool {
		return w.all(func(p *peer) bool {
			return p.m.slots.Table.Owner(7) == p.m.node(w.id(1)) && len(p.m.safe.Mover.Moves()) == 0
		})
	})
	if _, err := w.peers[0].m.Admin(w.times(), model.GiveSlots{ID: nid("e"), Slots: slotRange(20, 20), To: w.id(1)}); err == nil {
		t.Error("slots that were not offered are given")
	}
}

// A node that does not know what a move is ends it with its name, and changes nothing.
func TestOldVersionStopsMoves(t *testing.T) {
	w := safeCluster(t)
	w.peers[2].old = true
	if why := w.move(w.peers[0], w.peers[1], slotRange(5, 9), 3000); !strings.Contains(why, w.idText(2)) {
		t.Errorf("pending: %q", why)
	}
	w.until(5000, "no move is left", func() bool {
		return w.all(func(p *peer) bool {
			return len(p.m.safe.Mover.Moves()) == 0 && p.m.slots.Table.Owner(7) == p.m.node(w.id(0))
		})
	})
}

// A primary that comes back after its successor has given slots away follows that one, although
// nobody tells it whose these slots are now.
func TestReplacedWhileSlotsMoved(t *testing.T) {
	w := safeCluster(t)
	successor := w.peers[3]
	w.crash(0)
	w.until(20000, "a successor leads", func() bool { return successor.m.safe.Leader.Confirmed() })
	if why := w.move(successor, w.peers[1], slotRange(5, 9), 3000); why != "" {
		t.Fatal(why)
	}
	w.until(5000, "the move is forgotten", func() bool {
		return len(successor.m.safe.Mover.Moves()) == 0 && successor.m.slots.Table.Owner(7) == w.sees(3, 1)
	})
	w.partition([]int{0, 2, 3, 5}, []int{1, 4})
	w.restart(0)
	w.until(5000, "the old primary follows it", func() bool { return w.peers[0].m.self.Primary == w.sees(0, 3) })
	w.heal()
	w.until(5000, "all know whose the slots are", func() bool {
		return w.all(func(p *peer) bool { return p.m.slots.Table.Owner(7) == p.m.node(w.id(1)) })
	})
}

// The source of a move has died before it had deleted the keys: its successor does so.
func TestStrayKeysGo(t *testing.T) {
	w := safeCluster(t)
	w.peers[3].keys = map[int]int{3: 1, 7: 1}
	if why := w.move(w.peers[0], w.peers[1], slotRange(5, 9), 3000); why != "" {
		t.Fatal(why)
	}
	w.until(5000, "the move is forgotten", func() bool {
		return len(w.peers[0].m.safe.Mover.Moves()) == 0 && w.peers[3].m.slots.Table.Owner(7) == w.sees(3, 1)
	})
	w.crash(0)
	w.until(20000, "its keys of the slots are deleted", func() bool {
		return slices.ContainsFunc(w.peers[3].tasks, func(e model.Task) bool {
			drop, ok := e.(model.DropSlotKeys)
			return ok && drop.Slots.Has(7) && !drop.Slots.Has(3)
		})
	})
}

// A primary that had asked to lead in a later epoch than its successor's term is a member like any
// other once it follows that one, and takes over from it.
func TestMemberAfterAVainVote(t *testing.T) {
	w := safeCluster(t)
	r := w.peers[3].m
	*r.safe.Shard.OwnSet() = *r.safe.Shard.OwnSet().With([]model.Member{{ID: w.id(0), Life: w.peers[0].m.safe.Shard.Life()}}, true)
	r.safe.Voter.NoteVote(r.self.Primary, r.nodes.CurrentEpoch()+1)
	r.safe.Shard.OwnSet().Number = 1
	w.until(5000, "the replica knows that it is a member", r.safe.Shard.Complete)
	w.crash(0)
	w.until(20000, "it leads", r.safe.Leader.Confirmed)
}

// A primary that is cut off wants its replica out of the set, and loses its data before anybody has
// recorded that. The replica has everything, and takes over.
func TestCrashBeforeASetIsRecorded(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[0]
	before := p.m.safe.Shard.OwnSet()
	for end := w.now + model.TickPeriod; p.m.safe.Shard.OwnSet() == before && w.now < end; w.run(1) {
		p.step(model.Local{Failing: []model.NodeID{w.id(3)}, Report: 1 << 40})
		p.step(model.Tick{})
	}
	w.partition([]int{0}, []int{1, 2, 3, 4, 5})
	if p.m.safe.Shard.OwnSet() == before {
		t.Fatal("no smaller set is proposed")
	}
	w.crash(0)
	w.run(100)
	w.heal()
	w.restart(0)
	w.until(20000, "the replica leads", w.peers[3].m.safe.Leader.Confirmed)
	if p.m.View().Safe.Gaps != 0 {
		t.Error("the primary has gone on without its data")
	}
}
