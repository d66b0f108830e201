package cluster

import "slices"

// View is an immutable snapshot of the cluster for readers. It is replaced whenever
// something in it changes. Times and replication offsets change with every message and are
// not in it; Machine.NodeStatus returns them.
type View struct {
	Me    int         // index of the local node in Nodes
	Nodes []*NodeView // any order; nodes still in handshake included

	// Owners maps a slot to the index in Nodes of its owner, or NoSlotOwner.
	Owners *[SlotCount]uint16
	// Mine are the slots that the local node itself owns, Open those with a migrating or
	// importing marker.
	Mine *SlotSet
	Open *SlotSet

	migrating map[uint16]uint16 // slot -> index in Nodes; few
	importing map[uint16]uint16
	divided   map[uint16]uint16 // see interrupted.go
	fresh     *SlotSet
	draining  *SlotSet // nil: none

	State          uint8 // StateOK or StateFail
	Size           int   // nodes with slots at the last evaluation
	CurrentEpoch   uint64
	LastVoteEpoch  uint64
	ClusterID      uint64 // 0: none
	Secret         Secret
	SecretRenewals uint64    // how often this node has replaced Secret to shut somebody out
	ManualFailover bool      // this node takes part in one, on either side
	Paused         bool      // headers carry PAUSED
	NoRedirect     bool      // a module disabled redirection
	sole           *NodeView // see SoleOwner
	Voters         Voters
	Safe           SafeLead
	Recovery       Recovery
	// Reason says why State is StateFail, as a phrase without colons; "" if it is StateOK.
	Reason string

	table  uint64  // Machine.tableGen: views with the same value have each node at the same index
	header Message // of a message without payload; Offset and MFlags are filled in later
}

// NodeView is one node of a View. It is shared by successive views.
type NodeView struct {
	ID   NodeID
	Addr Addr
	Names
	ShardID      NodeID
	Flags        Flags
	Primary      NodeID // zero when none or unknown
	ConfigEpoch  uint64 // as CLUSTER NODES shows it: a replica's is its primary's
	Slots        *SlotSet
	Link         LinkID // outbound link, 0 if none
	Answers      bool   // a PONG has arrived on Link
	Light        bool   // light PUBLISH may be sent on Link
	HasOffset    bool   // a replication offset above 0 is known
	Skein        bool   // another node that has sent a cluster id, as only Skein nodes do
	Witness      bool
	SecretKind   SecretKind
	Login        LoginSupport
	SentinelPort uint16 // of another node; 0: none is known
}

// Myself returns the local node.
func (v *View) Myself() *NodeView { return v.Nodes[v.Me] }

// Node returns the node with an id, nil if unknown. O(nodes).
func (v *View) Node(id NodeID) *NodeView {
	for _, n := range v.Nodes {
		if n.ID.Same(&id) {
			return n
		}
	}
	return nil
}

// Owner returns the owner of a slot, or nil.
func (v *View) Owner(slot int) *NodeView {
	if i := v.Owners[slot]; i != NoSlotOwner {
		return v.Nodes[i]
	}
	return nil
}

// SoleOwner returns the node that owns all slots, or nil.
func (v *View) SoleOwner() *NodeView { return v.sole }

// MigratingTo returns the node a slot migrates to, or nil.
func (v *View) MigratingTo(slot int) *NodeView { return v.marker(v.migrating, slot) }

// ImportingFrom returns the node a slot is imported from, or nil.
func (v *View) ImportingFrom(slot int) *NodeView { return v.marker(v.importing, slot) }

// Markers returns the open slots in ascending order, as nodes.conf and a full sync hold
// them.
func (v *View) Markers() (migrating, importing []SlotMark) {
	if len(v.migrating)+len(v.importing) == 0 {
		return nil, nil
	}
	for slot := range v.Open.All() {
		if n := v.MigratingTo(slot); n != nil {
			migrating = append(migrating, SlotMark{uint16(slot), n.ID})
		}
		if n := v.ImportingFrom(slot); n != nil {
			importing = append(importing, SlotMark{uint16(slot), n.ID})
		}
	}
	return migrating, importing
}

