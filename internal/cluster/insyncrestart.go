package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// What a restart means for safe writes (insync.go). This is the stricter form of recovery.go.
//
// A node keeps the life of its data over a restart if it was shut down cleanly, or if it confirms
// only what is on its disk. Files can be damaged or replaced all the same, so it checks them twice:
//
//   - nodes.conf has an offset that the files had reached. They must not end before it, nor
//     before the point of their last fsync (Settings.TruncatedLife).
//   - Before it leads or stands for election, it compares positions with the other members.
//     If one is ahead, its life ends.
//
// A member that does not answer is given a few seconds. If the node then leads, that member may not
// synchronize until it has told its position, so that a loss is at least reported (insyncunchecked.go).
//
// If no member is complete, the one with the most data leads and counts a gap. The shard waits for
// an operator if a member that may be complete is silent, or if the best copy is outside the set.

// restart is the state of a node whose data, loaded from files, has not been checked against others.
type restart struct {
	own    Position
	began  Millis
	target uint64 // a replica is checked when it has reached this offset of its primary; 0: not known yet
}

// loadedData is the position of a restarted primary's files, and that of its stream after the load.
// The two differ by the deletion of expired keys, which is no write that another node could lack.
type loadedData struct{ own, after Position }

// copyStatus is what another node of the shard has said about its data.
type copyStatus struct {
	ReplicaStatus
	complete  bool
	restarted bool   // its data comes from files and has not been checked
	at        Millis // when it arrived
	theirAt   Millis // that node's clock when it was sent
}

// recoverSafe checks the loaded data against nodes.conf, and begins the comparison. It reports
// whether safe writes are in charge of the recovery.
func (m *Machine) recoverSafe(own Position) bool {
	if !m.cfg.SafeWrites || m.ownSet() == nil || m.idle() {
		return false
	}
	if m.complete() && own.Offset < m.lifeOffset {
		m.eventX(Event{Level: LevelWarn, What: "The data files end before the offset that nodes.conf records, so they lack acknowledged writes", Slot: -1,
			Info: fmt.Sprintf("offset=%d expected=%d", own.Offset, m.lifeOffset)}, nil)
		m.endLife()
	}
	if m.complete() && m.cfg.TruncatedLife == m.life {
		m.event(LevelWarn, "The append-only file is shorter than it was at its last fsync, so it may lack acknowledged writes", nil)
		m.endLife()
	}
	if m.self.isPrimary() {
		m.beginRecovery(own)
		m.recovery.shown.Loading = true
	} else if !m.complete() {
		return true
	}
	m.restart = &restart{own: own, began: m.now.Mono}
	return true
}

// tickSafeRecovery is tickRecovery with safe writes. An incomplete primary is left to tickSafe.
func (m *Machine) tickSafeRecovery() {
	rc := m.recovery
	if m.loaded == nil {
		m.loaded = &loadedData{rc.own, m.local.Position}
	}
	switch {
	case !m.leadsShard():
		m.restart = nil
		m.endRecovery()
	case !m.complete():
	case m.since(rc.began) < min(recoveryListen, m.cfg.StartDelay):
	case m.compared(cmp.Or(rc.majorityAt, m.now.Mono)):
		m.trustFiles()
		m.endRecovery()
	}
}

// compared reports whether self may rely on its files: no member is ahead, and each has
// answered or was waited for long enough since a time. If one is ahead, self's life ends.
func (m *Machine) compared(since Millis) bool {
	members := m.holders() // any other node may be ahead by writes that were never acknowledged
	if n := m.betterCopyAmong(func(n *node) bool { return members[n.id] != nil }); n != nil {
		m.event(LevelWarn, "Another member of the in-sync set has newer data than this node has loaded, so this node leaves the set", n)
		m.endLife()
		return false
	}
	for _, n := range members {
		if n == nil || n.shard != m.self.shard {
			continue
		}
		patience := minReplicaWait
		if n.out != nil && n.out.up {
			patience = min(max(m.cfg.NodeTimeout, minReplicaWait), maxConnectedWait)
		}
		if c := m.copyOf(n); c == nil && m.since(since) < patience || c != nil && c.Loading {
			return false
		}
	}
	return true
}

