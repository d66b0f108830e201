package slots

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// plainWrites stands for the safe writes of a node that has them switched off.
type plainWrites struct {
	Leader
	Mover
}

func (plainWrites) Moves() []model.SlotMove { return nil }
func (plainWrites) Gives(int) bool          { return false }
func (plainWrites) LeadsOver(*node) bool    { return false }

func newParts() (*parttest.Base, *Parts) {
	b, p := parttest.New("abc", membership.Neighbours{}), new(Parts)
	p.Init(&b.Env, &b.Out, &b.Members.Table, &b.Members.Links, Neighbours{Leader: plainWrites{}, Mover: plainWrites{}})
	return b, p
}

func TestTableAgreesWithAnArray(t *testing.T) {
	b, p := newParts()
	r := rand.New(rand.NewPCG(1, 2))
	var want [model.SlotCount]*node
	for range 200 {
		first := r.IntN(model.SlotCount)
		set := parttest.Slots(first, min(first+r.IntN(3000), model.SlotCount-1))
		owner := b.Node(rune("abcx"[r.IntN(4)])) // nil for x
		p.Table.Rebind(set, owner)
		for slot := range model.SlotCount {
			if set.Has(slot) {
				want[slot] = owner
			}
			if p.Table.Owner(slot) != want[slot] {
				t.Fatalf("slot %d has the wrong owner", slot)
			}
		}
		if err := p.Table.Check(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestClaimOnASlotWithKeys(t *testing.T) {
	for _, tt := range []struct {
		name      string
		epoch     uint64
		migrating bool
		owner     rune
		dropsKeys bool
	}{
		{"older epoch", 4, false, 'a', false},
		{"same epoch", 5, false, 'a', false},
		{"newer epoch", 6, false, 'b', true},
		{"newer epoch during a migration", 6, true, 'b', false},
	} {
		b, p := newParts()
		b.Node('a').ConfigEpoch, b.Keys[7] = 5, 1
		p.Table.Rebind(parttest.Slots(0, 99), b.Node('a'))
		if tt.migrating {
			p.Markers.Replace(model.LoadMarkers{Migrating: []model.SlotMark{{Slot: 7, Node: parttest.ID('b')}}})
		}
		p.Claims.Claim(b.Node('b'), tt.epoch, parttest.Slots(7, 7))
		drops := slices.ContainsFunc(b.Take().Ready.Tasks, func(task model.Task) bool {
			_, drop := task.(model.DropSlotKeys)
			return drop
		})
		if owner := p.Table.Owner(7); owner != b.Node(tt.owner) || drops != tt.dropsKeys {
			t.Errorf("%s: owner %c, keys dropped: %v", tt.name, owner.ID[0], drops)
		}
	}
}
