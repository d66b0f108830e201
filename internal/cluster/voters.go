package cluster

import (
	"fmt"
	"slices"
)

// Who votes.
//
// In Redis the voters are the primaries with slots, so a cluster with one or two shards loses its
// majority with any primary. Such a cluster may have a voter list instead: three or five nodes of
// any role. The list takes the place of the primaries wherever a majority is needed: for FAIL, for
// elections, for the cluster state, and for in-sync sets and leases.
//
// Each voter set, be it a list or "the primaries", has a version. A node votes only for nodes that
// have its own version, and counts only such votes, so no majority mixes two sets. votersplan.go
// decides which set is wanted, and voterschange.go gets from one to the next.

// VoterSet says who votes. It is immutable.
type VoterSet struct {
	// Version is 0 in a cluster that never had a list. It grows with each change. Its low bits are
	// random, so that sets which were forced on both sides of a partition differ and have an order.
	Version uint64
	List    []NodeID // ascending; nil: the primaries with slots vote
}

// MaxVoters is the length of the longest voter list.
const MaxVoters = 5

// VoterMode is the operator's choice between automatic voter lists and none. Each new choice gets a
// greater number, and the greatest one spreads. Safety does not depend on agreement about it.
type VoterMode uint32

// VotersAuto is the mode of a cluster that has had automatic voters from its start.
const VotersAuto VoterMode = 1

// Auto reports whether small clusters get a voter list.
func (v VoterMode) Auto() bool { return v&1 != 0 }

// VoterState is what a node keeps in nodes.conf about the voters.
type VoterState struct {
	Mode VoterMode
	Set  VoterSet
	// Promised is the latest round of the agreement on the next set that this node has joined. Next
	// is the set that it has accepted, in round Accepted; from then on it abstains in Set.
	Promised, Accepted uint64
	Next               VoterSet
	// Retired is the version in which this node was reset. It has forgotten its promises, so it
	// abstains in a list of that version or an earlier one.
	Retired uint64
}

// Features are the bits in which a Skein node tells what it supports. Other servers send 0.
type Features uint8

// The features.
const (
	FeatureVoters   Features = 1 << iota // knows voter lists
	FeatureWitness                       // holds no data (Settings.Witness)
	FeatureWatch                         // answers probes and alerts (watch.go)
	FeatureAbstains                      // does not vote in the set whose version it sends
	FeatureCompact                       // reads the compact header and short gossip (members.go)
	FeatureLogin                         // has the login between nodes, and needs no internal secret (secret.go)
)

// voting is the machine's part in the voter set.
type voting struct {
	voters   VoterState
	change   *voterChange // that self leads; nil: none
	changeAt Millis       // self begins no change before this time
	abstains Millis       // since when self abstains; 0: it does not
	noList   string       // why there is no list although the mode is auto
}

// peerVoting is what a node's headers have said about the voters.
type peerVoting struct {
	spoke        bool // it has sent a header to this process
	features     Features
	voterVersion uint64
	abstainsAt   Millis // since when it abstains in self's set; 0: it does not
	leftAt       Millis // since when it has no voter set although self has one; 0: it has one
	disownedAt   Millis // when it last said that a node unknown to self has taken self's slots; 0: never
	toldVotersAt Millis
}

// listed reports whether a voter list is in force.
func (m *Machine) listed() bool { return m.voters.Set.List != nil }

// votersNoun returns what a message calls the nodes that vote.
func (m *Machine) votersNoun() string {
	if m.listed() {
		return "voters"
	}
	return "primaries"
}

// isVoter reports whether n belongs to the voter set.
func (m *Machine) isVoter(n *node) bool {
	if m.listed() {
		return slices.Contains(m.voters.Set.List, n.id)
	}
	return n.servesSlots()
}

// voterCount returns the number of voters. Listed nodes count even if they have been forgotten.
func (m *Machine) voterCount() int {
	if m.listed() {
		return len(m.voters.Set.List)
	}
	return m.size
}

// quorum returns the number of voters that make a majority.
func (m *Machine) quorum() int { return m.voterCount()/2 + 1 }

// retired reports whether self has forgotten what it promised in the present list. Where the primaries
// vote, a reset node has lost its vote with its slots, and is a new voter when it gets others.
func (m *Machine) retired() bool {
	v := &m.voters
	return m.listed() && v.Set.Version <= v.Retired && m.isVoter(m.self)
}

// abstaining reports whether self must give no vote, lease or confirmation in the present set.
func (m *Machine) abstaining() bool { return m.voters.Accepted != 0 || m.retired() }

// mayVote reports whether self's own vote counts.
func (m *Machine) mayVote() bool { return m.isVoter(m.self) && !m.abstaining() }

