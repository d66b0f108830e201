package cluster

import (
	"cmp"
	"fmt"
	"strings"
)

// Recovery decides who leads a shard after its primary has restarted.
//
// A primary may come back with less data than its replicas have. If it served them, they would
// replace their data with its own. So with LostDataGuard it serves neither clients nor replicas
// until it has compared positions with its replicas:
//
//   - If no replica is ahead, the primary serves.
//   - If one is ahead, the primary asks it to take over. That is an election like any other, in
//     which the voters do not need to see the primary as failed.
//   - If the replica that is furthest ahead must not be promoted without an operator, the primary
//     waits and says which command to send.
//   - It also waits if its files were put in place by someone else, and the replicas that are ahead
//     have restarted too. That is how a backup is restored, and a failover would undo it.
//   - A replica that does not answer is given a few seconds, counted from when the primary can
//     reach a majority. One that is ahead counts until the cluster agrees that it has failed.
//
// Positions travel over the bus (peerwire.go). For a replica that does not answer there, such as
// Redis, the driver uses a client connection (ProbeReplica, PromoteReplica). If that is refused,
// the offset in the replica's message headers has to do, and the primary announces its own
// failure so that the replica stands for election.

// Times of the recovery.
const (
	recoveryAskPeriod Millis = 200  // between two questions to a replica
	recoveryListen    Millis = 1000 // for replicas that nodes.conf does not list to announce themselves
	// How long the primary waits for a replica that does not answer. The wait is a third of the
	// node timeout, within these limits, if the primary has no keys. It is a whole node timeout,
	// within these limits, if the replica accepts connections.
	minReplicaWait     Millis = 2000
	maxEmptyWait       Millis = 5000
	maxConnectedWait   Millis = 10_000
	handOverTime       Millis = 5000 // a request to take over is valid this long after the answer that it quotes
	promoteAgainPeriod Millis = 2000 // between two PromoteReplica tasks
	handOverPatience   Millis = 10_000
	recoveryLogPeriod  Millis = 10_000
)

// recovery is the state of a restarted primary that does not serve yet.
type recovery struct {
	own        Position // of the data that was loaded
	began      Millis
	majorityAt Millis // since when a majority is reachable; 0: none is
	askedAt    Millis
	answers    map[*node]*replicaAnswer

	behind     bool   // a replica is ahead
	successor  *node  // the replica that is asked to take over
	chosenAt   Millis // when it was chosen
	promotedAt Millis // when it was last asked
	resigned   bool   // self has announced its own failure
	accepted   bool   // an operator has chosen self's data
	declined   bool   // an operator has chosen a replica's

	shown    Recovery
	loggedAt Millis
}

// Recovery is what a View shows of the recovery.
type Recovery struct {
	// Active says that the node must not serve replicas. Its cluster state is fail.
	Active bool
	// Loading says that the node must not use or change its data at all. Once false, it stays so.
	Loading bool
	// Behind says that a replica is known to have newer data.
	Behind bool
	// Reason says what the node is waiting for.
	Reason string
}

// ReplicaStatus is what a replica says about its data.
type ReplicaStatus struct {
	Position
	Loading      bool // the position is not known yet
	Unsynced     bool // as in Local
	MissedWrites bool // as in Local
	NoFailover   bool // only an operator may promote it
	Restarted    bool // its data comes from its files: it has had no link to a primary since its start
}

type replicaAnswer struct {
	ReplicaStatus
	at     Millis // when it arrived
	overAt Millis // for an answer over the bus, the replica's clock when it was sent; else 0
}

// ProbeReplica asks the driver to get a replica's status over a client connection, and to step
// the result as Probed.
type ProbeReplica struct{ Node NodeID }

// Probed is the result of ProbeReplica, if the replica could be reached. Denied says that it
// refused to tell its status; Status is then empty.
type Probed struct {
	Node   NodeID
	Status ReplicaStatus
	Denied bool
}

// PromoteReplica asks the driver to send CLUSTER FAILOVER FORCE to a replica, and to step
// PromoteDenied if the replica refuses the command.
type PromoteReplica struct{ Node NodeID }

// PromoteDenied is the negative result of PromoteReplica.
type PromoteDenied struct{ Node NodeID }

func (ProbeReplica) task()   {}
func (PromoteReplica) task() {}
func (Probed) input()        {}
func (PromoteDenied) input() {}

