package cluster

import (
	"slices"
)

// node is one entry of the node table. All times are monotonic, 0 = never. The fields that
// every tick and every gossip entry reads are here, grouped by cache line, and close to
// those of other nodes: with many nodes each cache line and each page must come from
// memory.
type node struct {
	id       NodeID
	flags    Flags
	accusers uint16 // len(reports)
	mark     uint32 // scratch of addGossip
	pingSent Millis
	pongRecv Millis

	out       *link
	in        *link
	addr      Addr
	rank      uint16 // valid after Machine.sortedMembers
	slotCount int
	dataRecv  Millis
	echo      Millis // when the last set of self's term that it has answered was sent (insynclead.go)
	*nodeRest
}

// nodeRest holds what is needed when a node itself sends something, or less often.
type nodeRest struct {
	reports      []report // by idx
	oldestReport Millis   // no report is older
	votesLost    uint32   // Machine.votesLost when all reports were last checked
	created      Millis
	meetSent     Millis
	inboundFreed Millis
	primary      *node
	slots        *SlotSet  // nil = none; may be shared with messages, see ownSlots
	view         *NodeView // cached, nil after a change: see Machine.outdate

	gone        bool // deleted from the table
	hearsay     bool // known from gossip only (clusterid.go)
	forgotSelf  bool // it has said that it was told to forget self, and has not connected since
	introduced  bool // added since the start, and has never connected to self
	byHandshake bool // added by a handshake
	shared      bool // slots came from outside or were given out: copy before a change
	told        bool // it has itself said what it owns with its configEpoch
	secretKind  SecretKind
	idx         uint16 // identifies the node in Machine.owners; reused after deletion
	reportAt    uint16 // where its last report was found, which is usually where the next one is
	configEpoch uint64 // own, also for a replica: see Machine.epochOf
	clusterID   uint64 // the last one it sent
	digest      uint64 // of its members, as it last sent it
	offset      uint64
	replicas    []*node // by id
	failTime    Millis

	shard         NodeID
	orphanedSince Millis
	voted         Millis // last vote for a replica of this primary
	refusedSince  Millis // connections are refused since then, 0 = they are not

	refusedLast  Millis // the last refusal of that run
	primaryAt    Millis // when it was heard to have become a primary
	misledAt     Millis // when another node last answered in its place
	safeAsked    Millis // when it was sent what it has not answered yet (insync.go), 0 = nothing
	safeHeard    Millis // when it last sent something about safe writes
	ableAsked    Millis // when it was last asked whether it knows moves of slots (insyncmove.go)
	knowsMoves   bool   // it does
	agreed       uint64 // a replica of self: the slotsGen whose slots it has named as self's
	pingDue      Millis // when the last ping of pingNow would have been sent otherwise
	excusedUntil Millis // its pending ping counts as unanswered only from then on (watch.go)
	peerVoting
	peerSentinel
	Names
}

// report says that from thinks that another node fails.
type report struct {
	from *node
	at   Millis
}

// link is one connection. An accepted link has no node until it is bound.
type link struct {
	id      LinkID
	node    *node
	created Millis
	up      bool
	ponged  bool // a PONG came since it was created
	closed  bool
	side    bool // outbound, but not node.out: it carries one probe (watch.go)

	// What the process at the other end has announced on this link. The next one may be another version.
	extensions bool
	compact    bool
	sender     NodeID // of the last message

	unanswered int    // PINGs and MEETs sent on it, less the PONGs that came back
	pongAt     Millis // of the last PONG
}

func (n *node) is(f Flags) bool   { return n.flags&f != 0 }
func (n *node) isPrimary() bool   { return n.flags&FlagPrimary != 0 }
func (n *node) isReplica() bool   { return n.flags&FlagReplica != 0 }
func (n *node) isFail() bool      { return n.flags&FlagFail != 0 }
func (n *node) isPFail() bool     { return n.flags&FlagPFail != 0 }
func (n *node) inHandshake() bool { return n.flags&FlagHandshake != 0 }
func (n *node) servesSlots() bool { return n.isPrimary() && n.slotCount > 0 }

