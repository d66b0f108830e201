package quorum

import (
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Gossip is what this package needs from membership.Gossip.
type Gossip interface {
	SendGossip(l *link, t model.Type)
	SendPing(n *node)
}

// Identity is what this package needs from membership.Identity.
type Identity interface {
	Ensure()
	OtherCluster(msg *model.Message) bool
}

// Recovery is what this package needs from recovery.Guard.
type Recovery interface {
	Active() bool
}

// Leader is what this package needs from safewrites.Leader.
type Leader interface {
	Reoffer()
}

// Shard is what this package needs from safewrites.Shard.
type Shard interface {
	InForce() bool
}

// Voter is what this package needs from safewrites.Voter.
type Voter interface {
	Promises() model.Promises
	TakePromises(p model.Promises)
}

// Slots is what this package needs from slots.Table.
type Slots interface {
	AllAssigned() bool
	CountSeats()
	Seats() int
	Size() int
}

// Host is what this package needs from protocol.Machine.
type Host interface {
	CancelElection()
	InManualFailover() bool
}

// Neighbours are the other parts of the state machine, as this package sees them.
type Neighbours struct {
	Gossip   Gossip
	Identity Identity
	Recovery Recovery
	Leader   Leader
	Shard    Shard
	Voter    Voter
	Slots    Slots
	Host     Host
}

type node = membership.Node

type link = membership.Link

// deps is what all types of this package refer to.
type deps struct {
	env   *step.Env
	out   *step.Effects
	self  *node
	nodes *membership.Table
	links *membership.Links
	peers membership.PerNode[peerVoting]

	voters   *Voters
	majority *Majority

	gossip   Gossip
	identity Identity
	recovery Recovery
	leader   Leader
	shard    Shard
	voter    Voter
	slots    Slots
	host     Host
}

// Parts holds this package's state. It must not be copied after Init.
type Parts struct {
	Voters   Voters
	Majority Majority
}

// Init connects the parts to each other and to their neighbours.
func (p *Parts) Init(env *step.Env, out *step.Effects, nodes *membership.Table, links *membership.Links, n Neighbours) {
	d := &deps{
		env: env, out: out, self: nodes.Self(), nodes: nodes, links: links,
		voters: &p.Voters, majority: &p.Majority,
		gossip: n.Gossip, identity: n.Identity, recovery: n.Recovery, leader: n.Leader,
		shard: n.Shard, voter: n.Voter, slots: n.Slots, host: n.Host,
	}
	p.Voters = Voters{deps: d}
	p.Majority = Majority{deps: d, reason: model.Reason{Code: reasons.Starting, Text: "this node has just started"}, outvoted: map[*node]model.NodeID{}}
}
