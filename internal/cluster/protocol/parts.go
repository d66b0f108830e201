package protocol

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/eligibility"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/quorum"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
	"github.com/skeindb/skein/internal/cluster/protocol/safewrites"
	"github.com/skeindb/skein/internal/cluster/protocol/slots"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

type (
	node = membership.Node
	link = membership.Link
)

// connectParts tells each part of the machine where the others are.
func (m *Machine) connectParts() {
	m.out = step.NewEffects(&m.env)
	m.members.Init(&m.env, &m.out, membership.Neighbours{
		Majority: &m.quorum.Majority,
		Voters:   &m.quorum.Voters,
		Slots:    &m.slots.Table,
		Host:     host{m},
	})
	m.nodes, m.links, m.self = &m.members.Table, &m.members.Links, m.members.Table.Self()
	m.slots.Init(&m.env, &m.out, m.nodes, m.links, slots.Neighbours{
		Identity: &m.members.Identity,
		Majority: &m.quorum.Majority,
		Voters:   &m.quorum.Voters,
		Recovery: &m.recovery,
		Leader:   &m.safe.Leader,
		Mover:    &m.safe.Mover,
		Shard:    &m.safe.Shard,
		Host:     host{m},
	})
	m.quorum.Init(&m.env, &m.out, m.nodes, m.links, quorum.Neighbours{
		Gossip:   &m.members.Gossip,
		Identity: &m.members.Identity,
		Recovery: &m.recovery,
		Leader:   &m.safe.Leader,
		Shard:    &m.safe.Shard,
		Voter:    &m.safe.Voter,
		Slots:    &m.slots.Table,
		Host:     host{m},
	})
	m.recovery.Init(&m.env, &m.out, m.nodes, m.links, recovery.Neighbours{
		Detector: &m.members.Detector,
		Majority: &m.quorum.Majority,
		Voters:   &m.quorum.Voters,
		Copies:   &m.safe.Copies,
		Shard:    &m.safe.Shard,
		Markers:  &m.slots.Markers,
		Slots:    &m.slots.Table,
	})
	m.safe.Init(&m.env, &m.out, m.nodes, m.links, safewrites.Neighbours{
		Gossip:   &m.members.Gossip,
		Majority: &m.quorum.Majority,
		Voters:   &m.quorum.Voters,
		Recovery: &m.recovery,
		Claims:   &m.slots.Claims,
		Markers:  &m.slots.Markers,
		Slots:    &m.slots.Table,
		Host:     host{m},
	})
	m.fitness.Init(&m.env, &m.out, m.nodes, m.links, eligibility.Neighbours{
		Gossip:   &m.members.Gossip,
		Majority: &m.quorum.Majority,
		Voters:   &m.quorum.Voters,
		Recovery: &m.recovery,
		Shard:    &m.safe.Shard,
		Stall:    &m.safe.Stall,
		Yield:    &m.safe.Yield,
		Host:     host{m},
	})
}

// host gives the parts those methods of Machine that drivers must not call.
type host struct{ m *Machine }

func (h host) BecomeReplica(p *node, closeSlots, fullResync bool) {
	h.m.becomeReplica(p, closeSlots, fullResync)
}
func (h host) CancelElection()                             { h.m.cancelElection() }
func (h host) DataAge() model.Millis                       { return h.m.dataAge() }
func (h host) DeleteNode(n *node)                          { h.m.deleteNode(n) }
func (h host) FillHeader(msg *model.Message, t model.Type) { h.m.fillHeader(msg, t) }
func (h host) Follow(fullResync bool)                      { h.m.follow(fullResync) }
func (h host) InManualFailover() bool                      { return h.m.inManualFailover() }
func (h host) PrimaryConnected()                           { h.m.primaryConnected() }
func (h host) PrimaryIsBack()                              { h.m.primaryIsBack() }
func (h host) PrimaryReleased(epoch uint64)                { h.m.primaryReleased(epoch) }
func (h host) StartManual(mode model.FailoverMode)         { h.m.startManual(mode) }
func (h host) TakeOver(answeredAt model.Millis)            { h.m.takeOver(answeredAt) }

func (h host) Rank() int {
	rank, _ := h.m.rank()
	return rank
}
