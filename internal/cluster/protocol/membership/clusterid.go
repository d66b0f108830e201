package membership

import (
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
)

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

// Identity holds the cluster's ID.
type Identity struct {
	*deps
	clusterID  uint64       // 0: none yet
	idsDiffer  bool         // a member sent another one
	foreignLog model.Millis // when a foreign node was last logged
	acceptedID uint64       // from the last AcceptClusterID, and when that was
	acceptedAt model.Millis
}

// ID returns the cluster ID, or 0 if there is none yet.
func (ci *Identity) ID() uint64 { return ci.clusterID }

const acceptIDTime model.Millis = 10 * 60_000

// How many node timeouts pass until a serving cluster without an id draws one.
const (
	nameTimeouts     = 1
	lateNameTimeouts = 3
)

// Tick draws the id when it is time, and settles which one remains if members
// differ.
func (ci *Identity) Tick(okSince model.Millis) {
	if ci.idsDiffer {
		ci.idsDiffer = false
		if id := ci.commonID(); id != ci.clusterID {
			ci.setClusterID(id, nil)
		}
	}
	if !ci.mayDrawClusterID() {
		return
	}
	wait := model.Millis(lateNameTimeouts)
	if ci.slots.Owner(0) == ci.self {
		wait = nameTimeouts
	}
	if ci.env.Since(okSince) >= wait*ci.env.Cfg.NodeTimeout {
		ci.drawClusterID()
	}
}

func (ci *Identity) mayDrawClusterID() bool {
	return ci.clusterID == 0 && ci.env.Cfg.ClusterIDGuard && ci.env.State == model.StateOK && ci.slots.AllAssigned() && ci.self.ServesSlots()
}

func (ci *Identity) drawClusterID() { ci.setClusterID(max(ci.env.Rand.Uint64(), 1), nil) }

// commonID returns the id that most of the voting primaries send, the smallest if there are
// several. A node that has just joined may know no voting primary; then the other members
// count.
func (ci *Identity) commonID() uint64 {
	ci.self.ClusterID = ci.clusterID
	voters, others := map[uint64]int{}, map[uint64]int{}
	for _, n := range ci.nodes.All {
		switch {
		case n.IsFail() || n.ClusterID == 0:
		case n.ServesSlots():
			voters[n.ClusterID]++
		case n != ci.self:
			others[n.ClusterID]++
		}
	}
	if len(voters) == 0 {
		voters = others
	}
	best, most := ci.clusterID, 0
	for id, n := range voters {
		if n > most || n == most && id < best {
			best, most = id, n
		}
	}
	return best
}

// Take notes the id that a member sends.
func (ci *Identity) Take(sender *Node, id uint64) {
	if (sender.ClusterID == 0) != (id == 0) {
		ci.nodes.Outdate(sender)
		ci.out.ViewChanged = true
	}
	sender.ClusterID = id
	switch {
	case id == 0 || id == ci.clusterID:
	case ci.clusterID == 0:
		ci.setClusterID(id, sender)
	default:
		ci.idsDiffer = true
	}
}

func (ci *Identity) setClusterID(id uint64, from *Node) {
	if id == ci.acceptedID { // other nodes may still have the former one
		ci.acceptedID = ci.clusterID
	}
	ci.clusterID = id
	ci.out.ViewChanged = true
	ci.out.LogEvent(model.Event{Level: model.LevelInfo, What: "cluster id", Info: fmt.Sprintf("id=%016x", id), Slot: -1}, from)
	ci.out.Save(false)
}

// Reset makes this node one without a cluster.
func (ci *Identity) Reset() {
	ci.clusterID, ci.acceptedID, ci.idsDiffer, ci.out.ViewChanged = 0, 0, false, true
}

// DropIfUnused lets a node that has neither slots nor peers join any cluster.
func (ci *Identity) DropIfUnused() {
	if ci.clusterID != 0 && len(ci.nodes.All) == 1 && ci.self.SlotCount == 0 {
		ci.Reset()
		ci.out.Save(false)
	}
}

// Foreign reports whether the sender of a message belongs to another cluster, and logs it.
// It is asked only about nodes that are not proven members.
func (ci *Identity) Foreign(msg *model.Message) bool {
	if !ci.env.Cfg.ClusterIDGuard || ci.clusterID == 0 || msg.ClusterID == 0 || msg.ClusterID == ci.clusterID {
		return false
	}
	if msg.ClusterID == ci.acceptedID && ci.env.Since(ci.acceptedAt) < acceptIDTime {
		return false
	}
	if ci.foreignLog == 0 || ci.env.Since(ci.foreignLog) >= foreignLogPeriod {
		ci.foreignLog = ci.env.Now.Mono
		ci.out.LogEvent(model.Event{Level: model.LevelWarn, What: "a node of another cluster was refused", Node: msg.Sender, Slot: -1,
			Info: fmt.Sprintf("id=%016x", msg.ClusterID)}, nil)
	}
	return true
}

// foreignLogPeriod is the time between two such log lines: a refused node may try again at
// each tick.
const foreignLogPeriod model.Millis = 10_000

// Load sets the ID that nodes.conf holds.
func (ci *Identity) Load(id uint64) { ci.clusterID, ci.out.ViewChanged = id, true }

// Accept lets nodes with another ID meet this one for acceptIDTime.
func (ci *Identity) Accept(id uint64) { ci.acceptedID, ci.acceptedAt = id, ci.env.Now.Mono }

// Ensure draws the ID now, if the cluster serves and has none.
func (ci *Identity) Ensure() {
	if ci.mayDrawClusterID() {
		ci.drawClusterID()
	}
}

// OtherCluster reports whether a message carries another cluster ID than self's.
func (ci *Identity) OtherCluster(msg *model.Message) bool {
	return ci.clusterID != 0 && msg.ClusterID != 0 && msg.ClusterID != ci.clusterID
}
