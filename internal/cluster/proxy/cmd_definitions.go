package proxy

import (
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// A definition is changed on one node, whose catalog takes it to the others. Nodes of 0.4.0 have no catalog, so while
// the cluster has one, the command is sent to each. So it is if the nodes' logins have too few rights for the catalog.

func (p *Proxy) lacksTrust() bool { return !p.o.Peers.Credentials(p.ctx).GiveTrust() }

func configSet(c *Client, r request) reply {
	untrusted := c.p.lacksTrust()
	toAll := untrusted || c.p.o.View().HasOlderSkein()
	for i := 2; i < len(r.argv) && toAll; i += 2 {
		d := c.p.o.Config.Directive(string(r.argv[i]))
		toAll = d != nil && (d.Has(config.Uniform) || (untrusted && d.Shared() && !d.Has(config.Sensitive)))
	}
	if toAll {
		return onAllNodes(c, r)
	}
	return atHomeAlone(c, r)
}

func changeFunctions(c *Client, r request) reply {
	if r.spec.Flags&command.RestoresFunctions != 0 && command.Word(r.argv[len(r.argv)-1], "flush") {
		return onAllShards(c, r) // each may have libraries that the catalog does not know
	}
	toAll := c.p.lacksTrust() || c.p.o.View().HasOlderSkein()
	if !toAll {
		for shardIsPaused(c) { // it would put the change off
			if !c.sitOutPause() {
				return c.unserved("CLUSTERDOWN The command was not run, because a shard is paused")
			}
		}
		if home := atHomeAlone(c, r); !home.failed() || !client.Is(resp.ReplyError(home.text()), client.NoSuchLibrary) { // another shard may have it
			return home
		}
	}
	replies, failure := c.changeAll(r)
	return pick(replies, toAll && !c.p.o.Config.ClusterACLSync.Get(), failure) // with that, a shard may have the change already
}

func shardIsPaused(c *Client) bool {
	replies := c.askSome(c.p.request("cluster", "forward", "paused"), patience, hasSlots)
	return slices.ContainsFunc(replies, func(r reply) bool { return !r.failed() && r.int() == 1 })
}