// trustFiles ends the comparison of a node that is about to lead.
func (m *Machine) trustFiles() {
	checked, level := false, LevelWarn
	m.restart = nil
	for _, n := range m.holders() {
		if c := m.copyOf(n); c != nil {
			if checked = checked || c.complete && !c.restarted; c.complete {
				level = LevelInfo
			}
		} else if n != nil && n.shard == m.self.shard {
			m.addUnchecked(n.id)
		}
	}
	if !checked {
		m.event(level, "The data files of this node could not be checked against a node that kept running. If all copies were damaged, acknowledged writes may be missing", nil)
	}
}

// tickCopies asks the other nodes of the shard about their data, for as long as that matters.
func (m *Machine) tickCopies() {
	p := m.self.primary
	if rs := m.restart; rs != nil && p != nil && m.local.PrimaryLinkUp && p.dataRecv != 0 {
		if rs.target = cmp.Or(rs.target, p.offset); rs.target != 0 && m.local.ReplOffset >= rs.target {
			m.restart = nil
		}
	}
	m.tickUnchecked()
	stuck := !m.complete() && m.leadsShard() || m.primarySilent() || m.primaryCannotLead()
	if !stuck {
		m.stuckAt = 0
	} else if m.stuckAt == 0 {
		m.stuckAt = m.now.Mono
	}
	if m.restart == nil && len(m.unchecked) == 0 && !stuck || m.since(m.copiesAskedAt) < recoveryAskPeriod {
		return
	}
	m.copiesAskedAt = m.now.Mono
	var waits []byte
	if m.self.isPrimary() && !m.complete() {
		waits = []byte(m.waiting)
	}
	m.tellShard(safeAskCopy, waits)
	if m.self.isPrimary() && len(m.unchecked) > 0 {
		m.tellShard(safeUnchecked, AppendUnchecked(nil, m.unchecked...))
	}
}

// tellShard sends a message to the other nodes of self's shard that are connected.
func (m *Machine) tellShard(kind uint8, payload []byte) {
	for _, n := range m.nodes {
		if n != m.self && n.sharesShard(m.self) && n.out != nil && n.out.up {
			m.send(n.out, m.safeMessage(kind, payload))
		}
	}
}

// answers reports whether a node is connected and has no overdue PING.
func (m *Machine) answers(n *node) bool {
	return n.out != nil && n.out.up && n.out.ponged && (n.pingSent == 0 || m.since(n.pingSent) <= min(minReplicaWait, m.cfg.NodeTimeout))
}

// primarySilent reports whether self is a replica whose primary may be down. That needs no majority.
func (m *Machine) primarySilent() bool {
	p := m.self.primary
	return p != nil && !m.idle() && (p.isFail() || !m.answers(p))
}

// primaryCannotLead reports whether self's primary has just said that it lacks data.
func (m *Machine) primaryCannotLead() bool {
	return m.self.primary != nil && m.primaryWaits != "" && m.since(m.primaryWaitsAt) <= recoveryListen
}

// Flags in safeCopy.
const (
	copyComplete = 1 << iota
	copyRestarted
)

// tellCopy answers safeAskCopy. waits is why the sender, a primary, cannot lead; often "".
func (m *Machine) tellCopy(sender *node, waits string) {
	if sender == m.self.primary {
		m.primaryWaits, m.primaryWaitsAt = printable(waits), m.now.Mono
	}
	status := m.replicaStatus()
	status.Position = m.ownPosition()
	var flags byte
	if m.inSet() {
		flags |= copyComplete
	}
	if m.restart != nil {
		flags |= copyRestarted
	}
	m.send(sender.out, m.safeMessage(safeCopy, appendStatus([]byte{flags}, m.now.Mono, status)))
	if sender.primary == m.self { // it may have missed the end of the list
		m.send(sender.out, m.safeMessage(safeUnchecked, AppendUnchecked(nil, m.unchecked...)))
	}
}

// printable makes a text from another node fit for a line of CLUSTER INFO.
func printable(text string) string {
	const longest = 1000
	return string(slices.DeleteFunc([]byte(text[:min(len(text), longest)]), func(c byte) bool { return c < ' ' || c > '~' }))
}

