package proxy

import (
	"slices"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
)

// A client of the proxy port sees one server, so its changes of settings and users are for all nodes.

// configSet sets directives on all nodes, except those that belong to one node.
func (c *Client) configSet(r request) reply {
	own, all := request{r.spec, r.argv[:2:2]}, request{r.spec, r.argv[:2:2]}
	for pair := range slices.Chunk(r.argv[2:], 2) {
		switch d := c.p.o.Config.Directive(string(pair[0])); {
		case d == nil || len(pair) < 2:
			return c.atHome(r) // for the error
		case d.Flags&(config.PerNode|config.Immutable) != 0:
			own.argv = append(own.argv, pair...)
		default:
			all.argv = append(all.argv, pair...)
		}
	}
	if len(own.argv) > 2 {
		if result := c.atHome(own); result == nil || result.failed() || len(all.argv) == 2 {
			return result
		}
	}
	return c.changeNodes(all)
}

// changeUsers runs ACL SETUSER and ACL DELUSER.
func (c *Client) changeUsers(r request) reply {
	if !c.p.o.Config.ClusterACLSync.Get() {
		return c.changeNodes(r)
	}
	defer c.p.o.ShareUsers()
	return outcome(c.sendEach(r, c.p.o.View().Myself().ID))
}

// changeNodes runs a command on all reachable Skein nodes, once each has said that the user may. This node
// comes last, because a new password may end its logins at the others.
func (c *Client) changeNodes(r request) reply {
	for {
		v := c.p.o.View()
		var others []model.NodeID
		for _, n := range v.Nodes {
			if n != v.Myself() && reachable(n) && n.Login != model.LoginAbsent {
				others = append(others, n.ID)
			}
		}
		var silent *call
		var ready []model.NodeID
		for i, trial := range c.sendEach(c.p.trial(r), others...) {
			switch failure, ends := c.failure(trial); {
			case ends:
				return failure
			case trial.state == answered:
				ready = append(ready, others[i])
			case trial.state == declined || v.Node(others[i]).Answers: // otherwise it is down
				silent = trial
			}
		}
		if silent == nil {
			return outcome(append(c.sendEach(r, ready...), c.sendEach(r, v.Myself().ID)...))
		}
		if !c.pause() {
			return errorReply("CLUSTERDOWN The command was not run, because a node did not answer within proxy-timeout: " + silent.why())
		}
	}
}

// sendEach sends a command to some nodes at the same time, on links that no slow command holds up.
func (c *Client) sendEach(r request, nodes ...model.NodeID) []*call {
	calls := make([]*call, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			l := c.p.link(linkKey{node, c.identity, privateLane})
			calls[i] = newCall(r, noSlot)
			l.do("", calls[i])
			calls[i].link = l
			c.p.release(l)
		})
	}
	wg.Wait()
	return calls
}

// outcome returns the reply of the last call, unless the command has succeeded only on some nodes.
func outcome(calls []*call) reply {
	bad := func(one *call) bool { return one.state != answered || one.reply.failed() }
	failures, last := slices.DeleteFunc(slices.Clone(calls), func(one *call) bool { return !bad(one) }), calls[len(calls)-1]
	switch {
	case slices.ContainsFunc(calls, func(one *call) bool { return one.state == unknown }):
		return nil
	case len(failures) == 0, len(failures) == len(calls) && last.state == answered:
		return last.reply
	case failures[0].state == answered:
		return errorReply("ERR The command has run on some nodes only. Node " + failures[0].link.key.node.String() + " replies: " + string(failures[0].reply.text()))
	}
	return errorReply("ERR The command has not run on all nodes: " + failures[0].why())
}
