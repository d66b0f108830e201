package cluster

import "fmt"

// Two clusters that meet, by an address that changed hands or a mistaken MEET, become one
// in Redis and fight over each slot. With ClusterIDGuard a cluster has an id. Its nodes
// send it in bytes of the header that other implementations leave zero and ignore, and a
// node refuses a handshake with a node of another id. A ping extension would not do: it may
// be sent only to nodes that have announced support for extensions, which is after the
// handshake that the id is to prevent, and Redis 7 logs every extension it does not know.
//
// A cluster gets its id once all slots have owners and it serves: before that, groups of
// nodes may be met into one in any order. The owner of slot 0 draws one a node timeout
// later. Any other primary does so after three, in case that owner is of another
// implementation. A node without an id takes that of the first member it hears. If members
// differ (two drew at the same time, or one lost a save), the id that most primaries send
// remains, or the smallest of several such ids. Nodes without slots do not count as long as
// a primary sends an id, or a node met by two clusters would make them one.
//
// An id ends with RESET, or when a command leaves a node alone and without slots. Nodes without
// an id, new ones or those of other implementations, meet and are met as in Redis.

// identity is the cluster's id and what is known about the ids of others.
type identity struct {
	clusterID  uint64 // 0: none yet (clusterid.go)
	idsDiffer  bool   // a member sent another one
	foreignLog Millis // when a foreign node was last logged
	acceptedID uint64 // from the last AcceptClusterID, and when that was
	acceptedAt Millis
}

// AcceptClusterID lets nodes with another ID meet this one for acceptIDTime. It repairs a cluster
// whose parts have drawn different IDs. Once they are members, the usual rule picks one ID.
type AcceptClusterID struct{ ID uint64 }

func (AcceptClusterID) command() {}

const acceptIDTime Millis = 10 * 60_000

// How many node timeouts pass until a serving cluster without an id draws one.
const (
	nameTimeouts     = 1
	lateNameTimeouts = 3
)

// tickClusterID draws the id when it is time, and settles which one remains if members
// differ.
func (m *Machine) tickClusterID() {
	if m.idsDiffer {
		m.idsDiffer = false
		if id := m.commonID(); id != m.clusterID {
			m.setClusterID(id, nil)
		}
	}
	if !m.mayDrawClusterID() {
		return
	}
	wait := Millis(lateNameTimeouts)
	if m.owner(0) == m.self {
		wait = nameTimeouts
	}
	if m.since(m.okSince) >= wait*m.cfg.NodeTimeout {
		m.drawClusterID()
	}
}

func (m *Machine) mayDrawClusterID() bool {
	return m.clusterID == 0 && m.cfg.ClusterIDGuard && m.state == StateOK && m.assigned == SlotCount && m.self.servesSlots()
}

func (m *Machine) drawClusterID() { m.setClusterID(max(m.rnd.Uint64(), 1), nil) }

// commonID returns the id that most of the voting primaries send, the smallest if there are
// several. A node that has just joined may know no voting primary; then the other members
// count.
func (m *Machine) commonID() uint64 {
	m.self.clusterID = m.clusterID
	voters, others := map[uint64]int{}, map[uint64]int{}
	for _, n := range m.nodes {
		switch {
		case n.isFail() || n.clusterID == 0:
		case n.servesSlots():
			voters[n.clusterID]++
		case n != m.self:
			others[n.clusterID]++
		}
	}
	if len(voters) == 0 {
		voters = others
	}
	best, most := m.clusterID, 0
	for id, n := range voters {
		if n > most || n == most && id < best {
			best, most = id, n
		}
	}
	return best
}

// takeClusterID notes the id that a member sends.
func (m *Machine) takeClusterID(sender *node, id uint64) {
	if (sender.clusterID == 0) != (id == 0) {
		m.outdate(sender)
		m.viewChanged = true
	}
	sender.clusterID = id
	switch {
	case id == 0 || id == m.clusterID:
	case m.clusterID == 0:
		m.setClusterID(id, sender)
	default:
		m.idsDiffer = true
	}
}

func (m *Machine) setClusterID(id uint64, from *node) {
	if id == m.acceptedID { // other nodes may still have the former one
		m.acceptedID = m.clusterID
	}
	m.clusterID = id
	m.viewChanged = true
	m.eventX(Event{Level: LevelInfo, What: "cluster id", Info: fmt.Sprintf("id=%016x", id), Slot: -1}, from)
	m.save(false)
}

// loseClusterID makes this node one without a cluster.
func (m *Machine) loseClusterID() {
	m.clusterID, m.acceptedID, m.idsDiffer, m.viewChanged = 0, 0, false, true
}

// dropUnusedClusterID lets a node that has neither slots nor peers join any cluster.
func (m *Machine) dropUnusedClusterID() {
	if m.clusterID != 0 && len(m.nodes) == 1 && m.self.slotCount == 0 {
		m.loseClusterID()
		m.save(false)
	}
}

// foreign reports whether the sender of a message belongs to another cluster, and logs it.
// It is asked only about nodes that are not proven members.
func (m *Machine) foreign(msg *Message) bool {
	if !m.cfg.ClusterIDGuard || m.clusterID == 0 || msg.ClusterID == 0 || msg.ClusterID == m.clusterID {
		return false
	}
	if msg.ClusterID == m.acceptedID && m.since(m.acceptedAt) < acceptIDTime {
		return false
	}
	if m.foreignLog == 0 || m.since(m.foreignLog) >= foreignLogPeriod {
		m.foreignLog = m.now.Mono
		m.eventX(Event{Level: LevelWarn, What: "a node of another cluster was refused", Node: msg.Sender, Slot: -1,
			Info: fmt.Sprintf("id=%016x", msg.ClusterID)}, nil)
	}
	return true
}

// foreignLogPeriod is the time between two such log lines: a refused node may try again at
// each tick.
const foreignLogPeriod Millis = 10_000

// hearsay checks the first message of a node that is a member only by gossip, perhaps since
// before a restart. A node without an id may belong to two clusters and tell each about the
// other's nodes. It returns false if the node is foreign, and then keeps it out for a
// while. The primary that self follows is exempt: the operator chose it.
func (m *Machine) hearsay(n *node, msg *Message) bool {
	n.hearsay = false
	if !m.foreign(msg) || n == m.self.primary {
		m.save(false)
		return true
	}
	m.blacklist = append(m.blacklist, blacklisted{id: n.id, until: m.now.Mono + m.cfg.NodeTimeout, quiet: true})
	m.deleteNode(n)
	m.todo |= todoState
	m.save(false)
	return false
}
