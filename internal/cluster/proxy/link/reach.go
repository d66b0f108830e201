package link

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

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

// Unreached returns for how long the links or the bus have failed to reach a primary.
func (p *Pool) Unreached(n *model.NodeView) (longest time.Duration) {
	k := p.contact(n.ID)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, since := range []time.Time{k.failing, k.suspected} {
		if !since.IsZero() {
			longest = max(longest, time.Since(since))
		}
	}
	return longest
}

// Unanswered returns for how long a primary has not answered on the bus.
func (p *Pool) Unanswered(n *model.NodeView) time.Duration {
	k := p.contact(n.ID)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unanswered.IsZero() {
		return 0
	}
	return time.Since(k.unanswered)
}

// checkContacts brings the contacts up to date with the view.
func (p *Pool) checkContacts(v *model.View) {
	for _, n := range v.Nodes {
		k := p.contact(n.ID)
		k.mu.Lock()
		keepStart(&k.suspected, !n.Slots.Empty() && !peers.Reachable(n))
		keepStart(&k.unanswered, !n.Slots.Empty() && n != v.Myself() && !(n.Answers && peers.Reachable(n)))
		if n.Slots.Empty() {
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

// Probe makes sure that there is a link, whose fate Unreached then reports.
func (p *Pool) Probe(key Key) {
	if far := p.Link(key).peer.Load(); far != nil && !far.leased {
		p.contact(key.Node).note(nil)
	}
}
