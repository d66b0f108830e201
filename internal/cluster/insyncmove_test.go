package cluster

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A set without moves has the bytes that every version knows. One with moves has a length that
// those without them refuse.
func TestInSyncOnTheWire(t *testing.T) {
	ids := []NodeID{nid("a"), nid("b"), nid("c")}
	s := &InSync{Shard: ids[0], Term: 7, Leader: ids[1], Number: 9, Settled: true, Members: []Member{{ids[1], 11}, {ids[2], 12}}}
	want := append([]byte{}, ids[0][:]...)
	want = binary.BigEndian.AppendUint64(want, 7)
	want = append(want, ids[1][:]...)
	want = append(binary.BigEndian.AppendUint64(want, 9), 1)
	want = binary.BigEndian.AppendUint64(append(want, ids[1][:]...), 11)
	want = binary.BigEndian.AppendUint64(append(want, ids[2][:]...), 12)
	if got := appendInSync(nil, s); !bytes.Equal(got, want) {
		t.Errorf("without moves:\n%x, want\n%x", got, want)
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		s.Moves = randomMoves(r, ids)
		b := appendInSync([]byte("before"), s)[len("before"):]
		if len(s.Moves) > 0 && (len(b)-inSyncHead)%inSyncMember == 0 {
			t.Fatalf("%d bytes could be a set without moves", len(b))
		}
		back, ok := parseInSync(b)
		if !ok || !reflect.DeepEqual(back, s) {
			t.Fatalf("read back %v as %v", s, back)
		}
		for cut := range min(len(b), 400) {
			if back, ok := parseInSync(b[:cut]); ok && len(back.Moves) == len(s.Moves) && len(s.Moves) > 0 && cut < len(b)-1 {
				t.Fatalf("%d of %d bytes are a set, too", cut, len(b))
			}
		}
	}
}

// safeCluster is a cluster of three shards with a replica each, in which writes are safe.
func safeCluster(t *testing.T) *world {
	w := newCluster(t, []int{1, 1, 1}, func(_ int, s *Settings) { s.SafeWrites = true })
	w.until(20000, "all lead", func() bool {
		return w.all(func(p *peer) bool { return !p.m.self.isPrimary() || p.m.confirmed() && len(p.m.lead.set.Members) == 2 })
	})
	return w
}

