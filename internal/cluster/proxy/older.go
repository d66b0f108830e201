package proxy

import "github.com/skeindb/skein/internal/base/config"

// A definition is changed on one node, whose catalog takes it to the others. Nodes of 0.4.0 have no catalog, so while
// the cluster has one, the command is sent to each.

func (c *Client) configSet(r request) reply {
	toAll := c.p.o.View().HasOlderSkein()
	for i := 2; i < len(r.argv) && toAll; i += 2 {
		d := c.p.o.Config.Directive(string(r.argv[i]))
		toAll = d != nil && d.Has(config.Uniform)
	}
	if toAll {
		return c.onAllNodes(r)
	}
	return c.atHomeAlone(r)
}

func (c *Client) changeFunctions(r request) reply {
	if !c.p.o.View().HasOlderSkein() {
		return c.atHomeAlone(r)
	}
	replies, failure := c.changeAll(r)
	return pick(replies, !c.p.o.Config.ClusterACLSync.Get(), failure) // with that, a shard may have the change already
}
