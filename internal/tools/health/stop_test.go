package health

import "testing"

func TestCheckStop(t *testing.T) {
	for _, tt := range []struct {
		name    string
		voters  []string
		fault   func(p, r, w *Node)
		mayStop string // of the running nodes: primary, replica, witness
	}{
		{"healthy", []string{"p", "r", "w"}, func(p, r, w *Node) {}, "prw"},
		{"replica down", nil, func(p, r, w *Node) { r.Up = false }, "w"},
		{"replica in a full sync", nil, func(p, r, w *Node) { r.Syncing = true }, "rw"},
		{"replica cut off", nil, func(p, r, w *Node) { r.Failed = true }, "rw"},
		{"replica not yet in the in-sync set", nil, func(p, r, w *Node) { p.Safe, p.slots = true, []Range{{0, 9}} }, "rw"},
		{"primary cut off", nil, func(p, r, w *Node) { p.Failed = true }, "pw"},
		{"primary down", nil, func(p, r, w *Node) { p.Up = false }, "w"},
		{"primary loading", nil, func(p, r, w *Node) { p.Loading, r.LinkUp = true, false }, "w"},
		{"voter down", []string{"p", "r", "w"}, func(p, r, w *Node) { w.Up = false }, ""},
		{"voter cut off", []string{"p", "r", "w"}, func(p, r, w *Node) { w.Failed = true }, "w"},
		{"voter cannot save its vote", []string{"p", "r", "w"}, func(p, r, w *Node) { w.unsaved = true }, "w"},
	} {
		p := &Picture{Shards: []Shard{{Replicas: []int{1}, Count: SlotCount}}, Nodes: []*Node{
			{ID: "p", Up: true, voterIDs: tt.voters}, {ID: "r", Up: true, Replica: true, Primary: "p", LinkUp: true}, {ID: "w", Up: true},
		}}
		tt.fault(p.Nodes[0], p.Nodes[1], p.Nodes[2])
		got := ""
		for _, n := range p.Nodes {
			if n.Up && p.CheckStop(n) == nil {
				got += n.ID
			}
		}
		if got != tt.mayStop {
			t.Errorf("%s: %q may stop, want %q", tt.name, got, tt.mayStop)
		}
	}
}
