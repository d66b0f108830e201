package feed

import (
	"cmp"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/durable/role"
)

// Who can take over from this node. candidatesLocked alone decides that, for the brake (lag.go), a shutdown and
// its hand-over. WAIT and min-replicas-to-write count copies instead, as Redis does (copies.go).

// Member is a replica of this node in the cluster's view. It may have no replication link.
type Member struct {
	ID      string
	IP      string
	Ports   [2]int // for clients, without and with TLS
	Skein   bool   // so its link always names its ID
	Answers bool   // on the cluster bus
	Unfit   bool   // it starts no election, or could not serve
	Standby bool   // it has cluster-replica-no-failover yes
}

// rank says how good a successor a replica is.
type rank uint8

const (
	barred     rank = iota // nobody would vote for it: it is outside the in-sync set of safe writes
	lastResort             // it takes over only if it is told to
	fit
)

// candidate is a server that follows this node, as opposed to a tool.
type candidate struct {
	link    *peer  // nil for a member whose link is missing, or was not recognized
	id      string // "" outside a cluster, and for a link that may be that of several members
	rank    rank
	answers bool
}

// candidatesLocked returns the replicas that could be put in this node's place.
func (r *Replicas) candidatesLocked() (all []candidate) {
	var members []Member
	if r.o.Members != nil {
		members = r.o.Members()
	}

	var unknown []*peer
	for _, p := range r.peers {
		i := slices.IndexFunc(members, p.belongsToLocked)
		switch {
		case !p.isCopyLocked():
		case i >= 0:
			all = append(all, candidate{p, members[i].ID, r.rankOf(members[i].ID, members[i].Unfit), true})
		case p.nodeID != "": // it has been forgotten, or its link has come before the news on the bus
			all = append(all, candidate{p, p.nodeID, r.rankOf(p.nodeID, r.o.Members != nil || p.declines), true})
		case r.o.Members == nil && p.isServerLocked():
			all = append(all, candidate{p, "", r.rankOf("", p.declines), true})
		case p.isServerLocked():
			unknown = append(unknown, p)
		}
	}

	// Behind address translation, the link of a Redis member has another address than the cluster knows. So
	// while such a member seems to have no link, any unknown server may be that member.
	hidden := barred
	for _, m := range members {
		if slices.ContainsFunc(all, func(c candidate) bool { return c.id == m.ID }) {
			continue
		}
		c := candidate{id: m.ID, rank: r.rankOf(m.ID, m.Unfit), answers: m.Answers}
		all = append(all, c)
		if m.Answers && !m.Skein {
			hidden = max(hidden, c.rank)
		}
	}
	if hidden > barred {
		for _, p := range unknown {
			all = append(all, candidate{link: p, rank: hidden, answers: true})
		}
	}
	return all
}

// isSpareStandbyLocked reports whether p is the link of a standby, and another replica is ready to take over.
func (r *Replicas) isSpareStandbyLocked(p *peer) bool {
	standby := func(m Member) bool { return m.Standby && p.belongsToLocked(m) }
	return r.o.Members != nil && slices.ContainsFunc(r.o.Members(), standby) && slices.ContainsFunc(r.candidatesLocked(), candidate.readyLocked)
}

func (r *Replicas) rankOf(nodeID string, unfit bool) rank {
	switch {
	case !r.mayLead(nodeID):
		return barred
	case unfit:
		return lastResort
	}
	return fit
}

// belongsToLocked reports whether p is the link of a member. Redis and Valkey 8 do not name their ID.
func (p *peer) belongsToLocked(m Member) bool {
	if p.nodeID != "" {
		return p.nodeID == m.ID
	}
	ip, port := p.addrLocked()
	return p.isServerLocked() && ip == m.IP && slices.Contains(m.Ports[:], port)
}

// isServerLocked reports whether p has a port at which clients and replicas could reach it.
func (p *peer) isServerLocked() bool { return p.isCopyLocked() && p.port != 0 }

// readyLocked reports whether the candidate is fit, and follows the stream.
func (c candidate) readyLocked() bool {
	return c.rank == fit && c.link != nil && c.link.state == peerOnline
}

// hasAllLocked reports whether the candidate has acknowledged every write.
func (c candidate) hasAllLocked() bool {
	if c.link == nil {
		return false
	}
	needed, _ := c.link.r.neededLocked()
	return c.link.hasLocked(needed, inMemory)
}

