package role

import (
	"errors"
	"testing"
)

// receiving returns a replica whose snapshot has arrived.
func receiving() (*Node, Link) {
	n := New(func(State, State) {})
	link := n.Follow(Address{"primary", 6379})
	for _, phase := range []Phase{Connecting, Handshake, Receiving} {
		n.Advance(link, phase)
	}
	return n, link
}

func TestIrreversibleStepsExcludeEachOther(t *testing.T) {
	steps := map[string]func(*Node, Link) error{
		"drop":    func(n *Node, link Link) error { return n.Advance(link, Loading) },
		"promote": func(n *Node, _ Link) error { return n.BeginPromotion(Requested) },
		"elect":   func(n *Node, _ Link) error { return n.BeginPromotion(Settled) },
		"stop":    func(n *Node, _ Link) error { n.SetStopping(true); return nil },
		"follow":  func(n *Node, _ Link) error { n.Follow(Address{"other", 6379}); return nil },
	}
	for _, tt := range []struct {
		first, second string
		want          error
	}{
		{"drop", "promote", ErrLoading},
		{"drop", "elect", ErrLoading},
		{"promote", "drop", ErrReplaced},
		{"promote", "promote", ErrPrimary},
		{"follow", "drop", ErrReplaced},
		{"stop", "drop", ErrStopping},
		{"stop", "promote", ErrStopping},
		{"stop", "elect", nil},
	} {
		n, link := receiving()
		if err := steps[tt.first](n, link); err != nil {
			t.Fatalf("%s: %v", tt.first, err)
		}
		before := n.State()
		if err := steps[tt.second](n, link); !errors.Is(err, tt.want) || err != nil && n.State() != before {
			t.Errorf("%s, then %s: got %v in %+v, want %v", tt.first, tt.second, err, n.State(), tt.want)
		}
	}
}

func TestTransitionOutsideTheTablePanics(t *testing.T) {
	for name, wrong := range map[string]func(*Node, Link){
		"a stream without a load":        func(n *Node, link Link) { n.Advance(link, Streaming) },
		"a promotion without a decision": func(n *Node, _ Link) { n.EndPromotion() },
		"FAILOVER on a replica":          func(n *Node, _ Link) { n.BeginFailover() },
		"a second start":                 func(n *Node, _ Link) { n.Start(false, Address{}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("no panic")
				}
			}()
			wrong(receiving())
		})
	}
}
