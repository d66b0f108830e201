package definitions

import (
	"maps"
	"sync"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// contacts are what a node knows of its exchanges with the others.
type contacts struct {
	mu      sync.Mutex // a leaf, except for that of a store
	byNode  map[model.NodeID]*contact
	startMs map[model.NodeID]uint64 // the start of this process, by each node's clock
}

// contact is the state of the exchanges with one node, for as long as one link to it lasts.
type contact struct {
	link    model.LinkID
	reached bool // by the last attempt
	busy    bool
	hasTurn bool // a round has chosen it for a comparison
	retry   backoff

	owed     map[key]Entry // changes made here that have yet to be sent
	gaps     uint64        // counts the times that it may have missed one
	compared occasion      // of the last successful comparison
	agreed   map[*Kind]agreement
}

// maxOwed bounds contact.owed, except for the last update. A node that is further behind gets the changes by a comparison.
const maxOwed = 4096

// occasion changes when a node is due for a comparison: when it may have missed a change, or has another role.
type occasion struct {
	gaps     uint64
	hasSlots bool
}

// contact returns that with n. The caller holds contacts.mu, as for the methods of the result.
func (c *Catalog) contact(n *model.NodeView) *contact {
	if known := c.contacts.byNode[n.ID]; known == nil || known.link != n.Link {
		c.contacts.byNode[n.ID] = &contact{link: n.Link, owed: map[key]Entry{}, agreed: map[*Kind]agreement{}}
	}
	return c.contacts.byNode[n.ID]
}

func (with *contact) occasion(n *model.NodeView) occasion {
	return occasion{with.gaps, !n.Slots.Empty()}
}

// inTouch reports whether the node needs no more from this one than it is owed.
func (with *contact) inTouch(n *model.NodeView) bool {
	return with.reached && with.compared == with.occasion(n)
}

func (with *contact) due(n *model.NodeView) bool { return len(with.owed) > 0 || !with.inTouch(n) }

// loseTouch drops what the node is owed. By the time that it gets those changes, they may no longer be in force.
func (with *contact) loseTouch() {
	with.reached = false
	with.gaps++
	clear(with.owed)
}

// takeOwed returns news or, if that is nil, all that the node is owed. It is then no longer owed them.
func (with *contact) takeOwed(news Table) Table {
	if news == nil {
		news = Table{}
		for at, e := range with.owed {
			news.Put(at.kind, at.name, e)
		}
	}
	for at, e := range news.all() {
		if with.owed[at] == e {
			delete(with.owed, at)
		}
	}
	return news
}

// owe queues news for all nodes.
func (cs *contacts) owe(news Table) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, with := range cs.byNode {
		if with.reached && len(with.owed) < maxOwed {
			maps.Insert(with.owed, news.all())
		} else {
			with.loseTouch()
		}
	}
}

// loseTouch makes all nodes due for a comparison.
func (cs *contacts) loseTouch() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, with := range cs.byNode {
		with.loseTouch()
	}
}

// follow drops the nodes that have left the cluster, and loses touch with those that are suspected.
func (cs *contacts) follow(v *model.View) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	maps.DeleteFunc(cs.byNode, func(id model.NodeID, _ *contact) bool { return v.Node(id) == nil })
	maps.DeleteFunc(cs.startMs, func(id model.NodeID, _ uint64) bool { return v.Node(id) == nil })
	for id, with := range cs.byNode {
		if !peers.Reachable(v.Node(id)) {
			with.loseTouch()
		}
	}
}

func (c *Catalog) noteFailure(n *model.NodeView, with *contact, err error) {
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	with.loseTouch()
	with.retry = with.retry.after(c.o.Clock.Now(), firstPause)

	const loggedPause = 64 * firstPause // a new node refuses logins for a moment
	if with.retry.pause == loggedPause {
		c.o.Log.Warn("Cannot exchange definitions with a node", "node", n.ID, "err", err)
	} else if with.retry.pause < round {
		c.o.Clock.AfterFunc(with.retry.pause, c.Wake)
	}
}
