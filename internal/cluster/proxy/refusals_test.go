package proxy

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
)

// A node that missed a SWAPDB would have its keys in the wrong databases after a failover.
func TestSwapNeedsEveryNodeToFollow(t *testing.T) {
	var moving bool
	for name, doubt := range map[string]func(*model.View){
		"the cluster is down":         func(v *model.View) { v.State = model.StateFail },
		"a replica lacks SWAPDB":      func(v *model.View) { v.Nodes[1].SwapsDBs = false },
		"a node is in another shard":  func(v *model.View) { v.Nodes[1].ShardID = model.NodeID{1} },
		"another node is the primary": func(v *model.View) { v.Sole = v.Nodes[1] },
		"a slot moves key by key":     func(v *model.View) { v.Open.Add(7) },
		"slots move atomically":       func(*model.View) { moving = true },
		"slots are being handed over": func(v *model.View) { v.Safe.Moves = []model.SlotMove{{}} },
	} {
		v := &model.View{State: model.StateOK, Open: new(model.SlotSet), Nodes: []*model.NodeView{{}, {SwapsDBs: true}, {Witness: true}}}
		v.Sole, moving = v.Myself(), false
		p := &Proxy{o: Options{View: func() *model.View { return v }, Moving: func() bool { return moving }}}
		if got := p.RefuseSwap(); got != "" {
			t.Fatalf("a healthy shard gets %q", got)
		}
		doubt(v)
		if p.RefuseSwap() == "" {
			t.Errorf("SWAPDB runs although %s", name)
		}
	}
}

func TestTooManyHeldInvalidationsFlushTheCache(t *testing.T) {
	k := &caching{holding: true}
	for range maxHeldInvalidations + 1 {
		k.invalidate(link.Words("key"))
	}
	if len(k.held) != 1 || k.held[0] != nil {
		t.Errorf("%d invalidations are held, want one for all keys", len(k.held))
	}
}
