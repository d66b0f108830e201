package membership

import "github.com/skeindb/skein/internal/cluster/model"

// Node is one entry of the node table. All times are monotonic, 0 = never. The fields that
// every tick and every gossip entry reads are here, grouped by cache line, and close to
// those of other nodes: with many nodes each cache line and each page must come from
// memory.
type Node struct {
	ID       model.NodeID
	Flags    model.Flags
	accusers uint16 // len(reports)
	mark     uint32 // scratch of addGossip
	PingSent model.Millis
	PongRecv model.Millis

	Out       *Link
	In        *Link
	Addr      model.Addr
	rank      uint16 // valid after Table.sortedMembers
	SlotCount int
	DataRecv  model.Millis
	*nodeRest
}

// nodeRest holds what is needed when a node itself sends something, or less often.
type nodeRest struct {
	reports      []report     // by idx
	oldestReport model.Millis // no report is older
	votesLost    uint32       // Table.votesLost when all reports were last checked
	created      model.Millis
	meetSent     model.Millis
	inboundFreed model.Millis
	Primary      *Node
	Slots        *model.SlotSet  // nil = none; may be shared with messages, see OwnSlots
	view         *model.NodeView // cached, nil after a change: see Table.Outdate

	Gone        bool // deleted from the table
	Hearsay     bool // known from gossip only (clusterid.go)
	NoEras      bool // it has last spoken as a server that knows no eras
	ForgotSelf  bool // it has said that it was told to forget self, and has not connected since
	introduced  bool // added in the course of a join, and has never connected to self
	estranged   bool // the log has said that it does not connect to self
	byHandshake bool // added by a handshake
	Shared      bool // slots came from outside or were given out: copy before a change
	Told        bool // it has itself said what it owns with its configEpoch
	usesSecret  bool
	Idx         uint16 // a small number that identifies the node; reused after deletion
	reportAt    uint16 // where its last report was found, which is usually where the next one is
	ConfigEpoch uint64 // own, also for a replica: see Epoch
	ClusterID   uint64 // the last one it sent
	digest      uint64 // of its members, as it last sent it
	Offset      uint64
	Replicas    []*Node // by id
	FailTime    model.Millis

	Shard         model.NodeID
	OrphanedSince model.Millis // since when this primary has had no working replica
	Voted         model.Millis // last vote for a replica of this primary
	refusedSince  model.Millis // connections are refused since then, 0 = they are not

	refusedLast  model.Millis // the last refusal of that run
	PrimaryAt    model.Millis // when it was heard to have become a primary
	misledAt     model.Millis // when another node last answered in its place
	KnowsMoves   bool         // it has said on its present link that it can move slots with safe writes
	pingDue      model.Millis // when the last ping of pingNow would have been sent otherwise
	excusedUntil model.Millis // its pending ping counts as unanswered only from then on (watch.go)
	formerAddr   model.Addr   // at which another node has answered
	Spoke        bool         // it has sent a header to this process
	Features     model.Features
	Health       model.Health
	peerSentinel
	model.Names
}

// report says that from thinks that another node fails.
type report struct {
	from *Node
	at   model.Millis
}

// CompareID orders nodes by their IDs.
func CompareID(a, b *Node) int { return a.ID.Compare(&b.ID) }

// peerSentinel is what a node has said about its Sentinel port.
type peerSentinel struct {
	sentinelPort   uint16 // 0: none
	sentinelPortAt model.Millis
	databaseRules  string
	toldRules      toldRules
}

// Is reports whether n has any of the flags.
func (n *Node) Is(f model.Flags) bool { return n.Flags&f != 0 }

// IsPrimary reports whether n is a primary.
func (n *Node) IsPrimary() bool { return n.Flags&model.FlagPrimary != 0 }

// IsReplica reports whether n is a replica.
func (n *Node) IsReplica() bool { return n.Flags&model.FlagReplica != 0 }