// Recover tells the machine the position of the data that the node has loaded at its start, without
// HasKeys. Call it before the first Tick. It begins the recovery if the node is a primary with slots
// or with replicas. One without slots may be importing its first, and nodes.conf may not say so yet.
func (m *Machine) Recover(now Times, own Position) {
	m.begin(now)
	own.HasKeys = m.cfg.keys() > 0
	if !m.recoverSafe(own) && m.guardsData() && !m.Alone() {
		m.beginRecovery(own)
	}
	m.endStep()
}

func (m *Machine) guardsData() bool {
	return m.cfg.LostDataGuard && m.self.isPrimary() && (m.self.slotCount > 0 || len(m.self.replicas) > 0)
}

func (m *Machine) beginRecovery(own Position) {
	m.recovery = &recovery{own: own, began: m.now.Mono, answers: map[*node]*replicaAnswer{}}
	m.recovery.shown = Recovery{Active: true, Loading: len(m.self.replicas) > 0, Reason: reasonAsking}
	m.viewChanged = true
}

const reasonAsking = "this primary has restarted and is checking whether a replica has newer data"

// tickRecovery asks the replicas for their positions, and acts on the answers.
func (m *Machine) tickRecovery() {
	rc := m.recovery
	if rc == nil {
		return
	}
	if !m.reachesMajority() {
		rc.majorityAt = 0
	} else if rc.majorityAt == 0 {
		rc.majorityAt = m.now.Mono
	}
	if m.restart != nil && !m.loose() {
		m.tickSafeRecovery()
		return
	}
	if m.restart = nil; !m.guardsData() {
		m.endRecovery()
		return
	}
	if rc.accepted {
		if m.since(rc.promotedAt) > handOverTime { // else a replica that was asked may still win
			m.endRecovery()
		}
		return
	}
	m.askReplicas()

	var best, manual, awaited *node // ahead and promotable; ahead and not promotable; without an answer
	loading := false
	for _, r := range m.self.replicas {
		a := m.answerOf(r)
		switch {
		case a == nil:
			if rc.majorityAt == 0 || m.since(rc.majorityAt) < m.replicaWait(r) {
				awaited = cmp.Or(awaited, r)
				loading = loading || m.since(rc.began) < m.replicaWait(r)
			}
		case a.Loading:
			awaited, loading = r, true
		case a.Unsynced || !a.ahead(&rc.own) || m.self.slotCount == 0 && !a.HasKeys:
		case a.NoFailover || r.is(FlagNoFailover) || m.cfg.RestoredFiles && a.Restarted || a.MissedWrites && rc.own.HasKeys: // self may have those writes
			if manual == nil || a.ahead(&rc.answers[manual].Position) {
				manual = r
			}
		case best == nil || a.ahead(&rc.answers[best].Position) || r == rc.successor && !rc.answers[best].ahead(&a.Position):
			best = r
		}
	}
	if best != nil && manual != nil && !rc.answers[manual].MissedWrites && rc.answers[manual].ahead(&rc.answers[best].Position) {
		best = nil // its promotion would destroy the newest copy
	}
	rc.behind = best != nil || manual != nil
	switch {
	case awaited != nil && rc.successor == nil:
		reason := reasonAsking
		if a := m.answerOf(awaited); a != nil {
			reason = fmt.Sprintf("this primary has restarted and waits until replica %s has loaded its data, which may be newer. %s", m.nameOf(awaited), serveAnyway)
		} else if !loading {
			reason = fmt.Sprintf("this primary has restarted and can reach neither a majority of the %s nor replica %s, whose data may be newer", m.votersNoun(), m.nameOf(awaited))
		}
		m.showRecovery(loading || rc.behind, reason, awaited)
	case best != nil:
		m.askToTakeOver(best)
	case manual != nil && m.cfg.RestoredFiles:
		m.showRecovery(true, m.restoredReason(manual, "FORCE"), manual)
	case manual != nil:
		why := "has cluster-replica-no-failover yes"
		if !rc.answers[manual].NoFailover && !manual.is(FlagNoFailover) {
			why = "has missed writes"
		}
		has := "has"
		if rc.answers[manual].overAt == 0 {
			has = "may have" // its offset also counts PINGs
		}
		m.showRecovery(true, fmt.Sprintf("replica %s %s newer data than this restarted primary, but %s. %s", m.nameOf(manual), has, why, operatorChoice), manual)
	case rc.successor != nil && m.since(rc.promotedAt) <= handOverTime: // it may still win
	case m.since(rc.began) < min(recoveryListen, m.cfg.StartDelay):
		m.showRecovery(false, reasonAsking, nil)
	default:
		for _, r := range m.self.replicas {
			if m.answerOf(r) == nil {
				m.event(LevelWarn, "A replica does not answer, so this primary serves the data that it has loaded. The replica will drop any newer data", r)
			} else if rc.own.ID == "" && rc.own.Generation == 0 && rc.own.HasKeys {
				m.event(LevelWarn, "The data files of this primary record no replication offset, so it cannot tell whether a replica has newer data. The replica will drop any newer data", r)
			}
		}
		m.endRecovery()
	}
}

