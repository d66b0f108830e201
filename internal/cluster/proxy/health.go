package proxy

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// INFO proxy-health tells a load balancer whether to use this port. It waits for no other node and takes no slot lock.
// A failover concerns all nodes alike, and their clients wait for it, so it does not count against any of them.

// condition is the field proxy_state.
type condition string

const (
	serving     condition = "ok"
	failingOver condition = "failover" // this node's primary has been out of reach for a short time
	clusterDown condition = "cluster-down"
	cutOff      condition = "primary-unreachable"
)

// asksHealth reports whether a command is that check. It ignores further arguments, so that an ACL rule for the first allows nothing else.
func asksHealth(spec *command.Spec, argv [][]byte) bool {
	return spec != nil && spec.Proxy == command.DescribesServer && len(argv) >= 2 && command.Word(argv[1], "proxy-health")
}

// answerStranger answers the check for a client that has yet to log in, so that load balancers need no password, and
// reports whether command i was such a check.
func (c *Client) answerStranger(b engine.Batch, i int) bool {
	spec, argv := b.Command(i)
	if c.s.Client.Special&clients.SpecialAuth == 0 || !asksHealth(spec, argv) {
		return false
	}
	c.identity.Standing = acl.Guest // the links that it probes admit no command
	c.answer(spec, c.health())
	return true
}

func (c *Client) health() reply {
	v := c.p.o.View()
	for _, n := range v.Nodes {
		if n != v.Myself() && hasSlots(n) && peers.Reachable(n) {
			c.p.links.Probe(link.Key{Node: n.ID, Identity: c.identity, Lane: c.lane}) // for the next check
		}
	}
	state := judge(v, c.p.o.Config.NodeTimeout(), c.p.links.Unreached)
	if len(v.Nodes) > 1 && c.p.o.SinceTick() > max(c.p.o.Config.NodeTimeout(), lease.Lapse) {
		state = clusterDown // the others count this node as failed, and its view cannot show that
	}
	ready := state == serving || state == failingOver
	word := map[bool]string{true: "yes", false: "no"}
	return c.textReply(fmt.Appendf(nil, "# Proxy-health\r\nproxy_ready:%s\r\nproxy_preferred:%s\r\nproxy_state:%s\r\n",
		word[ready], word[ready && v.SoleOwner() == v.Myself()], state))
}

// judge returns a node's condition. unreached says for how long it has failed to reach a primary.
func judge(v *model.View, nodeTimeout time.Duration, unreached func(*model.NodeView) time.Duration) condition {
	state := serving
	var heard, owners, down, lost int
	for _, n := range v.Nodes {
		if peers.Reachable(n) {
			heard++
		}
		if !hasSlots(n) {
			continue
		}
		owners++
		if n == v.Myself() {
			continue
		}
		if !peers.Reachable(n) {
			down++
		}
		switch d, failed := unreached(n), n.Flags.Has(model.FlagFail); {
		case !failed && d > 2*max(nodeTimeout, lease.Lapse): // if the others missed it too, it would have been declared failed
			return cutOff
		case failed && d > config.FailoverTime(nodeTimeout):
			lost++
		case d > 0 && n.ID == v.Myself().Primary:
			state = failingOver
		}
	}
	if v.Recovery.Active {
		return clusterDown
	}
	if lost == owners || v.State != model.StateOK && (down == 0 || 2*heard <= len(v.Nodes) && !anyFailed(v)) {
		return clusterDown
	}
	return state
}

// anyFailed reports whether a majority has declared a primary failed. A node that is cut off only suspects the others.
func anyFailed(v *model.View) bool {
	for _, n := range v.Nodes {
		if hasSlots(n) && n.Flags.Has(model.FlagFail) {
			return true
		}
	}
	return false
}

// serverInfo returns the INFO of the primary of this node's shard, with the keys of all shards.
func (c *Client) serverInfo(r request) reply {
	switch {
	case len(r.Argv) == 2 && command.Word(r.Argv[1], "proxy"):
		c.s.Client.KeepErrors()
		return c.proxyInfo()
	case asksHealth(r.Spec, r.Argv):
		return c.health()
	}
	return c.p.standaloneInfo(c, r, c.atAnyPrimary(r))
}

// proxyInfo answers INFO proxy, which leads tools to this node's ordinary port. It asks no other node,
// because the tools are needed most while a primary is down.
func (c *Client) proxyInfo() reply {
	me := c.p.o.View().Myself()
	return resp.AppendBulk(nil, fmt.Appendf(nil, "# Proxy\r\nproxy_node:id=%s,ip=%s,port=%d,tls_port=%d\r\n", me.ID, me.Addr.IP, me.Addr.Port, me.Addr.TLSPort))
}
