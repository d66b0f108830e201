package membership

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// TestNodesByID holds the table to a map while nodes come and go. Many of the ids
// have the same head, so that searches for others lead past them.
func TestNodesByID(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	table, want := nodesByID{newHashTable[Node](2)}, map[model.NodeID]*Node{}
	draw := func() (id model.NodeID) {
		for i := range id {
			id[i] = '0'
		}
		id[0], id[model.IDLen-1], id[model.IDLen-2] = "0123"[rnd.IntN(4)], "0123456789abcdef"[rnd.IntN(16)], "01234567"[rnd.IntN(8)]
		if rnd.IntN(2) == 0 {
			id[1], id[2] = "0123456789abcdef"[rnd.IntN(16)], "0123456789abcdef"[rnd.IntN(16)]
		}
		return id
	}
	for step := range 20000 {
		id := draw()
		if got := table.get(&id); got != want[id] {
			t.Fatalf("step %d: get(%v) = %p, want %p", step, id, got, want[id])
		}
		grows := step/2000%2 == 0 // and shrinks in between
		switch n := want[id]; {
		case n == nil && (grows || rnd.IntN(4) == 0):
			want[id] = &Node{ID: id}
			table.put(want[id])
		case n != nil && (!grows || rnd.IntN(4) == 0):
			table.remove(n)
			delete(want, id)
		}
		if table.count != len(want) {
			t.Fatalf("step %d: %d nodes, want %d", step, table.count, len(want))
		}
	}
	for id, n := range want {
		if table.get(&id) != n {
			t.Errorf("%v is lost", id)
		}
	}
}