// What an operator can do while the recovery waits.
const (
	serveAnyway    = "To serve now and drop any newer data, run CLUSTER ACCEPTDATA on this primary"
	operatorChoice = "To keep that data, run CLUSTER FAILOVER FORCE on the replica. To drop it, run CLUSTER ACCEPTDATA on this primary"
)

// askReplicas asks all replicas for their status, again and again: one may still be applying
// what it received before the restart.
func (m *Machine) askReplicas() {
	rc := m.recovery
	if m.since(rc.askedAt) < recoveryAskPeriod {
		return
	}
	for _, r := range m.self.replicas {
		if r.out != nil && r.out.up {
			m.send(r.out, m.peerMessage(peerAskStatus, nil))
		}
		if a := rc.answers[r]; m.since(rc.began) >= 2*recoveryAskPeriod && (a == nil || a.overAt == 0 || m.since(a.at) > recoveryListen) && r.addr.IP != "" {
			m.task(ProbeReplica{r.id})
		}
	}
	rc.askedAt = m.now.Mono
}

// answerOf returns what a replica last said, or nil if it has said nothing that still counts.
func (m *Machine) answerOf(r *node) *replicaAnswer {
	a := m.recovery.answers[r]
	if a != nil && m.since(a.at) > minReplicaWait && (a.Loading || r.isFail() && a.ahead(&m.recovery.own)) {
		return nil
	}
	return a
}

// replicaWait returns how long the recovery waits for the first answer of a replica.
func (m *Machine) replicaWait(r *node) Millis {
	switch T := m.cfg.NodeTimeout; {
	case r.out != nil && r.out.up:
		return min(max(T, minReplicaWait), maxConnectedWait)
	case !m.recovery.own.HasKeys:
		return min(max(T/3, minReplicaWait), maxEmptyWait)
	}
	return minReplicaWait
}

// askToTakeOver asks a replica with newer data to take over.
func (m *Machine) askToTakeOver(r *node) {
	rc := m.recovery
	a := rc.answers[r]
	if rc.successor != r {
		rc.successor, rc.chosenAt, rc.promotedAt = r, m.now.Mono, 0
		m.eventX(Event{Level: LevelWarn, What: "A replica has newer data than this primary has loaded, and is asked to take over", Slot: -1,
			Info: fmt.Sprintf("offset=%d replicaOffset=%d", rc.own.Offset, a.Offset)}, r)
	}
	switch {
	case a.overAt != 0 && a.at >= rc.promotedAt:
		m.send(r.out, m.peerMessage(peerTakeOver, appendTime(nil, a.overAt)))
		rc.promotedAt = m.now.Mono
	case a.overAt == 0 && m.since(rc.promotedAt) >= promoteAgainPeriod:
		m.task(PromoteReplica{r.id})
		rc.promotedAt = m.now.Mono
	}
	reason := fmt.Sprintf("replica %s has newer data than this restarted primary and is taking over", m.nameOf(r))
	switch {
	case m.since(rc.chosenAt) < handOverPatience:
		r = nil // nothing more to log yet
	case rc.majorityAt == 0:
		reason = fmt.Sprintf("replica %s has newer data than this restarted primary, but needs the votes of a majority of the %s. "+
			"Start the missing %[2]s, or run CLUSTER FAILOVER TAKEOVER on the replica", m.nameOf(r), m.votersNoun())
	default:
		reason = fmt.Sprintf("replica %s has newer data than this restarted primary, but has not taken over; its log says why. %s", m.nameOf(r), operatorChoice)
	}
	m.showRecovery(true, reason, r)
}