// best keeps the candidates of the highest rank.
func best(all []candidate) []candidate {
	top := barred
	for _, c := range all {
		top = max(top, c.rank)
	}
	return slices.DeleteFunc(all, func(c candidate) bool { return c.rank < top })
}

// SuccessorLacksWrites reports whether a replica may be elected although none that is as fit has everything.
func (r *Replicas) SuccessorLacksWrites() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	likely := best(slices.DeleteFunc(r.candidatesLocked(), func(c candidate) bool { return !c.answers }))
	return len(likely) > 0 && !slices.ContainsFunc(likely, candidate.hasAllLocked)
}

// catchingUpFor is how long after its last acknowledgement a replica counts as slow, and not as hung.
const catchingUpFor = 3 * time.Second

// CanHandOver reports whether one of the fittest connected replicas has everything. It returns false while another
// replica is still catching up from so far behind that it would need a full sync with that successor.
func (r *Replicas) CanHandOver() bool {
	backlog := r.node.Settings().BacklogSize
	r.mu.Lock()
	defer r.mu.Unlock()

	_, end := r.neededLocked()
	linked := slices.DeleteFunc(r.candidatesLocked(), func(c candidate) bool { return c.link == nil })
	for _, c := range linked {
		streaming := c.link.state == peerOnline && r.clock.Since(c.link.ackAt.Time()) < catchingUpFor
		if streaming && end-c.link.ackOff.Load() > backlog/2 {
			return false
		}
	}
	return slices.ContainsFunc(best(linked), func(c candidate) bool { return c.rank > barred && c.hasAllLocked() })
}

// Successors returns the node IDs of the replicas to which this node may hand over. ordered has everything, and obeys an
// order in the stream. It is "" if there is no such replica, or if some follower would not understand the order.
// The caller must then ask the others how much they have.
func (r *Replicas) Successors() (ordered string, preferred, lastResorts []string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	understood := !slices.ContainsFunc(r.peers, func(p *peer) bool { return p.isCopyLocked() && p.version < takesOrders })
	orderedRank := barred
	for _, c := range r.candidatesLocked() {
		if c.id == "" || c.rank == barred {
			continue
		}
		if understood && c.rank >= orderedRank && c.hasAllLocked() {
			ordered, orderedRank = c.id, c.rank
		}
		if c.rank == fit {
			preferred = append(preferred, c.id)
		} else {
			lastResorts = append(lastResorts, c.id)
		}
	}
	return ordered, preferred, lastResorts
}

// Needed returns the replication ID, and the offset at which a successor has everything.
func (r *Replicas) Needed() (id string, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, offset = r.neededLocked()
	return r.log.History().ID, offset
}

// Unreplicated returns the connected replica that lacks the fewest bytes, if all of them lack some.
func (r *Replicas) Unreplicated() (nearest Lag, lacks bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	var lagging []Lag
	for _, c := range r.candidatesLocked() {
		if c.hasAllLocked() {
			return Lag{}, false
		}
		if c.link != nil {
			lagging = append(lagging, c.link.describeLagLocked())
		}
	}
	if len(lagging) == 0 {
		return Lag{}, false
	}
	return slices.MinFunc(lagging, func(a, b Lag) int { return cmp.Compare(a.Bytes, b.Bytes) }), true
}

// matchesLocked reports whether p is a server at the address. One without a host matches any server.
func (p *peer) matchesLocked(a role.Address) bool {
	ip, port := p.addrLocked()
	return p.isServerLocked() && (a.Host == "" || a == role.Address{Host: ip, Port: port})
}

// Servers returns how many replicas could be the target of a FAILOVER to an address, and how many of them are
// online. Without a host, all servers count.
func (r *Replicas) Servers(at role.Address) (connected, online int) {
	connected = r.countPeers(func(p *peer) bool { return p.matchesLocked(at) })
	online = r.countPeers(func(p *peer) bool { return p.matchesLocked(at) && p.state.shownOnline() })
	return connected, online
}

// ServerInSync returns the address of one of those replicas that has everything. If there is none, it returns at.
func (r *Replicas) ServerInSync(at role.Address) (found role.Address, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	needed, _ := r.neededLocked()
	for _, p := range r.peers {
		if p.matchesLocked(at) && p.hasLocked(needed, inMemory) {
			found.Host, found.Port = p.addrLocked()
			return found, true
		}
	}
	return at, false
}

// Acked returns a channel that gets an element when a replica has acknowledged something. It is for one receiver.
func (r *Replicas) Acked() <-chan struct{} { return r.acked }
