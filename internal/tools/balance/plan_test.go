package balance

import (
	"fmt"
	"math"
	"testing"

	"github.com/skeindb/skein/internal/tools/health"
)

// Each row weighs the slots of four equal shards. The moves must lead to the shares that the plan names.
func TestPlan(t *testing.T) {
	p := &health.Picture{Cluster: true}
	for i := range 4 {
		p.Nodes = append(p.Nodes, &health.Node{ID: fmt.Sprint(i), Addr: fmt.Sprint(i), Up: true})
		p.Shards = append(p.Shards, health.Shard{Primary: i, Slots: []health.Range{{4096 * i, 4096*i + 4095}}})
	}
	for _, tt := range []struct {
		name         string
		first        int // so many slots have weight, and the others rest
		weight, rest float64
		largest      float64
		moved        int
	}{
		{"no load", 0, 0, 0, 0, 0},
		{"noise is left alone", 4096, 1.03125, 1, 4224, 0},
		{"one full shard", 4096, 1, 0, 1024, 3072},
		{"hot slots are separated", 4, 10_000, 0, 10_000, 3},
		{"nearly idle slots stay", 5, 1e6, 1, 2e6 + 4091, 3},
		{"a hot slot's neighbours leave", 1, 2001, 1, 4596, 1500},
		{"a hot slot gets its own shard", 1, 10_000, 1, 10_000, 4095},
		{"a tenth is not worth all other slots", 1, 37_000, 1, 37_000 + 4095, 0},
		{"nothing helps a dominant slot", 1, 1e6, 1, 1e6 + 4095, 0},
	} {
		var w Weights
		shares := map[string]float64{}
		for slot := range w {
			if w[slot] = tt.rest; slot < tt.first {
				w[slot] = tt.weight
			}
			shares[fmt.Sprint(slot/4096)] += w[slot]
		}
		plan, moved, largest := NewPlan(p, &w, Load), 0, 0.0
		for _, m := range plan.Moves {
			for _, slot := range m.Slots {
				shares[fmt.Sprint(slot/4096)] -= w[slot]
				shares[m.To] += w[slot]
				moved++
			}
		}
		for _, s := range plan.Shares {
			if largest = max(largest, s.After); s.After != shares[s.Addr] {
				t.Errorf("%s: %+v, but the moves lead to %v", tt.name, s, shares[s.Addr])
			}
		}
		if largest != tt.largest || moved != tt.moved {
			t.Errorf("%s: largest share %v after %d moves, want %v after %d", tt.name, largest, moved, tt.largest, tt.moved)
		}
	}
}

// Under even load, the ranking is full of arbitrary slots. They must not count as hot.
func TestSpreadIgnoresNoise(t *testing.T) {
	p := probe{slots: slotsOf(health.Shard{Slots: []health.Range{{0, 999}}}), weights: make([]float64, 1000)}
	shares := map[int]float64{0: 0.492}
	for slot := 1; slot < hotSlots; slot++ {
		shares[slot] = 0.004
	}
	if p.spread(1000, shares); math.Abs(p.weights[0]-492) > 10 || p.weights[1] != p.weights[999] {
		t.Errorf("the hot, a ranked and an unranked slot have %v, %v and %v", p.weights[0], p.weights[1], p.weights[999])
	}
}
