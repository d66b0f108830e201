package proxy

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// saveFiles runs CONFIG REWRITE or ACL SAVE on every node. It reports a node that has kept its old file, because
// ACL LOAD at that node's proxy port would bring the old users back.
func (c *Client) saveFiles(r request) reply {
	r.argv = cloneArgs(r.argv) // a call may outlast the command
	nodes := slices.DeleteFunc(slices.Clone(c.p.o.View().Nodes), func(n *model.NodeView) bool { return n.Flags.Has(model.FlagHandshake) })
	replies := peers.Each(nodes, func(n *model.NodeView) reply {
		if !peers.Reachable(n) {
			return nil
		}
		return c.askNode(n.ID, r, max(c.p.timeout(), patience))
	})
	saved := func(one reply) bool { return one != nil && !one.failed() }
	for i, one := range replies {
		switch {
		case saved(one), nodes[i].Witness: // a witness need not have the files of the others
		case one == nil:
			return errorReply("ERR Not every node has saved its file: " + c.p.o.Peers.Name(nodes[i]) +
				" is down, or is a replica of an older release. Run the command at its ordinary port")
		case slices.ContainsFunc(replies, saved):
			return errorReply("ERR Not every node has saved its file: " + c.p.o.Peers.Name(nodes[i]) + " has answered: " + string(one.text()))
		default:
			return one
		}
	}
	return okReply()
}
