package proxy

import (
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// configSet sets notify-keyspace-events everywhere, because applications set it for themselves, and
// requirepass, because any node leads to all data. Other directives may have to differ between nodes.
func (c *Client) configSet(r request) reply {
	if len(r.argv) == 4 && command.Word(r.argv[2], "notify-keyspace-events") {
		return c.onAllNodes(r)
	}
	cfg, protects := c.p.o.Config, false
	logins, rest := request{r.spec, r.argv[:2:2]}, request{r.spec, r.argv[:2:2]}
	for pair := range slices.Chunk(r.argv[2:], 2) {
		switch d := cfg.Directive(string(pair[0])); d {
		case cfg.Directive("requirepass"), cfg.Directive("masterauth"), cfg.Directive("masteruser"):
			logins.argv, protects = append(logins.argv, pair...), protects || d == cfg.Directive("requirepass")
		default:
			rest.argv = append(rest.argv, pair...)
		}
	}
	if !protects || len(r.argv)%2 != 0 {
		return c.atHome(r)
	}
	others, failure := c.willingNodes(logins)
	if failure != nil {
		return failure
	}
	if len(rest.argv) > 2 { // first, because these values may be invalid
		if result := c.atHome(rest); result == nil || result.failed() {
			return result
		}
	}
	// This node comes last, because the new password may end its logins at the others.
	return outcome(append(c.sendEach(logins, others...), c.sendEach(logins, c.p.o.View().Myself().ID)...))
}

// awaitSharedUsers waits briefly until the other nodes have a change of users, so that the client can use it.
func (p *Proxy) awaitSharedUsers() {
	shared := make(chan struct{})
	p.spawn(func() {
		p.o.ShareUsers()
		close(shared)
	})
	select {
	case <-shared:
	case <-time.After(patience):
	}
}

// willingNodes returns the other Skein nodes that are running, once each has said that the user may run
// a command. Otherwise failure is the client's reply.
func (c *Client) willingNodes(r request) (nodes []model.NodeID, failure reply) {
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
				return nil, failure
			case trial.state == answered:
				ready = append(ready, others[i])
			case trial.state == declined || v.Node(others[i]).Answers: // otherwise it is down
				silent = trial
			}
		}
		if silent == nil {
			return ready, nil
		}
		if !c.pause() {
			return nil, errorReply("CLUSTERDOWN The command was not run, because a node did not answer within proxy-timeout: " + silent.why())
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
