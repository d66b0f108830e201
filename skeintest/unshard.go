package skeintest

import (
	"context"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dbrule"
)

// Unshard keeps all keys of an empty database, from 1 on, together on one shard, as "skein cluster unshard"
// does. All nodes must be up. Clients select the database at a node's ProxyAddr.
func (c *Nodes) Unshard(db int) {
	w := c.w
	w.t.Helper()
	shards := make([][]int, len(w.nodes))
	for slot, n := range w.owners() {
		if n != nil {
			shards[n.i] = append(shards[n.i], slot)
		}
	}
	slot, _ := dbrule.ChooseSlot(shards, hashslot.PinsOf(w.nodes[0].info("cluster")))
	all := dbrule.Cluster{Nodes: c.Addrs(), Do: func(addr string, args ...string) (resp.Reply, error) { return w.at(addr).do(args...) }}
	if err := all.Set(context.Background(), db, slot); err != nil {
		w.t.Fatalf("skeintest: Unshard(%d): %v", db, err)
	}
	w.await("agrees on its unsharded databases", func() bool {
		for _, from := range w.nodes {
			for _, to := range w.nodes {
				if _, err := from.do("CLUSTER", "UNSHARD", "CHECK", to.id.String()); err != nil && from != to {
					return false
				}
			}
		}
		return true
	})
}
