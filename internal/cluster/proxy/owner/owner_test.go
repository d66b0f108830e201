package owner

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// The commands arrive as a link would bring them, at an engine without a cluster.
func TestOwnerDeclinesTheRestOfAGroup(t *testing.T) {
	n := labtest.New(t, labtest.NewDisk(), 64<<20)
	node := &Node{Engine: n.E, Links: link.NewPool(t.Context(), link.Options{})}
	forward := Spec(node)
	n.Serve([]*command.Spec{{Name: "cluster", Arity: -2, Subs: []*command.Spec{forward}}})
	c := n.Client()
	c.S.LogIn(new(acl.Account))
	o := &owner{Node: node, s: c.S, standing: acl.Former, forward: forward}
	o.fence = node.Links.NewFence(&o.callers)
	c.S.SetDispatcher(o, engine.DispatchOptions{Forwarded: true, Link: true, Fence: &fence{Fence: o.fence, o: o}})

	callers := func(sent time.Duration) string {
		return fmt.Sprintf("CLUSTER FORWARD CALLERS %s %d %d", []byte{100, 0, 0, 0, byte(link.Fenced), 0, 0, 0, 0}, sent, time.Hour)
	}
	for _, tt := range []struct{ commands, want string }{
		{callers(0) + ";CLUSTER FORWARD GROUP 2 -;INCR n;INCR n", ":1 :2"},
		{callers(-2*time.Hour) + ";CLUSTER FORWARD GROUP 3 -;EXISTS n;INCR n;EXISTS n;EXISTS n", ":1 ?LATE ?SKIPPED :1"},
		{callers(0) + ";INCR n", ":3"},
	} {
		c.Send(strings.Split(tt.commands, ";")...)
		var got []string
		for line := range strings.Lines(string(c.Take())) {
			got = append(got, strings.Fields(line)[0])
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%q: got %s, want %s", tt.commands, got, tt.want)
		}
	}
}

// KEYS and SCAN at the proxy port trust a node for the slots that it names, so it must list their keys.
func TestOwnerDoesNotNameSlotsWhoseKeysAreStillHidden(t *testing.T) {
	const shown, arriving = 3, 4
	view := &model.View{State: model.StateOK, Mine: new(model.SlotSet)}
	view.Mine.Add(shown)
	view.Mine.Add(arriving)
	n := labtest.New(t, labtest.NewDisk(), 64<<20)
	node := &Node{Engine: n.E, View: func() *model.View { return view }}
	c := n.Client()
	o := &owner{Node: node, s: c.S}
	n.Serve([]*command.Spec{{Name: "served", Arity: 1, Run: o.slots}})

	for _, hidden := range []bool{true, false} {
		n.E.Store.Lock(arriving)
		n.E.Store.HideSlot(arriving, hidden)
		n.E.Store.Unlock(arriving)

		var served model.SlotSet
		copy(served[:], c.Reply("SERVED").Elems[0].Str)
		if !served.Has(shown) || served.Has(arriving) == hidden {
			t.Errorf("hidden %v: it names the other slot: %v, and this one: %v", hidden, served.Has(shown), served.Has(arriving))
		}
	}
}