func (m *Machine) hearCopy(sender *node, b []byte) {
	if len(b) == 0 || !sender.sharesShard(m.self) {
		return
	}
	at, status, ok := parseStatus(b[1:])
	if !ok {
		return
	}
	if m.copies == nil {
		m.copies = map[NodeID]*copyStatus{}
	}
	m.copies[sender.id] = &copyStatus{status, b[0]&copyComplete != 0, b[0]&copyRestarted != 0, m.now.Mono, at}
	m.checkReturned(sender, &status)
}

// copyOf returns what a node has recently said about its data, or nil.
func (m *Machine) copyOf(n *node) *copyStatus {
	if n != nil && n.sharesShard(m.self) {
		if c := m.copies[n.id]; c != nil && m.since(c.at) <= minReplicaWait {
			return c
		}
	}
	return nil
}

// ownPosition returns the position of self's data. That of a restarted primary is the loaded one.
func (m *Machine) ownPosition() Position {
	if m.recovery != nil {
		return m.recovery.own
	}
	p := m.local.Position
	if l := m.loaded; l != nil && m.self.isReplica() && p.ID == l.after.ID && p.Offset == l.after.Offset {
		return l.own
	}
	p.HasKeys = m.cfg.keys() > 0
	return p
}

// betterCopy returns the reachable node of the shard with the newest data, nil if that is self.
func (m *Machine) betterCopy() *node { return m.betterCopyAmong(func(*node) bool { return true }) }

func (m *Machine) betterCopyAmong(counts func(*node) bool) (best *node) {
	newest := m.ownPosition()
	empty := m.self.isReplica() && m.local.Unsynced
	for _, n := range m.nodes {
		if c := m.copyOf(n); c != nil && counts(n) && !c.Unsynced && !c.Loading && (empty && best == nil || c.ahead(&newest)) {
			best, newest = n, c.Position
		}
	}
	return best
}

// completeCopy returns a reachable member that has all acknowledged writes, or nil.
func (m *Machine) completeCopy() *node {
	for _, n := range m.nodes {
		if c := m.copyOf(n); c != nil && c.complete && !c.Unsynced {
			return n
		}
	}
	return nil
}

// countGap reports that acknowledged writes may be lost.
func (m *Machine) countGap(what string, n *node) {
	m.gaps++
	m.viewChanged = true
	m.save(true)
	m.event(LevelWarn, what, n)
}

const noCompleteCopy = "No node of this shard is known to have all acknowledged writes. This node has the newest data and leads; the last writes may be missing"

// wayOut ends every reason for which a shard may wait for ever.
const wayOut = "run CLUSTER FAILOVER TAKEOVER on any node of this shard. It promotes the reachable node with the newest data, and acknowledged writes may be lost"

// leadIncomplete lets a primary lead that is not complete, if no node is left that could be and
// none has more. It reports whether that is so.
func (m *Machine) leadIncomplete() bool {
	if !m.loose() && !m.blank {
		if m.awaitedMember() != nil || m.yieldToBest() {
			return false
		}
		m.countGap(noCompleteCopy, nil)
	}
	set := m.ownSet()
	m.keep(set.with([]Member{{m.self.id, m.life}}, set.Settled)) // what it claims when it asks to lead
	m.restart = nil
	m.endRecovery()
	m.viewChanged = true
	return true
}

// awaitedMember returns a member that may have everything, although it may be silent now.
func (m *Machine) awaitedMember() (first *node) {
	for id, n := range m.holders() {
		if _, lost := m.lost[id]; !lost && n != nil && n.shard == m.self.shard && !m.ruledOut(id) && (first == nil || id.Less(first.id)) {
			first = n
		}
	}
	return first
}

// yieldToBest reports whether a primary of a shard without a complete member must leave the lead
// to a node with more data, or still has to find out. A member is asked to take over.
func (m *Machine) yieldToBest() bool {
	if rc := m.recovery; rc != nil && m.restart != nil {
		// A replica outside the set may have far more than self, so it gets time to say so.
		silent := func(r *node) bool { return m.copyOf(r) == nil && m.since(rc.began) < m.replicaWait(r) }
		if m.since(rc.began) < recoveryListen || slices.ContainsFunc(m.self.replicas, silent) {
			return true
		}
	}
	if slices.ContainsFunc(m.nodes, func(n *node) bool { c := m.copyOf(n); return c != nil && c.Loading }) {
		return true
	}
	best := m.betterCopy()
	if best == nil {
		return m.bestAskedAt != 0 && m.since(m.bestAskedAt) <= handOverTime // it may still win
	}
	if c := m.copyOf(best); m.mayBeBest(best) && c.at > m.bestAskedAt {
		m.bestAskedAt = m.now.Mono
		m.send(best.out, m.safeMessage(safeBest, appendTime(nil, c.theirAt)))
	}
	return true
}