// top returns the primary at the head of n's chain of primaries, or n itself if its primary
// is unknown. Chains are short; the limit stops at cycles that contradictory headers could
// create.
func (n *node) top() *node {
	for range 16 {
		if n.primary == nil {
			return n
		}
		n = n.primary
	}
	return n
}

// healthyReplicas returns the number of replicas that are not FAIL.
func (n *node) healthyReplicas() int {
	c := 0
	for _, r := range n.replicas {
		if !r.isFail() {
			c++
		}
	}
	return c
}

// ownSlots returns n's slot set for writing.
func (n *node) ownSlots() *SlotSet {
	switch {
	case n.slots == nil:
		n.slots = new(SlotSet)
	case n.shared:
		c := *n.slots
		n.slots = &c
	}
	n.shared = false
	return n.slots
}

// sameSlots reports whether b is what n owns. If so, n keeps b from now on: messages
// usually bring the very same set again, and then comparing the pointers is enough. b must
// be immutable.
func (n *node) sameSlots(b *SlotSet) bool {
	if n.slots == b {
		return true
	}
	if !n.slots.Equal(b) {
		return false
	}
	if b != nil && n.slots != nil {
		n.slots, n.shared = b, true
	}
	return true
}

// shareSlots returns n's slot set for use in something immutable.
func (n *node) shareSlots() *SlotSet {
	if n.slotCount == 0 {
		return nil
	}
	n.shared = true
	return n.slots
}

func (m *Machine) addReplica(n, r *node) {
	i, found := slices.BinarySearchFunc(n.replicas, r, compareID)
	if found {
		return
	}
	n.replicas = slices.Insert(n.replicas, i, r)
	n.flags |= FlagMigrateTo // it has a replica to lose, or had one
	m.outdate(n)
}

func (m *Machine) removeReplica(n, r *node) {
	i, found := slices.BinarySearchFunc(n.replicas, r, compareID)
	if !found {
		return
	}
	n.replicas = slices.Delete(n.replicas, i, i+1)
	if len(n.replicas) == 0 {
		n.flags &^= FlagMigrateTo
	}
	m.outdate(n)
}

func compareID(a, b *node) int { return a.id.compare(&b.id) }

// node table of the machine

// addNode puts a new node into the table.
func (m *Machine) addNode(id NodeID, flags Flags) *node {
	n := &node{id: id, flags: flags, nodeRest: &nodeRest{created: m.now.Mono, shard: m.randomID()}}
	if k := len(m.freeIdx); k > 0 {
		n.idx = m.freeIdx[k-1]
		m.freeIdx = m.freeIdx[:k-1]
		m.byIdx[n.idx] = n
	} else {
		if len(m.byIdx) >= int(NoSlotOwner) {
			panic("cluster: more than 65534 nodes")
		}
		n.idx = uint16(len(m.byIdx))
		m.byIdx = append(m.byIdx, n)
	}
	m.nodes = append(m.nodes, n)
	m.byID.put(n)
	m.membersChanged()
	m.tableChanged, m.viewChanged = true, true
	return n
}

// renameNode gives a handshake node its real id.
func (m *Machine) renameNode(n *node, id NodeID) {
	m.byID.remove(n)
	n.id = id
	m.byID.put(n)
	m.membersChanged()
	m.changed(n)
}

// deleteNode removes n from the table and from everything that points at it.
func (m *Machine) deleteNode(n *node) {
	m.rebind(n.slots, nil)
	for slot, to := range m.migrating {
		if to == n {
			delete(m.migrating, slot)
		}
	}
	for slot, from := range m.importing {
		if from == n {
			delete(m.importing, slot)
		}
	}
	m.forgetMoves(n)
	for _, o := range m.nodes {
		o.dropReport(n)
	}
	m.setPrimary(n, nil)
	for _, r := range slices.Clone(n.replicas) {
		m.removeReplica(n, r)
		r.primary = nil
		m.changed(r)
	}
	m.closeLink(n.out)
	m.closeLink(n.in)
	if m.alertAbout == n {
		m.endAlert()
	}
	if m.mfReplica == n && !m.mfPromised {
		m.resetManualFailover()
	}
	if _, counted := m.votedBy[n]; counted {
		delete(m.votedBy, n)
		m.votes--
	}
	delete(m.outvoted, n)
	m.suspects = slices.DeleteFunc(m.suspects, func(s *node) bool { return s == n })
	i := slices.Index(m.nodes, n)
	m.nodes = slices.Delete(m.nodes, i, i+1)
	m.byID.remove(n)
	m.byIdx[n.idx] = nil
	m.freeIdx = append(m.freeIdx, n.idx)
	n.gone = true
	m.deletions++
	m.membersChanged()
	m.tableChanged, m.viewChanged = true, true
}

