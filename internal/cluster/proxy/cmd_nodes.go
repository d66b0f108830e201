package proxy

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

func (p *Proxy) onAllShards(c asker, r request) reply {
	replies, failure := c.changeAll(r)
	return pick(replies, true, failure)
}

// onAllNodes runs a command on all shards, and on the replicas that answer.
func (p *Proxy) onAllNodes(c asker, r request) reply {
	result := p.onAllShards(c, r)
	if !result.Failed() {
		c.askSome(r, patience, func(n *model.NodeView) bool {
			return n.Flags.Has(model.FlagReplica) || (n.Witness && r.Spec.Group == command.Scripting)
		})
	}
	return result
}

// onAnyNode succeeds if the command does on some node.
func (p *Proxy) onAnyNode(c asker, r request) reply {
	untilSlow := time.Duration(min(p.o.Config.BusyReplyThreshold.Get(), math.MaxInt32)) * time.Millisecond // SCRIPT KILL waits for that
	replies := c.askSome(r, p.timeout()+max(untilSlow, time.Second), func(*model.NodeView) bool { return true })
	slices.SortFunc(replies, func(a, b reply) int { return bytes.Compare(a, b) }) // UNKILLABLE tells more than NOTBUSY
	return pick(replies, false, c.refused("CLUSTERDOWN No node has answered", false))
}

// scriptExists counts a script that any node has, because inlineScript finds it there.
func (p *Proxy) scriptExists(c asker, r request) reply {
	found := slices.Repeat([]reply{intReply(0)}, len(r.Argv)-2)
	for _, one := range askNodes(c, r) {
		for i, e := range one.Elems() {
			if i < len(found) && e.Int() != 0 {
				found[i] = e
			}
		}
	}
	return arrayReply(found...)
}

// findCursor runs a command where its search cursor is. That may have been opened through another node.
func (p *Proxy) findCursor(c asker, r request) reply {
	home := c.atHomeAlone(r)
	if home.Missing() || !home.Failed() {
		return home
	}
	return pick(append(c.askSome(r, p.timeout(), func(n *model.NodeView) bool { return n.Flags.Has(model.FlagPrimary) }), home), false, home)
}