// Fresh reports whether a slot of the local node is so new that it might be forgotten after
// a crash (Ready.Later).
func (v *View) Fresh(slot int) bool { return v.fresh != nil && v.fresh.Has(slot) }

func (v *View) marker(marks map[uint16]uint16, slot int) *NodeView {
	if i, ok := marks[uint16(slot)]; ok {
		return v.Nodes[i]
	}
	return nil
}

// Header returns a message of type t without gossip, as PUBLISH needs it. offset is the
// node's replication offset. The caller owns the result.
func (v *View) Header(t Type, offset uint64) *Message {
	h := v.header
	h.Type = t
	h.Offset = offset
	if v.Paused {
		h.MFlags |= MFlagPaused
	}
	return &h
}

// NodeStatus is the part of a node's state that changes with every message. Times are Unix
// milliseconds, 0 if never.
type NodeStatus struct {
	PingSent     Millis
	PongReceived Millis
	Offset       uint64
	Reports      int // valid failure reports
}

// View builds the present view, or returns the last one if nothing in it has changed since.
func (m *Machine) View() *View {
	if !m.viewChanged && m.view != nil {
		return m.view
	}
	m.viewChanged = false
	if m.tableChanged {
		m.tableGen++
	}
	v := m.cfg.Pool.view()
	*v = View{
		table: m.tableGen,
		Nodes: m.nodeViews(v.Nodes[:0]),
		Mine:  m.self.shareSlots(),
		State: m.state, Size: m.size,
		CurrentEpoch: m.currentEpoch, LastVoteEpoch: m.lastVoteEpoch, ClusterID: m.clusterID, Secret: m.secret, SecretRenewals: m.secretRenewals,
		ManualFailover: m.mfEnd != 0, Paused: m.mfPaused, NoRedirect: m.cfg.ModuleNoRedirect, Safe: m.safeLead(),
		Voters: m.votersView(),
	}
	if m.state != StateOK {
		v.Reason = m.reason
	}
	if m.recovery != nil {
		v.Recovery, v.Reason = m.recovery.shown, m.recovery.shown.Reason
	}
	m.fillHeader(&v.header, TypePublish)
	v.header.MFlags = 0
	if v.Mine == nil {
		v.Mine = &noSlots
	}
	pos := m.viewPos
	v.Me = int(pos[m.self.idx])
	switch {
	case m.view != nil && !m.dirtyOwners && !m.tableChanged: // the old owners table is still right
		v.Owners = m.view.Owners
	case len(m.byIdx) == len(m.nodes):
		v.Owners = m.cfg.Pool.table()
		*v.Owners = *m.owners
	default:
		v.Owners = m.cfg.Pool.table()
		for slot, idx := range m.owners {
			if idx == NoSlotOwner {
				v.Owners[slot] = NoSlotOwner
			} else {
				v.Owners[slot] = pos[idx]
			}
		}
	}
	v.Open = &noSlots
	if len(m.migrating)+len(m.importing) > 0 {
		v.Open = new(SlotSet)
	}
	v.migrating = markerView(m.migrating, pos, v.Open)
	v.importing = markerView(m.importing, pos, v.Open)
	if m.fresh != nil {
		if v.Open == &noSlots {
			v.Open = new(SlotSet)
		}
		fresh := *m.fresh
		v.fresh = &fresh
		for slot := range fresh.All() {
			v.Open.Add(slot)
		}
	}
	if o := m.owner(0); o != nil && o.slotCount == SlotCount {
		v.sole = v.Nodes[pos[o.idx]]
	}
	m.viewMoves(v, pos)
	m.dirtyOwners, m.tableChanged = false, false
	m.view = v
	return v
}