// sameVoters reports whether the sender of a message has self's voter set. To servers that know no
// lists, the voters are always the primaries.
func (m *Machine) sameVoters(msg *Message) bool {
	if msg.Features&FeatureVoters == 0 {
		return !m.listed()
	}
	return msg.VoterVersion == m.voters.Set.Version
}

// backsSelf reports whether n is a voter whose presence shows that self has not been replaced. One
// that has abstained for longer than a change takes may have made way for voters out of reach.
func (m *Machine) backsSelf(n *node) bool {
	since := n.abstainsAt
	if n == m.self {
		since = m.abstains
	}
	return m.isVoter(n) && (since == 0 || m.since(since) < m.cfg.NodeTimeout/2) && !m.disowns(n)
}

// noteOwner notes that n names an owner of slots. If self has forgotten its own successor, it cannot
// follow that node, and must not take n's answers for support either.
func (m *Machine) noteOwner(n *node, owner *NodeID, epoch uint64, slots *SlotSet) {
	if m.voters.Set.Version != 0 && epoch > m.self.configEpoch && m.self.servesSlots() && !owner.IsZero() &&
		m.byID.get(owner) == nil && m.self.slots.Overlaps(slots) {
		n.disownedAt = m.now.Mono
		m.todo |= todoState
	}
}

// disowns reports whether n has recently named a successor of self that self does not know.
func (m *Machine) disowns(n *node) bool {
	return n.disownedAt != 0 && m.self.servesSlots() && m.since(n.disownedAt) <= m.cfg.NodeTimeout
}

// features returns what self's headers say about it.
func (m *Machine) features() Features {
	f := FeatureVoters | FeatureWatch
	if m.cfg.CompactBus {
		f |= FeatureCompact
	}
	if m.cfg.NodeLogin {
		f |= FeatureLogin
	}
	if m.cfg.Witness {
		f |= FeatureWitness
	}
	if m.abstaining() {
		f |= FeatureAbstains
	}
	return f
}

// takeVoterHeader notes what a member's header says about the voters. If the two nodes differ, self
// sends its set, and the one with the older set adopts the other's.
func (m *Machine) takeVoterHeader(n *node, msg *Message) {
	if !n.spoke || (n.features^msg.Features)&(FeatureWitness|FeatureLogin) != 0 {
		m.changed(n)
	}
	n.spoke, n.features, n.voterVersion = true, msg.Features, msg.VoterVersion
	// A node that has forgotten self still answers its pings, but never tells it the newer set.
	// One that was reset has no set at all.
	reset := m.listed() && msg.VoterVersion == 0 && msg.Features&FeatureVoters != 0
	m.noteSince(&n.abstainsAt, msg.Features&FeatureAbstains != 0 || msg.VoterVersion > m.voters.Set.Version || reset)
	m.noteOwner(n, &msg.ReplicaOf, msg.ConfigEpoch, msg.Slots)
	m.noteSince(&n.leftAt, msg.VoterVersion == 0 && m.voters.Set.Version != 0)
	if msg.Features&FeatureVoters == 0 || m.otherCluster(msg) {
		return
	}
	if msg.VoterMode > m.voters.Mode {
		m.setVoterMode(msg.VoterMode)
	}
	if msg.VoterVersion != m.voters.Set.Version && m.since(n.toldVotersAt) >= TickPeriod && n.out != nil {
		n.toldVotersAt = m.now.Mono
		m.send(n.out, m.voterSetMessage())
	}
}

// noteSince keeps in t since when a condition has held, and 0 while it does not.
func (m *Machine) noteSince(t *Millis, holds bool) {
	if !holds {
		*t = 0
	} else if *t == 0 {
		*t = m.now.Mono
	}
}

// otherCluster reports whether a message carries another cluster ID than self's.
func (m *Machine) otherCluster(msg *Message) bool {
	return m.clusterID != 0 && msg.ClusterID != 0 && msg.ClusterID != m.clusterID
}

func (m *Machine) setVoterMode(mode VoterMode) {
	m.voters.Mode, m.viewChanged = mode, true
	m.save(true)
}

// SetVoters is CLUSTER VOTERS AUTO, or CLUSTER VOTERS PRIMARIES.
type SetVoters struct{ Auto bool }

// ResetVoters is CLUSTER VOTERS RESET: the primaries vote from now on, without the consent of the
// listed voters.
type ResetVoters struct{}

func (SetVoters) command()   {}
func (ResetVoters) command() {}

func (m *Machine) setVoters(c SetVoters) {
	mode := m.voters.Mode&^1 + 2
	if c.Auto {
		mode |= 1
	}
	m.setVoterMode(mode)
	m.todo |= todoPong
}