// move gives slots of one node to another and returns the last reason to wait, "" if they were given.
func (w *world) move(from, to *peer, slots *SlotSet, limit Millis) (pending string) {
	id := nid("d")
	from.must(OfferSlots{ID: id})
	for _, cmd := range []Command{AwaitSlots{ID: id, Slots: slots, From: from.m.self.id}, GiveSlots{ID: id, Slots: slots, To: to.m.self.id}} {
		p := to
		if _, give := cmd.(GiveSlots); give {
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

// Slots that the source has given are the target's, and soon nothing is left of the move.
func TestSlotsMoveWhileSafe(t *testing.T) {
	w := safeCluster(t)
	slots := slotRange(5, 9)
	if why := w.move(w.peers[0], w.peers[1], slots, 3000); why != "" {
		t.Fatal(why)
	}
	if !w.peers[0].m.gives(5) || !w.peers[0].m.claims(w.peers[0].m.self).Has(10) || w.peers[0].m.claims(w.peers[0].m.self).Has(5) {
		t.Error("the source still claims what it has given")
	}
	w.until(5000, "all know the new owner, and forget the move", func() bool {
		return w.all(func(p *peer) bool { return p.m.owner(7) == p.m.node(w.id(1)) && len(p.m.moves()) == 0 })
	})
	if _, err := w.peers[0].m.Admin(w.times(), GiveSlots{ID: nid("e"), Slots: slotRange(20, 20), To: w.id(1)}); err == nil {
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
		return w.all(func(p *peer) bool { return len(p.m.moves()) == 0 && p.m.owner(7) == p.m.node(w.id(0)) })
	})
}

// A primary that comes back after its successor has given slots away follows that one, although
// nobody tells it whose these slots are now.
func TestReplacedWhileSlotsMoved(t *testing.T) {
	w := safeCluster(t)
	successor := w.peers[3]
	w.crash(0)
	w.until(20000, "a successor leads", func() bool { return successor.m.confirmed() })
	if why := w.move(successor, w.peers[1], slotRange(5, 9), 3000); why != "" {
		t.Fatal(why)
	}
	w.until(5000, "the move is forgotten", func() bool { return len(successor.m.moves()) == 0 && successor.m.owner(7) == w.sees(3, 1) })
	w.partition([]int{0, 2, 3, 5}, []int{1, 4})
	w.restart(0)
	w.until(5000, "the old primary follows it", func() bool { return w.peers[0].m.self.primary == w.sees(0, 3) })
	w.heal()
	w.until(5000, "all know whose the slots are", func() bool {
		return w.all(func(p *peer) bool { return p.m.owner(7) == p.m.node(w.id(1)) })
	})
}

// The source of a move has died before it had deleted the keys: its successor does so.
func TestStrayKeysGo(t *testing.T) {
	w := safeCluster(t)
	w.peers[3].keys = map[int]int{3: 1, 7: 1}
	if why := w.move(w.peers[0], w.peers[1], slotRange(5, 9), 3000); why != "" {
		t.Fatal(why)
	}
	w.until(5000, "the move is forgotten", func() bool { return len(w.peers[0].m.moves()) == 0 && w.peers[3].m.owner(7) == w.sees(3, 1) })
	w.crash(0)
	w.until(20000, "its keys of the slots are deleted", func() bool {
		return slices.ContainsFunc(w.peers[3].tasks, func(e Task) bool {
			drop, ok := e.(DropSlotKeys)
			return ok && drop.Slots.Has(7) && !drop.Slots.Has(3)
		})
	})
}

// A primary that had asked to lead in a later epoch than its successor's term is a member like any
// other once it follows that one, and takes over from it.
func TestMemberAfterAVainVote(t *testing.T) {
	w := safeCluster(t)
	r := w.peers[3].m
	r.records.set(r.self.shard, record{set: r.ownSet().with([]Member{{w.id(0), w.peers[0].m.life}}, true), vote: r.currentEpoch + 1})
	r.ownSet().Number = 1
	w.until(5000, "the replica knows that it is a member", r.complete)
	w.crash(0)
	w.until(20000, "it leads", r.confirmed)
}

// A primary that is cut off wants its replica out of the set, and loses its data before anybody has
// recorded that. The replica has everything, and takes over.
func TestCrashBeforeASetIsRecorded(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[0]
	for end := w.now + TickPeriod; p.m.lead.next == nil && w.now < end; w.run(1) {
		p.step(Local{Failing: []NodeID{w.id(3)}, Report: 1 << 40})
		p.step(Tick{})
	}
	w.partition([]int{0}, []int{1, 2, 3, 4, 5})
	if p.m.lead.next == nil || p.m.lead.next.has(w.id(3)) {
		t.Fatal("no smaller set is proposed")
	}
	w.crash(0)
	w.run(100)
	w.heal()
	w.restart(0)
	w.until(20000, "the replica leads", w.peers[3].m.confirmed)
	if p.m.gaps != 0 {
		t.Error("the primary has gone on without its data")
	}
}

func randomMoves(r *rand.Rand, ids []NodeID) (moves []SlotMove) {
	for range r.IntN(3) {
		h := SlotMove{ids[r.IntN(len(ids))], ids[r.IntN(len(ids))], MoveStage(r.IntN(4)), slotRange(r.IntN(100), 100)}
		for range r.IntN(3) * 700 {
			h.Slots.Add(r.IntN(SlotCount))
		}
		moves = append(moves, h)
	}
	return moves
}