// mayBeBest reports whether voters would elect a node, and no operator is needed for that.
func (m *Machine) mayBeBest(n *node) bool {
	_, member := m.holders()[n.id]
	return member && n.primary == m.self && !m.copyOf(n).NoFailover
}

// hearBest makes self stand for election although it is not complete: no member is, and it has
// the most. answeredAt is when self sent the status that the primary goes by.
func (m *Machine) hearBest(answeredAt Millis, epoch uint64) {
	m.takeOver(answeredAt)
	if m.mfEnd != 0 {
		m.called, m.best, m.mfEpoch = true, true, epoch
	}
}

// whyWaiting returns why self's shard has no leader and what an operator can do, or "" if self
// does not know that it has none.
func (m *Machine) whyWaiting() string {
	p := m.self.primary
	switch {
	case m.idle():
	case m.self.isPrimary() && !m.complete() && !m.loose():
		return m.whyIncomplete()
	case p == nil:
	case m.primaryCannotLead():
		return m.primaryWaits
	case m.primarySilent() && m.stuckAt != 0:
		return m.whyNoSuccessor(p)
	}
	return ""
}

// whyNoSuccessor returns why no replica replaces self's silent primary, or "" if one still may.
func (m *Machine) whyNoSuccessor(p *node) string {
	if m.since(m.stuckAt) > m.cfg.NodeTimeout+minReplicaWait && !m.reachesMajority() {
		return fmt.Sprintf("primary %s is unreachable, and no replica can be elected without a majority of the %s. Start or reconnect the missing nodes. If they are gone for good, %s", p.id, m.votersNoun(), wayOut)
	}
	if !p.isFail() || m.since(p.failTime) <= minReplicaWait {
		return ""
	}
	var unwilling *node
	for _, n := range m.nodes {
		c := m.copyOf(n)
		if n == m.self {
			c = &copyStatus{ReplicaStatus: m.replicaStatus(), complete: m.complete()}
		}
		if c != nil && c.complete && !c.Unsynced {
			if !c.NoFailover {
				return ""
			}
			unwilling = n
		}
	}
	if unwilling != nil {
		return fmt.Sprintf("primary %s has failed. Replica %s has all acknowledged writes, but has cluster-replica-no-failover yes. Start the primary, or run CLUSTER FAILOVER FORCE on that replica", p.id, unwilling.id)
	}
	return fmt.Sprintf("primary %s has failed, and no reachable replica is known to have all acknowledged writes. Start the failed nodes of this shard. If they are gone for good, %s", p.id, wayOut)
}

func (m *Machine) whyIncomplete() string {
	const lacks = "the primary may lack acknowledged writes after its restart"
	if n := cmp.Or(m.completeCopy(), m.betterCopy()); n != nil && m.holdsRestoredFiles() {
		if m.copyOf(n).complete {
			return m.restoredReason(n, "FORCE")
		}
		return m.restoredReason(n, "TAKEOVER")
	}
	// A replica that was down may not know that it has left the set.
	if n := m.completeCopy(); n != nil && m.holders()[n.id] != nil {
		if m.copyOf(n).NoFailover {
			return fmt.Sprintf("%s. Replica %s has them, but has cluster-replica-no-failover yes. Run CLUSTER FAILOVER FORCE on that replica", lacks, n.id)
		}
		if m.restart != nil && m.since(m.restart.began) > handOverPatience+m.cfg.NodeTimeout {
			return fmt.Sprintf("%s. Replica %s has them, but has not been elected. Start the missing %s. If they are gone for good, %s", lacks, n.id, m.votersNoun(), wayOut)
		}
		return fmt.Sprintf("%s. Replica %s has them and is taking over", lacks, n.id)
	}
	if m.restart != nil && m.since(m.restart.began) < minReplicaWait {
		return lacks + " and is asking its replicas"
	}
	if n := m.awaitedMember(); n != nil {
		return fmt.Sprintf("%s, and waits for node %s, which may have them. Start that node. If it is gone for good, %s", lacks, n.id, wayOut)
	}
	if n := m.betterCopy(); n != nil {
		return fmt.Sprintf("%s. Node %s has newer data. If it does not take over, %s", lacks, n.id, wayOut)
	}
	return lacks + " and is asking its replicas"
}

