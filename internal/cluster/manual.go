package cluster

// Manual failover. A replica asks its primary with MFSTART. The primary has its writes
// paused. Once the driver reports that no write can enter the log any more, the primary's
// headers carry PAUSED with the final offset. The replica catches up with that offset and
// then stands for election at once. From then on writes stay paused until a role changes or
// the time runs out, since the replica may already have all votes.

// manualFailover is a manual failover in progress.
type manualFailover struct {
	mfEnd      Millis // deadline, 0 = none
	mfReplica  *node  // primary side: the replica that asked
	mfPaused   bool   // primary side: writes are paused, headers say so
	mfPromised bool   // primary side: some header has said so since writes were paused
	mfPauseID  uint64 // primary side: the PauseWrites in flight
	mfLink     *link  // primary side: where MFSTART came in
	mfCanStart bool   // replica side: the offset is reached, or FORCE
	mfOffset   uint64 // replica side: the primary's offset while paused
	mfUnasked  bool   // replica side: MFSTART is still to be sent
	mfHasOffs  bool
	mfForceAt  Millis // replica side: when it stops waiting for the primary (forceSafely); 0 = never
	mfEpoch    uint64 // replica side: the primary serves nobody in the terms up to this one
}

// startManual begins a manual failover on a replica.
func (m *Machine) startManual(mode FailoverMode) {
	m.resetManualFailover()
	if mode == FailoverTakeover {
		if m.cfg.SafeWrites {
			m.event(LevelWarn, "taking over without votes: acknowledged writes may be missing", m.self.primary)
		} else {
			m.event(LevelInfo, "taking over without votes", m.self.primary)
		}
		m.bumpEpoch()
		m.promote()
		m.seize("CLUSTER FAILOVER TAKEOVER")
		return
	}
	m.mfEnd = m.now.Mono + m.cfg.ManualFailoverTimeout
	m.viewChanged = true
	if mode == FailoverForce {
		m.event(LevelInfo, "forced manual failover", m.self.primary)
		m.mfCanStart = true
		m.authTime, m.authSent = 0, false
		m.todo |= todoManual
		return
	}
	m.mfUnasked = true
	m.askToPause()
}

// askToPause sends MFSTART once. With safe writes it waits until self is in the in-sync set, which
// does not change while the primary pauses.
func (m *Machine) askToPause() {
	if m.mfUnasked && m.mayStand() == "" {
		m.mfUnasked = false
		m.event(LevelInfo, "manual failover: asking the primary to pause", m.self.primary)
		m.send(m.self.primary.out, m.header(TypeMFStart))
	}
}

// recvMFStart pauses writes for a replica that wants to take over.
func (m *Machine) recvMFStart(l *link, sender *node, msg *Message) {
	if msg.ReplicaOf == m.self.id && sender.primary != m.self {
		// It has only just become our replica and no PING has said so, but this header
		// does.
		m.takeRole(sender, msg)
	}
	if !sender.isReplica() || sender.primary != m.self {
		return
	}
	if m.cfg.SafeWrites && !m.complete() && m.holdsRestoredFiles() {
		m.recovery.declined = true // self hands over as after any loss of data
		return
	}
	if m.mfReplica == nil { // else writes stay paused: an earlier replica may still win
		m.resetManualFailover()
	}
	m.lastTask++
	m.mfPaused = false
	m.mfEnd = m.now.Mono + m.cfg.ManualFailoverTimeout
	m.mfReplica = sender
	m.mfPauseID = m.lastTask
	m.mfLink = l
	m.viewChanged = true
	m.event(LevelInfo, "manual failover: pausing writes for a replica", sender)
	m.task(PauseWrites{ID: m.mfPauseID, Until: m.now.Mono + 2*m.cfg.ManualFailoverTimeout, All: m.cfg.SafeWrites})
}

// paused is called when PauseWrites has taken effect and the offset is final.
func (m *Machine) paused(id uint64) {
	if m.mfReplica == nil || id != m.mfPauseID || m.mfPaused {
		return
	}
	m.mfPaused, m.mfPromised = true, true
	m.lead.released = true
	m.viewChanged = true
	m.sendGossip(m.mfLink, TypePing)
}

// manualStep lets a replica go ahead once it has all data of the paused primary. It may
// have more than the announced offset: what enters the stream after the pause is not a
// client's write (a GETACK, deleted keys of a slot).
func (m *Machine) manualStep() {
	m.askToPause()
	m.forceWhenDue()
	if m.mfEnd == 0 || m.mfCanStart || !m.mfHasOffs || m.local.ReplOffset < m.mfOffset {
		return
	}
	m.mfCanStart = true
	m.authTime, m.authSent = 0, false
	m.event(LevelInfo, "manual failover: all data received", m.self.primary)
}

// resetManualFailover ends a manual failover on either side.
func (m *Machine) resetManualFailover() {
	if m.mfEnd == 0 {
		return
	}
	if m.mfReplica != nil {
		m.task(ResumeWrites{Lapsed: m.takeLeadBack()})
	}
	m.mfEnd = 0
	m.mfReplica, m.mfLink = nil, nil
	m.mfPaused, m.mfPromised = false, false
	m.mfCanStart, m.mfUnasked, m.mfForceAt = false, false, 0
	m.mfHasOffs, m.mfOffset, m.mfEpoch = false, 0, 0
	m.viewChanged = true
}