func (m *Machine) resetVoters() error {
	if !m.listed() && !m.abstaining() {
		return errf("The primaries are the voters already")
	}
	m.forceVoters()
	return nil
}

// forceVoters makes the primaries the voters, in a version beyond those that the other side of a
// partition may reach meanwhile.
func (m *Machine) forceVoters() {
	const lead = 1 << 16
	m.event(LevelWarn, "The voter list is dropped without the consent of its majority. If those nodes still run, they may elect another primary", nil)
	m.installVoters(VoterSet{Version: m.nextVoterVersion(lead)}, m.ownPromises())
}

// forceVotersIfLost lets CLUSTER FAILOVER TAKEOVER succeed where most listed voters are gone.
func (m *Machine) forceVotersIfLost() {
	if m.listed() && !m.reachesMajority() {
		m.forceVoters()
	}
}

// retireVoter is CLUSTER RESET for the voter set.
func (m *Machine) retireVoter(hard bool) {
	retired := max(m.voters.Retired, m.voters.Set.Version, m.voters.Next.Version)
	if m.voting = (voting{}); !hard {
		m.voters.Retired = retired
	}
}

// lastOfMajority reports whether self would know too few working voters without n to change the list.
func (m *Machine) lastOfMajority(n *node) bool {
	if !m.listed() || !m.isVoter(n) {
		return false
	}
	known := 0
	for _, o := range m.nodes {
		if o != n && m.isVoter(o) && !o.isFail() {
			known++
		}
	}
	return known < m.quorum()
}

// stillServes reports whether n is a primary that the listed voters have not given up. They need
// no vote of n's shard, so without n they would let an outdated primary serve its slots again.
func (m *Machine) stillServes(n *node) bool { return m.listed() && n.servesSlots() && !n.isFail() }

// reserveOwnVote keeps the vote of a candidate that is a listed voter for itself.
func (m *Machine) reserveOwnVote() {
	if m.ownVote = m.listed() && m.mayVote(); m.ownVote {
		m.lastVoteEpoch = m.authEpoch
	}
}

// ownVoteCounts reports whether self may now give itself the vote that it has reserved. The vote is
// cast only if it decides the election, so a lost election leaves the primary's term alone.
func (m *Machine) ownVoteCounts() bool {
	return m.ownVote && m.mayVote() && m.lastVoteEpoch == m.authEpoch && m.refuseVote(m.self, m.self.primary) == ""
}

// reasonNoVoters is why the state is fail on the minority side of a voter list.
const reasonNoVoters = "majority of voters unreachable. Start or reconnect them. If they are gone for good, run CLUSTER VOTERS RESET on a primary, or CLUSTER FAILOVER TAKEOVER on a replica"

// reasonReplaced is why the state is fail on a primary that has forgotten its successor.
const reasonReplaced = "a node that this primary does not know has taken its slots. Run CLUSTER MEET with that node, which CLUSTER NODES on the other nodes names"

// Voters is what a View shows of the voters.
type Voters struct {
	Mode VoterMode
	VoterSet
	Count    int    // of the voters, listed or not
	Changing bool   // this node has accepted another set
	NoList   string // why there is no list although the mode is auto; a phrase without colons
}

// IsVoter reports whether a node of the view votes.
func (v *View) IsVoter(n *NodeView) bool {
	if v.Voters.List != nil {
		return slices.Contains(v.Voters.List, n.ID)
	}
	return n.Flags.Has(FlagPrimary) && !n.Slots.Empty()
}

func (m *Machine) votersView() Voters {
	return Voters{Mode: m.voters.Mode, VoterSet: m.voters.Set, Count: m.voterCount(), Changing: m.abstaining(), NoList: m.noList}
}

// String lists the voters for the log.
func (s VoterSet) String() string {
	if s.List == nil {
		return fmt.Sprintf("version=%d voters=primaries", s.Version>>versionShift)
	}
	b := fmt.Appendf(nil, "version=%d voters", s.Version>>versionShift)
	for i, id := range s.List {
		b = append(append(b, "=,"[min(i, 1)]), id[:8]...)
	}
	return string(b)
}

// refuseAsWitness returns an error for a command that would give data to a witness.
func (m *Machine) refuseAsWitness(cmd Command) error {
	if !m.cfg.Witness {
		return nil
	}
	switch c := cmd.(type) {
	case AddSlots, Replicate, TakeSlots, AwaitSlots:
	case SetSlot:
		if c.Action != SlotImporting && (c.Action != SlotNode || m.lookup(c.Node) != m.self) {
			return nil
		}
	default:
		return nil
	}
	return errf("This node is a witness (cluster-witness) and holds no data")
}
