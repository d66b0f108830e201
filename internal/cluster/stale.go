package cluster

// A primary started from its nodes.conf may have been replaced long ago, and the file may
// be a restored backup with any epoch. By the rule of epochs a high one takes the slots
// back from the successor, whose writes are then lost. So with StalePrimaryGuard such a
// primary is unproven at first. It claims its slots with epoch 0. That changes nothing at
// nodes that take it for the owner, and wins nothing from anyone else. A node that knows a
// newer owner replies with UPDATE, in all implementations. If a majority of the voters
// names the same node of its shard, it yields to that node, whatever the epochs. Otherwise
// it is proven once it has heard from a majority for provingTime, and goes on with the
// epoch of its file.
//
// A single UPDATE is not enough, because its sender may be just as stale. Slots that
// another shard claims are left to the epochs: if a slot was imported just before a crash,
// nobody else knows it yet.

// proof is what a primary has heard since it was started or was paused.
type proof struct {
	wokeAt   Millis           // woke or started then, and has heard no majority since; 0 = no
	unproven bool             // started from nodes.conf, and may have been replaced
	quorumAt Millis           // while unproven: since when a majority is heard; 0 = none is
	yieldTo  *node            // set while a claim beats self's, whatever its epoch
	outvoted map[*node]NodeID // while unproven: voter -> the node that it says has self's slots
}

const (
	provingTime      Millis = 1500
	provingPingTicks uint64 = 10 // ticks between two PINGs to all voters
)

// overruled handles an UPDATE about node n while self is unproven. It returns
// true if self has yielded.
func (m *Machine) overruled(sender, n *node, u *Update) bool {
	if !m.unproven || !n.sharesShard(m.self) || !m.self.slots.Overlaps(u.Slots) ||
		sender == n && !m.listed() || !m.isVoter(sender) {
		return false
	}
	if n.primary == m.self && n.dataRecv != 0 || n.is(FlagNoAddr) {
		return false // n itself says that it follows self, or it is gone: the UPDATE is older
	}
	m.outvoted[sender] = n.id
	votes := 0
	for v, id := range m.outvoted {
		if id == n.id && m.isVoter(v) {
			votes++
		}
	}
	m.countVoters() // this step may have brought some
	if votes < m.quorum() {
		return false
	}
	m.eventX(Event{Level: LevelWarn, What: "a majority knows a successor, yielding", Epoch: u.ConfigEpoch, Slot: -1}, n)
	if !n.isPrimary() {
		m.makePrimary(n)
	}
	if n.configEpoch < u.ConfigEpoch {
		m.learnEpoch(n, u.ConfigEpoch)
	}
	m.yieldTo = n
	m.claim(n, u.ConfigEpoch, u.Slots)
	m.yieldTo = nil
	return true
}

// takeBack makes self the primary again after it yielded to the wrong node. The majority's
// UPDATEs were older than the message of n, which follows self and knows the epoch with
// which self was the newer owner. Otherwise both would follow each other for ever. By the
// rule of epochs no other node has taken self for a replica meanwhile.
func (m *Machine) takeBack(n *node, msg *Message) bool {
	if msg.ConfigEpoch != m.self.configEpoch || msg.ConfigEpoch <= n.configEpoch {
		return false
	}
	m.eventX(Event{Level: LevelWarn, What: "the successor follows this node, being the primary again", Epoch: m.self.configEpoch, Slot: -1}, n)
	m.promote()
	return true
}

// sharesShard reports whether two nodes belong to the same shard, as far as known.
func (n *node) sharesShard(o *node) bool { return n.shard == o.shard || n.primary == o }

// prove ends the unproven time when there is enough proof. heard is how many voters have
// answered since the start, self included.
func (m *Machine) prove(heard int) {
	switch {
	case !m.unproven:
	case m.voterCount() <= 1: // nobody could know better
		m.proven()
	case heard < m.quorum():
		m.quorumAt = 0
	case m.quorumAt == 0:
		m.quorumAt = m.now.Mono
	case m.now.Mono-m.quorumAt >= provingTime:
		m.proven()
	}
}

// successorAnswers reports whether n is a former voter whose successor has answered, but has not taken
// n's slots. That successor may be unproven too, and the two would wait for each other for ever.
func (m *Machine) successorAnswers(n *node) bool {
	p := n.primary
	return n.slotCount > 0 && !m.listed() && p != nil && p.isPrimary() && p.slotCount == 0 && p.out != nil && p.out.ponged
}

// proven lets self claim its slots with its epoch.
func (m *Machine) proven() {
	if m.unproven {
		m.unproven = false
		m.viewChanged = true
		m.todo |= todoPong
	}
	clear(m.outvoted)
}

// pingVoters pings every voter, to hear what it knows.
func (m *Machine) pingVoters() {
	for _, n := range m.nodes {
		if n != m.self && m.isVoter(n) && n.out != nil && n.out.up && n.pingSent == 0 {
			m.sendPing(n)
		}
	}
}
