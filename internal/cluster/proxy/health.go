package proxy

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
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

func (c *Client) health() reply {
	v := c.p.o.View()
	for _, n := range v.Nodes {
		if n != v.Myself() && hasSlots(n) && peers.Reachable(n) {
			far := c.sharedLink(n.ID).peer.Load() // a new link tests the path for the next check
			if far != nil && !far.leased {
				c.p.contact(n.ID).note(nil)
			}
		}
	}
	state := judge(v, c.p.o.Config.NodeTimeout(), func(n *model.NodeView) time.Duration { return c.p.contact(n.ID).unreached() })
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

// note records the outcome of an attempt to reach the node's client port.
func (k *contact) note(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	keepStart(&k.failing, err != nil)
}

// keepStart keeps in since the time from which something has been true, or zero.
func keepStart(since *time.Time, holds bool) {
	if !holds {
		*since = time.Time{}
	} else if since.IsZero() {
		*since = time.Now()
	}
}

func (k *contact) unreached() (longest time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, since := range []time.Time{k.failing, k.suspected} {
		if !since.IsZero() {
			longest = max(longest, time.Since(since))
		}
	}
	return longest
}

func (k *contact) unansweredFor() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unanswered.IsZero() {
		return 0
	}
	return time.Since(k.unanswered)
}

// checkContacts brings the contacts up to date with the view.
func (p *Proxy) checkContacts(v *model.View) {
	for _, n := range v.Nodes {
		k := p.contact(n.ID)
		k.mu.Lock()
		keepStart(&k.suspected, hasSlots(n) && !peers.Reachable(n))
		keepStart(&k.unanswered, hasSlots(n) && n != v.Myself() && !(n.Answers && peers.Reachable(n)))
		if !hasSlots(n) {
			k.failing = time.Time{}
		}
		k.mu.Unlock()
	}
	for id := range p.contacts.Range {
		if v.Node(id.(model.NodeID)) == nil {
			p.contacts.Delete(id)
		}
	}
}
