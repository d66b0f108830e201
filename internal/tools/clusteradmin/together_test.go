package clusteradmin

import (
	"testing"

	"github.com/skeindb/skein/internal/tools/health"
)

func TestWhichTransfersRunTogether(t *testing.T) {
	p, nodes := &health.Picture{}, map[byte]*health.Node{}
	for _, id := range []byte("abcdxyrsf") {
		nodes[id] = &health.Node{ID: string(id)}
		p.Nodes = append(p.Nodes, nodes[id])
	}
	nodes['f'].Primary, nodes['s'].Safe = "r", true
	// Each word is a source and its target.
	for moves, want := range map[string]int{"ax": 1, "ax bx": 2, "ax bx cx dx": 3, "ax by cx": 1, "ax bx ax": 2, "ar br": 1, "as bs": 1} {
		var plan []transfer
		for i := 0; i < len(moves); i += 3 {
			plan = append(plan, transfer{from: nodes[moves[i]], to: nodes[moves[i+1]]})
		}
		if got := len(nextGroup(p, plan)); got != want {
			t.Errorf("%s: %d run together, want %d", moves, got, want)
		}
	}
}