// nodeViews returns the nodes of the view being built. It keeps those of the last view
// except for what changed, or builds all of them anew, and then also viewPos. It uses the
// memory of spare if that has room.
func (m *Machine) nodeViews(spare []*NodeView) []*NodeView {
	if m.view != nil && !m.tableChanged {
		nodes := append(slices.Grow(spare, len(m.view.Nodes)), m.view.Nodes...)
		for _, n := range m.outdated {
			n.view = m.nodeView(n)
			nodes[m.viewPos[n.idx]] = n.view
		}
		m.outdated = m.outdated[:0]
		return nodes
	}
	if len(m.viewPos) < len(m.byIdx) {
		m.viewPos = make([]uint16, len(m.byIdx)+len(m.byIdx)/2)
	}
	nodes := slices.Grow(spare, len(m.nodes))
	for _, n := range m.byIdx { // by index, so that usually viewPos[idx] == idx
		if n == nil {
			continue
		}
		if n.view == nil {
			n.view = m.nodeView(n)
		}
		m.viewPos[n.idx] = uint16(len(nodes))
		nodes = append(nodes, n.view)
	}
	clear(m.outdated) // some may be deleted
	m.outdated = m.outdated[:0]
	return nodes
}

func markerView(marks map[uint16]*node, pos []uint16, open *SlotSet) map[uint16]uint16 {
	if len(marks) == 0 {
		return nil
	}
	t := make(map[uint16]uint16, len(marks))
	for slot, n := range marks {
		t[slot] = pos[n.idx]
		open.Add(int(slot))
	}
	return t
}

func (m *Machine) nodeView(n *node) *NodeView {
	v := m.cfg.Pool.nodeView()
	*v = NodeView{
		ID: n.id, Addr: n.addr, Names: n.Names, ShardID: n.shard,
		Flags: n.flags, ConfigEpoch: m.epochOf(n), Slots: n.shareSlots(), HasOffset: n.offset > 0, Skein: n != m.self && n.clusterID != 0,
		SecretKind: n.secretKind, Login: m.loginSupport(n), Witness: n.features&FeatureWitness != 0, SentinelPort: n.sentinelPort,
	}
	if n == m.self {
		v.HasOffset, v.Witness = m.local.ReplOffset > 0, m.cfg.Witness
	}
	if n.primary != nil {
		v.Primary = n.primary.id
	}
	if n.out != nil {
		v.Link, v.Answers = n.out.id, n.out.ponged
		v.Light = n.out.ponged && n.is(FlagLightPubSub)
	}
	return v
}

// NodeStatus returns the status of the nodes of a view, in the view's order. Nodes that
// have been forgotten since have an empty status.
func (m *Machine) NodeStatus(now Times, v *View) []NodeStatus {
	m.begin(now)
	all := make([]NodeStatus, len(v.Nodes))
	for i, nv := range v.Nodes {
		n := m.byID.get(&nv.ID)
		if n == nil {
			continue
		}
		s := NodeStatus{PingSent: m.wall(n.pingSent), PongReceived: m.wall(n.pongRecv), Offset: n.offset, Reports: len(n.reports)}
		if n == m.self {
			s.Offset = m.local.ReplOffset
		}
		all[i] = s
	}
	return all
}

// LinkStatus is one link that is bound to a node, as CLUSTER LINKS lists them.
type LinkStatus struct {
	Link    LinkID
	Node    NodeID
	Created Millis // Unix time
}

// LinkStatus appends every bound link to dst, for each node outbound before inbound.
func (m *Machine) LinkStatus(now Times, dst []LinkStatus) []LinkStatus {
	m.begin(now)
	for _, n := range m.nodes {
		if n.out != nil {
			dst = append(dst, LinkStatus{n.out.id, n.id, m.wall(n.out.created)})
		}
		if n.in != nil {
			dst = append(dst, LinkStatus{n.in.id, n.id, m.wall(n.in.created)})
		}
	}
	return dst
}

// Counters counts messages by type. The driver must add the PUBLISH and MODULE messages
// that it sends, and light messages.
type Counters struct {
	Sent     [TypeCount]uint64
	Received [TypeCount]uint64
}

// Counters returns the message counters.
func (m *Machine) Counters() Counters { return Counters{m.sent, m.received} }

// shown is the last view, and what in it is out of date.
type shown struct {
	view         *View
	published    *View // what the last Ready returned
	viewChanged  bool
	outdated     []*node  // nodes whose part of view is out of date
	tableChanged bool     // nodes were added or removed since the view was built
	tableGen     uint64   // counts how often tableChanged was handled
	viewPos      []uint16 // position in the view of each idx
	dirtyOwners  bool     // owners changed since the view was built
}