// nameOf names a node in a reason. Some clients cannot parse a value of CLUSTER INFO that has a
// colon, so an IPv6 address is left out.
func (m *Machine) nameOf(n *node) string {
	if n.addr.IP == "" || strings.Contains(n.addr.IP, ":") {
		return n.id.String()
	}
	return fmt.Sprintf("%s (%s port %d)", n.id, n.addr.IP, m.cfg.replPort(n.addr))
}

// showRecovery publishes what the recovery waits for. If that is a replica, it also logs it.
func (m *Machine) showRecovery(loading bool, reason string, r *node) {
	rc := m.recovery
	shown := Recovery{Active: true, Loading: loading && rc.shown.Loading, Behind: rc.behind, Reason: reason}
	if r != nil && reason != reasonAsking && (reason != rc.shown.Reason || m.since(rc.loggedAt) >= recoveryLogPeriod) {
		rc.loggedAt = m.now.Mono
		m.eventX(Event{Level: LevelWarn, What: strings.ToUpper(reason[:1]) + reason[1:], Slot: -1,
			Info: fmt.Sprintf("replicaIP=%s replicaPort=%d", r.addr.IP, m.cfg.replPort(r.addr))}, nil)
	}
	if shown != rc.shown {
		rc.shown, m.viewChanged = shown, true
	}
}

func (m *Machine) endRecovery() {
	if m.recovery != nil {
		m.recovery, m.viewChanged = nil, true
		m.todo |= todoState
	}
}

// takeProbed stores what the driver has found out about a replica.
func (m *Machine) takeProbed(in Probed) {
	rc, r := m.recovery, m.byID.get(&in.Node)
	if rc == nil || r == nil {
		return
	}
	if in.Denied && r.out != nil && r.out.up && m.since(r.dataRecv) > recoveryListen && m.since(rc.began) >= recoveryListen {
		// Its process runs and is silent on the bus, as a Skein node is while it loads its files.
		in = Probed{Status: ReplicaStatus{Loading: true}}
	}
	old := rc.answers[r]
	overBus := old != nil && old.overAt != 0
	if overBus && m.since(old.at) <= recoveryListen || !in.Status.Loading && (overBus || r.dataRecv == 0 || m.since(rc.began) < recoveryListen) {
		return // it answers over the bus, where it says more, or may still do so
	}
	if in.Denied {
		in.Status.Position = Position{ID: rc.own.ID, Offset: r.offset, Changed: r.offset, HasKeys: r.offset > 0}
	}
	rc.answers[r] = &replicaAnswer{ReplicaStatus: in.Status, at: m.now.Mono}
}

// announceFailure makes a replica that takes no orders from self stand for election, by announcing
// self's failure.
func (m *Machine) announceFailure(in PromoteDenied) {
	if rc := m.recovery; rc != nil && !rc.resigned && rc.successor != nil && rc.successor.id == in.Node && rc.majorityAt != 0 {
		rc.resigned = true
		m.event(LevelWarn, "The replica refuses CLUSTER FAILOVER from masteruser, so this primary announces its own failure", rc.successor)
		m.broadcastFail(m.self)
	}
}

// hasResigned reports whether p is self and has announced its own failure.
func (m *Machine) hasResigned(p *node) bool {
	return p == m.self && m.recovery != nil && m.recovery.resigned
}

// replicaStatus returns what self tells its primary about its data.
func (m *Machine) replicaStatus() ReplicaStatus {
	l := &m.local
	s := ReplicaStatus{Position: l.Position, Loading: l.Loading, Unsynced: l.Unsynced, MissedWrites: l.MissedWrites,
		NoFailover: m.cfg.ReplicaNoFailover || m.cfg.ModuleNoFailover}
	s.HasKeys, s.Restarted = m.cfg.keys() > 0, l.PrimaryLinkAge < 0
	return s
}

// takeOver starts the election that self's restarted primary asks for. answeredAt is when self
// sent the status that the request is based on. The primary does not serve for handOverTime after
// its request, so a request that was delayed cannot depose a primary that serves.
func (m *Machine) takeOver(answeredAt Millis) {
	end := answeredAt + handOverTime - handOverTime/manualMarginPart
	if answeredAt > m.now.Mono || end <= m.now.Mono || m.replicaStatus().NoFailover {
		return
	}
	if m.mfEnd == 0 || !m.mfCanStart {
		m.event(LevelInfo, "The primary has restarted with older data and asks this replica to take over", m.self.primary)
		m.startManual(FailoverForce)
		m.mfEnd = end
	}
	m.mfEnd = max(m.mfEnd, end)
}