// setPrimary moves n from its present primary's list to that of p, which may be nil. It
// leaves flags alone except for MIGRATE_TO of the two primaries.
func (m *Machine) setPrimary(n, p *node) {
	if n.primary == p {
		return
	}
	if n.primary != nil {
		m.removeReplica(n.primary, n)
	}
	n.primary = p
	if p != nil {
		m.addReplica(p, n)
	}
	m.changed(n)
}

// epochOf returns the configEpoch that n reports: its primary's if it has one.
func (m *Machine) epochOf(n *node) uint64 {
	if n.primary != nil {
		return n.primary.configEpoch
	}
	return n.configEpoch
}

// changed notes that something about n that a View shows has changed.
func (m *Machine) changed(n *node) {
	m.outdate(n)
	for _, r := range n.replicas { // they show its epoch and shard
		m.outdate(r)
	}
	m.viewChanged = true
}

// outdate discards what the last view shows of n.
func (m *Machine) outdate(n *node) {
	if n.view != nil {
		n.view = nil
		m.outdated = append(m.outdated, n)
	}
}

// links

// link returns an open link, nil if there is none with that id.
func (m *Machine) link(id LinkID) *link {
	l, _ := m.links.find(uint64(id), m.links.home(uint64(id)))
	return l
}

// bind makes an accepted link n's inbound link.
func (m *Machine) bind(l *link, n *node) {
	if n.in == l {
		return
	}
	if o := l.node; o != nil && o.in == l {
		o.in, o.inboundFreed = nil, m.now.Mono
	}
	m.closeLink(n.in)
	l.node = n
	n.in, n.introduced, n.forgotSelf = l, false, false
}

// closeLink asks the driver to close l and forgets it. l may be nil.
func (m *Machine) closeLink(l *link) {
	if l == nil || l.closed {
		return
	}
	m.out.Close = append(m.out.Close, l.id)
	m.dropLink(l)
}

// dropLink forgets a link that is closed or about to be.
func (m *Machine) dropLink(l *link) {
	l.closed = true
	m.links.remove(uint64(l.id), l)
	n := l.node
	if n == nil {
		return
	}
	if n.out == l {
		n.out, n.knowsMoves = nil, false // it may come back as an older version
		m.changed(n)
	}
	if n.in == l {
		n.in = nil
		n.inboundFreed = m.now.Mono
	}
}

// dial starts the outbound link of n.
func (m *Machine) dial(n *node) {
	n.out = m.openLink(n)
	m.changed(n)
}

// openLink asks the driver for a connection to n.
func (m *Machine) openLink(n *node) *link {
	m.lastLink++
	l := &link{id: m.lastLink, node: n, created: m.now.Mono}
	m.links.put(uint64(l.id), l)
	d := Dial{Link: l.id, Node: n.id, IP: n.addr.IP, Port: n.addr.BusPort, Handshake: n.inHandshake()}
	if m.cfg.ByHostname {
		d.Host = n.Hostname
	}
	m.out.Dial = append(m.out.Dial, d)
	return l
}

// ids and chance

// randomID returns 40 random characters of 0-9a-f.
func (m *Machine) randomID() (id NodeID) {
	const hex = "0123456789abcdef"
	for i := 0; i < IDLen; {
		for w, k := m.rnd.Uint64(), 0; k < 16 && i < IDLen; k, i = k+1, i+1 {
			id[i] = hex[w&15]
			w >>= 4
		}
	}
	return id
}

// intn returns a random number from 0 to n-1.
func (m *Machine) intn(n int) int { return int((m.rnd.Uint64() >> 1) % uint64(n)) }