// IsStandby reports whether n is a replica that only an operator may promote. It may be far away, so
// neither clients nor elections wait for it while other nodes can do its part.
func (n *Node) IsStandby() bool { return n.IsReplica() && n.Is(model.FlagNoFailover) }

// IsFail reports whether the cluster has agreed that n has failed.
func (n *Node) IsFail() bool { return n.Flags&model.FlagFail != 0 }

// IsPFail reports whether self suspects n.
func (n *Node) IsPFail() bool { return n.Flags&model.FlagPFail != 0 }

// RunsSkein reports whether the node has shown that it is Skein.
func (n *Node) RunsSkein() bool { return n.Features != 0 }

// InHandshake reports whether n's ID is not known yet.
func (n *Node) InHandshake() bool { return n.Flags&model.FlagHandshake != 0 }

// ServesSlots reports whether n is a primary with slots.
func (n *Node) ServesSlots() bool { return n.IsPrimary() && n.SlotCount > 0 }

// Top returns the primary at the head of n's chain of primaries, or n itself if its primary
// is unknown. Chains are short; the limit stops at cycles that contradictory headers could
// create.
func (n *Node) Top() *Node {
	for range 16 {
		if n.Primary == nil {
			return n
		}
		n = n.Primary
	}
	return n
}

// HealthyReplicas returns the number of replicas that are not FAIL.
func (n *Node) HealthyReplicas() int {
	c := 0
	for _, r := range n.Replicas {
		if !r.IsFail() {
			c++
		}
	}
	return c
}

// MovableReplicas returns the number of replicas that are neither FAIL nor standbys.
func (n *Node) MovableReplicas() int {
	c := 0
	for _, r := range n.Replicas {
		if !r.IsFail() && !r.IsStandby() {
			c++
		}
	}
	return c
}

// OwnSlots returns n's slot set for writing.
func (n *Node) OwnSlots() *model.SlotSet {
	switch {
	case n.Slots == nil:
		n.Slots = new(model.SlotSet)
	case n.Shared:
		c := *n.Slots
		n.Slots = &c
	}
	n.Shared = false
	return n.Slots
}

// SameSlots reports whether b is what n owns. If so, n keeps b from now on: messages
// usually bring the very same set again, and then comparing the pointers is enough. b must
// be immutable.
func (n *Node) SameSlots(b *model.SlotSet) bool {
	if n.Slots == b {
		return true
	}
	if !n.Slots.Equal(b) {
		return false
	}
	if b != nil && n.Slots != nil {
		n.Slots, n.Shared = b, true
	}
	return true
}

// ShareSlots returns n's slot set for use in something immutable.
func (n *Node) ShareSlots() *model.SlotSet {
	if n.SlotCount == 0 {
		return nil
	}
	n.Shared = true
	return n.Slots
}

// Epoch returns the configEpoch that n reports: its primary's if it has one.
func (n *Node) Epoch() uint64 {
	if n.Primary != nil {
		return n.Primary.ConfigEpoch
	}
	return n.ConfigEpoch
}

// LogID returns the ID for an event. n may be nil.
func (n *Node) LogID() (id model.NodeID) {
	if n != nil {
		id = n.ID
	}
	return id
}

// Reports returns the number of failure reports about n, some of which may have expired.
func (n *Node) Reports() int { return len(n.reports) }

// SharesShard reports whether two nodes belong to the same shard, as far as known.
func (n *Node) SharesShard(o *Node) bool { return n.Shard == o.Shard || n.Primary == o }

// Lost reports whether a primary has failed and no replica can succeed it.
func (n *Node) Lost() bool { return n.IsFail() && n.HealthyReplicas() == 0 }

// LinkedSince reports whether both links with n have lasted since the time t, so that n has not restarted.
func (n *Node) LinkedSince(t model.Millis) bool {
	return n.Out != nil && n.Out.Created <= t && n.In != nil && n.In.Created <= t
}
