package cluster

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// SlotCount is the number of hash slots.
const SlotCount = hashslot.Count

// BusOffset is added to the client port to get the bus port, unless that is configured.
const BusOffset = 10000

// IDLen is the length of a node id and of a shard id.
const IDLen = 40

// NoSlotOwner stands for "no node" in slot tables of node indexes.
const NoSlotOwner = ^uint16(0)

// Millis is a number of milliseconds: a duration, or a point on the clock its
// field names (monotonic or Unix).
type Millis int64

// Times is one reading of both clocks. Timeouts use Mono, which starts anywhere above zero
// and never goes back. Times that are sent or shown use Wall (Unix milliseconds).
type Times struct {
	Mono Millis
	Wall Millis
}

// Rand is the machine's source of randomness: each call returns uniformly random bits.
// Simulations pass a seeded generator.
type Rand interface {
	Uint64() uint64
}

// NodeID is a node id, or a shard id, which has the same form: 40 characters.
// The zero value means none.
type NodeID [IDLen]byte

// ParseID reads an id in the form that the bus, nodes.conf and commands accept: exactly 40
// characters, each a-z or 0-9.
func ParseID[T string | []byte](s T) (id NodeID, ok bool) {
	if len(s) != IDLen {
		return NodeID{}, false
	}
	copy(id[:], s)
	return id, id.Valid()
}

// Valid reports whether id has the form of an id; the zero value has not.
func (id NodeID) Valid() bool {
	for _, c := range id {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// IsZero reports whether id means no node.
func (id NodeID) IsZero() bool { return id[0] == 0 && id == NodeID{} }

// Same returns *id == *o in a few instructions, where the compiler would call a function.
func (id *NodeID) Same(o *NodeID) bool {
	le := binary.LittleEndian
	return le.Uint64(id[:])^le.Uint64(o[:])|le.Uint64(id[8:])^le.Uint64(o[8:])|le.Uint64(id[16:])^le.Uint64(o[16:])|
		le.Uint64(id[24:])^le.Uint64(o[24:])|le.Uint64(id[32:])^le.Uint64(o[32:]) == 0
}

// String returns the 40 characters, or "-" for the zero id.
func (id NodeID) String() string {
	if id.IsZero() {
		return "-"
	}
	return string(id[:])
}

// Less orders ids bytewise.
func (id NodeID) Less(o NodeID) bool { return id.compare(&o) < 0 }

func (id *NodeID) compare(o *NodeID) int {
	if c := cmp.Compare(binary.BigEndian.Uint64(id[:]), binary.BigEndian.Uint64(o[:])); c != 0 {
		return c
	}
	return bytes.Compare(id[:], o[:])
}

// Flags is the flag word of a node as it travels in headers and gossip.
type Flags uint16

// The bits of Flags.
const (
	FlagPrimary     Flags = 1 << iota // serves or may serve slots
	FlagReplica                       // follows a primary
	FlagPFail                         // suspected by the local node
	FlagFail                          // failed, by agreement
	FlagMyself                        // the local node
	FlagHandshake                     // id not known yet
	FlagNoAddr                        // address unknown
	FlagMeet                          // greet with MEET on connect
	FlagMigrateTo                     // valid target of replica migration
	FlagNoFailover                    // starts no automatic election
	FlagExtensions                    // accepts ping extensions
	FlagLightPubSub                   // accepts light PUBLISH and PUBLISHSHARD
	FlagLightModule                   // accepts light MODULE; copes with repeated MEET
	FlagPrimaryFail                   // sees its own primary as FAIL (Valkey 9.1)
)

// Has reports whether all bits of want are set.
func (f Flags) Has(want Flags) bool { return f&want == want }

// Any reports whether at least one bit of want is set.
func (f Flags) Any(want Flags) bool { return f&want != 0 }

// Addr is where a node can be reached. A port that a node does not serve is 0. IP is text
// in canonical form, empty while unknown.
type Addr struct {
	IP      string
	Port    uint16 // TCP port for clients
	TLSPort uint16 // TLS port for clients
	BusPort uint16
}

// SlotMark is an open slot of the local node: Slot is migrating to, or
// importing from, Node.
type SlotMark struct {
	Slot uint16
	Node NodeID
}

// Names are what a node says about itself for clients, besides its address. Each may be
// empty.
type Names struct {
	Hostname      string
	Nodename      string // for people
	ClientIPv4    string // these four replace the address, for clients only
	ClientIPv6    string
	ClientPort    uint16
	ClientTLSPort uint16
	Zone          string // availability zone
}

// NodesConf is everything that nodes.conf holds. The machine returns it to be saved and
// takes it back at start. It is immutable once it is returned.
type NodesConf struct {
	CurrentEpoch  uint64
	LastVoteEpoch uint64
	ClusterID     uint64 // 0: none
	Life          uint64 // 0: the data does not outlive the process (insync.go)
	LifeOffset    uint64 // with Life: the data files reach at least this offset
	Lease         uint64 // the longest lease that may be in force, in milliseconds
	Seated        uint64 // 1: self surely was a voter when its last term began
	Gaps          uint64 // see SafeLead
	Unchecked     []Unchecked
	Shards        []ConfShard
	Voters        VoterState
	Nodes         []ConfNode // exactly one has FlagMyself
}

// ConfShard is what a voter has recorded of a shard's in-sync set.
type ConfShard struct {
	Shard NodeID
	Vote  uint64  // epoch of the last vote about it
	Set   *InSync // nil: none is known
}

// ConfNode is one node line. Handshake nodes are never in it.
type ConfNode struct {
	ID   NodeID
	Addr Addr
	Names
	ShardID      NodeID // zero when the file had none
	Flags        Flags
	Primary      NodeID // zero when none or unknown
	Hearsay      bool   // known from gossip only
	PingSent     Millis // Unix time, 0 if no ping is pending
	PongReceived Millis // Unix time
	ConfigEpoch  uint64
	Connected    bool // an outbound link exists; ignored on load
	Slots        *SlotSet
	Migrating    []SlotMark // myself line only, ascending
	Importing    []SlotMark // myself line only, ascending
}