// noteWaiting publishes and logs why the shard has no leader.
func (m *Machine) noteWaiting() {
	why := m.whyWaiting()
	if why != "" && (why != m.waiting || m.since(m.waitingLoggedAt) >= recoveryLogPeriod) {
		m.waitingLoggedAt = m.now.Mono
		m.event(LevelWarn, "This shard refuses clients: "+why, nil)
	}
	lapsed := m.lead.set != nil && m.now.Mono >= m.lead.until && !m.lead.released
	if why != m.waiting || lapsed != m.lapsed {
		m.waiting, m.lapsed, m.viewChanged = why, lapsed, true
	}
	m.shareRefusal()
	m.shareMixed()
}

// shareRefusal tells the replicas for as long as their primary refuses clients, and when that ends.
// On a replica it lets that message expire.
func (m *Machine) shareRefusal() {
	if m.primaryRefuses != "" && (m.self.isPrimary() || m.since(m.primaryRefusesAt) > minReplicaWait) {
		m.primaryRefuses, m.viewChanged = "", true
	}
	why := ""
	if m.self.isPrimary() && m.waiting == "" { // safeAskCopy has the other reasons
		why = m.refusalReason()
	}
	if why != m.refusalTold || why != "" && m.since(m.refusalToldAt) >= recoveryAskPeriod {
		m.viewChanged = m.viewChanged || why != m.refusalTold
		m.refusalTold, m.refusalToldAt = why, m.now.Mono
		m.tellShard(safeRefusing, []byte(why))
	}
}

func (m *Machine) hearRefusing(sender *node, why string) {
	if sender == m.self.primary {
		m.viewChanged = m.viewChanged || why != m.primaryRefuses
		m.primaryRefuses, m.primaryRefusesAt = why, m.now.Mono
	}
}

// shareMixed tells the replicas for as long as safe writes are not in force. On a replica it lets
// that message expire.
func (m *Machine) shareMixed() {
	if m.primaryMixedAt != 0 && (m.self.isPrimary() || m.since(m.primaryMixedAt) > minReplicaWait) {
		m.primaryMixedAt, m.viewChanged = 0, true
	}
	if m.mixed && m.self.isPrimary() && m.since(m.mixedToldAt) >= recoveryAskPeriod {
		m.mixedToldAt = m.now.Mono
		m.tellShard(safeMixed, nil)
	}
}

func (m *Machine) hearMixed(sender *node) {
	if sender == m.self.primary {
		m.viewChanged = m.viewChanged || m.primaryMixedAt == 0
		m.primaryMixedAt = m.now.Mono
	}
}

// NotConfirmed is why a primary without a lease refuses clients.
const NotConfirmed = "The other primaries have not confirmed this one yet (cluster-safe-writes). A majority of the primaries must be reachable and able to save nodes.conf"

// refusalReason returns why safe writes keep self's shard from serving, or "".
func (m *Machine) refusalReason() string {
	switch {
	case m.idle() || m.loose():
		return ""
	case m.waiting != "" && !m.leads():
		return m.waiting
	case !m.self.isPrimary():
		return m.primaryRefuses
	case m.mixed:
		return "Writes are not safe, because " + m.whyMixed() + ". Set it on all primaries, or set cluster-safe-mixed yes"
	case !m.leads() || m.lapsed:
		return NotConfirmed
	}
	return ""
}

// whyMixed names the primary that keeps safe writes from being in force.
func (m *Machine) whyMixed() string {
	if m.outside == nil {
		return "not all primaries are known to have cluster-safe-writes"
	}
	return fmt.Sprintf("primary %s does not have cluster-safe-writes", m.outside.id)
}
