package model

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"reflect"
	"testing"
)

// A set without moves has the bytes that every version knows. One with moves has a length that
// those without them refuse.
func TestInSyncOnTheWire(t *testing.T) {
	ids := []NodeID{{'a'}, {'b'}, {'c'}}
	s := &InSync{Shard: ids[0], Term: 7, Leader: ids[1], Number: 9, Settled: true, Members: []Member{{ids[1], 11}, {ids[2], 12}}}
	want := append([]byte{}, ids[0][:]...)
	want = binary.BigEndian.AppendUint64(want, 7)
	want = append(want, ids[1][:]...)
	want = append(binary.BigEndian.AppendUint64(want, 9), 1)
	want = binary.BigEndian.AppendUint64(append(want, ids[1][:]...), 11)
	want = binary.BigEndian.AppendUint64(append(want, ids[2][:]...), 12)
	if got := AppendInSync(nil, s); !bytes.Equal(got, want) {
		t.Errorf("without moves:\n%x, want\n%x", got, want)
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		s.Moves = randomMoves(r, ids)
		b := AppendInSync([]byte("before"), s)[len("before"):]
		if len(s.Moves) > 0 && (len(b)-inSyncHead)%inSyncMember == 0 {
			t.Fatalf("%d bytes could be a set without moves", len(b))
		}
		back, ok := ParseInSync(b)
		if !ok || !reflect.DeepEqual(back, s) {
			t.Fatalf("read back %v as %v", s, back)
		}
		for cut := range min(len(b), 400) {
			if back, ok := ParseInSync(b[:cut]); ok && len(back.Moves) == len(s.Moves) && len(s.Moves) > 0 && cut < len(b)-1 {
				t.Fatalf("%d of %d bytes are a set, too", cut, len(b))
			}
		}
	}
}

func randomMoves(r *rand.Rand, ids []NodeID) (moves []SlotMove) {
	for range r.IntN(3) {
		h := SlotMove{ids[r.IntN(len(ids))], ids[r.IntN(len(ids))], MoveStage(r.IntN(4)), new(SlotSet)}
		h.Slots.SetRange(r.IntN(100), 101, true)
		for range r.IntN(3) * 700 {
			h.Slots.Add(r.IntN(SlotCount))
		}
		moves = append(moves, h)
	}
	return moves
}

func TestWhichSetFollows(t *testing.T) {
	a, b, c := NodeID{'a'}, NodeID{'b'}, NodeID{'c'}
	r := Record{Set: &InSync{Term: 5, Leader: b, Number: 3, Members: []Member{{ID: a}, {ID: b}}}}
	for _, tt := range []struct {
		name string
		set  InSync
		want bool
	}{
		{"a higher number", InSync{Term: 5, Leader: b, Number: 4}, true},
		{"a lower number", InSync{Term: 5, Leader: b, Number: 2}, false},
		{"an earlier term", InSync{Term: 4, Leader: b, Number: 9, Settled: true}, false},
		{"a later term of members", InSync{Term: 6, Leader: a, Number: 1, Members: []Member{{ID: a}}}, true},
		{"a later term of a stranger", InSync{Term: 6, Leader: c, Number: 1, Members: []Member{{ID: c}}}, false},
		{"the same, recorded by a majority", InSync{Term: 6, Leader: c, Number: 1, Settled: true, Members: []Member{{ID: c}}}, true},
		{"a rival with a lower id", InSync{Term: 5, Leader: a, Number: 1, Settled: true}, true},
		{"a rival with a higher id", InSync{Term: 5, Leader: c, Number: 9, Settled: true}, false},
	} {
		if got := r.Follows(&tt.set); got != tt.want {
			t.Errorf("%s: follows = %v", tt.name, got)
		}
	}
}
