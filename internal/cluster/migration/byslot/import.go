package byslot

// Import is the target's side of a job. Invariants:
//
//   - The slots are taken only if FAILOVER-GRANTED came within GrantTTL of the request, and
//     if nothing else has ended the job before.
//   - The target first waits, within limits, until its replicas have the data and know that
//     the slots are being taken. Otherwise, if the target died just then, the data would be
//     lost with it, or its successor would delete them. The source's writers do not wait for a
//     slow replica: they go on, and the hand-over begins again. If replicas that have kept up
//     so far do not confirm the last message, the job fails: the target may just have been cut
//     off, and its claim would then compete with their election.
//   - If the source answers the request with RESUMED, the target keeps its copy and begins the
//     hand-over again.
//   - A job that ends in another way deletes what it received, once nothing from its
//     connection is running any more. Only then is it over.
type Import struct {
	Job
	lim Limits

	closed   bool  // nothing from the connection is running any more
	unheard  bool  // the job has failed in a way that the death of the source would explain
	taking   bool  // the claim is being made
	followed bool  // the replicas had everything when the slots were asked for
	next     Kind  // what to send or do once the replicas have everything; MsgNone: nothing
	waitAt   int64 // Mono: when that wait began
	wait     int64 // ... and how long it may last
	waited   int64 // duration of the last wait for replicas; 0 if it timed out
	begunAt  int64 // Mono: when the first one began
	askedAt  int64 // Mono of REQUEST-FAILOVER
	until    int64 // Mono: with Redis's messages, the end of the time in which the slots may be taken
	heard    int64 // Mono of the last message
	ackedAt  int64 // Mono of the last ACK
	outcome  State // state after cleaning up

	// With safe writes.
	missed    int64  // the last limit that the replicas have missed during a pause
	withdrawn bool   // RESUMED has come while taking is set
	deferred  *Event // what would have ended the job while taking was set
}

// NewImport begins a job whose fields up to Created are set. The caller has
// hidden the slots.
func NewImport(j Job, lim Limits, t Times) *Import {
	j.Import, j.State, j.Created, j.Updated, j.AckAt = true, WaitingForAck, t.Wall, t.Wall, t.Wall
	return &Import{Job: j, lim: lim, heard: t.Mono}
}

func (i *Import) become(t Times, s State) { i.State, i.Updated = s, t.Wall }

// Taking reports whether the node is taking the slots, which can no longer be stopped.
func (i *Import) Taking() bool { return i.taking }

// Withdrawn reports whether ActTake waits in vain, because the source has resumed writes.
func (i *Import) Withdrawn() bool { return i.withdrawn }

// TakeUntil returns the time (Mono) after which the slots may no longer be taken. The
// source may serve writes again much later, but this node may have been paused meanwhile.
func (i *Import) TakeUntil() int64 {
	switch {
	case i.Redis:
		return i.until
	case i.Valkey:
		return i.askedAt + i.lim.ValkeyGrantTTL
	}
	return i.askedAt + i.lim.GrantTTL
}

// ReplicaWait returns the time limit of ActReplicas. short says that writes at the source are paused
// meanwhile. The limit is then lower, because the replicas have already had time to catch up.
func (i *Import) ReplicaWait() (millis int64, short bool) { return i.wait, i.next != MsgPause }

// await starts a wait for the replicas, after which next follows.
func (i *Import) await(t Times, next Kind) []Action {
	switch i.next = next; next {
	case MsgPause:
		i.wait = i.begunAt + i.lim.Replicas - t.Mono
		if i.Safe {
			i.wait = i.lim.MaxPause
		}
	case MsgFailover:
		if i.wait = i.lim.Pause; i.Redis {
			break
		}
		if i.wait = i.lim.ValkeyReplicas; i.Valkey {
			break
		}
		i.wait = min(max(2*i.waited, i.lim.PausedReplicas), i.lim.PausedReplicasMax)
		if i.Safe && i.missed > 0 {
			i.wait = min(2*max(i.waited, i.missed), i.lim.MaxPause)
		}
	default:
		if i.wait = i.lim.PausedReplicas / 4; i.followed {
			i.wait = (i.TakeUntil() - t.Mono) / 2 // the other half is for the claim
		}
	}
	i.waitAt = t.Mono
	return []Action{{Kind: ActReplicas}}
}

// replicated ends that wait, whether the replicas were in time or not.
func (i *Import) replicated(t Times, inTime bool) []Action {
	next := i.next
	i.next, i.waited = MsgNone, 0
	if inTime {
		i.waited, i.Waiting = t.Mono-i.waitAt, ""
	} else {
		i.Waiting = waitReplicas
	}
	switch next {
	case MsgNone:
		return nil
	case MsgPause:
		if i.Safe && !inTime { // no pause would be long enough
			return i.await(t, MsgPause)
		}
		// A pause cannot be taken back in Redis's protocol, so the replicas must follow closely.
		if i.Redis && i.waited > 2*i.lim.PausedReplicasMax && t.Mono-i.begunAt < i.lim.Replicas {
			return i.await(t, MsgPause)
		}
	case MsgTaking:
		if i.late(t) {
			return i.giveUp(t, Failed, errLateGrant)
		}
		if i.followed && !inTime {
			return i.giveUp(t, Failed, errReplicasLate)
		}
		i.taking = true
		return []Action{{Kind: ActTake}}
	case MsgFailover:
		if !inTime && !i.foreign() && (i.Safe || t.Mono-i.begunAt < i.lim.Replicas) {
			i.missed = i.wait
			return append([]Action{{ActSend, &Msg{Kind: MsgResume}}}, i.await(t, MsgPause)...)
		}
		if !inTime && i.Redis { // a task is tried again
			return i.giveUp(t, Failed, errReplicasLate)
		}
		i.become(t, FailoverRequested)
		i.askedAt, i.followed = t.Mono, inTime
		if i.Safe { // from here on only the source's shard knows the outcome
			i.taking = true
			return []Action{{Kind: ActTake}}
		}
	}
	return []Action{{ActSend, &Msg{Kind: next}}}
}

const (
	errLateGrant    = "Source node did not grant the failover in time"
	errReplicasLate = "Replicas of the target do not have everything in time"
	errOutOfTurn    = "Source node sent a message out of turn"
)

// late reports whether it is too late to use a grant.
func (i *Import) late(t Times) bool { return t.Mono > i.TakeUntil() }

// giveUp ends a job without taking the slots.
func (i *Import) giveUp(t Times, s State, why string) (acts []Action) {
	if i.State == FailoverGranted { // before the source hears that its writers may go on
		acts = append(acts, Action{ActAnnounce, &Msg{Kind: MsgTaking, Name: i.Name}})
	}
	i.become(t, CleaningUp)
	i.outcome, i.Message, i.Waiting = s, why, ""
	if i.closed {
		return append(acts, Action{Kind: ActClean})
	}
	if !i.foreign() { // Redis and Valkey treat the end of the connection as FINISH
		acts = append(acts, Action{ActSend, &Msg{Kind: MsgFinish, Name: i.Name, State: s, Text: why}})
	}
	return append(acts, Action{Kind: ActHangUp})
}

// Step handles an event and returns what must be done, in order.
func (i *Import) Step(t Times, ev Event) []Action {
	if i.State.Final() {
		return nil
	}
	if ev.Kind == EvMsg || ev.Kind == EvHeard {
		i.heard, i.AckAt = t.Mono, t.Wall
	}
	if ev.Kind == EvClosed {
		i.closed = true
	}
	switch {
	case i.State == CleaningUp:
		switch ev.Kind {
		case EvClosed:
			return []Action{{Kind: ActClean}}
		case EvCleaned:
			i.become(t, i.outcome)
			return []Action{{ActAnnounce, &Msg{Kind: MsgFinish, Name: i.Name, State: i.State, Text: i.Message}}}
		}
		return nil
	case i.taking:
		switch ev.Kind {
		case EvTaken:
			i.taking, i.Waiting = false, ""
			i.become(t, Success)
			done := &Msg{Kind: MsgFinish, Name: i.Name, State: Success}
			if i.foreign() { // a Valkey would take FINISH as a sign that its writers may go on
				return []Action{{Kind: ActShow}, {ActAnnounce, done}}
			}
			return []Action{{Kind: ActShow}, {ActAnnounce, done}, {ActSend, done}}
		case EvRefused:
			i.taking = false
			return i.giveUp(t, Failed, ev.Text)
		}
		if i.Safe {
			return i.requested(t, ev)
		}
		return nil
	}
	switch ev.Kind {
	case EvFail:
		return i.giveUp(t, Failed, ev.Text)
	case EvCancel:
		i.unheard = t.Mono-i.heard > 2*i.lim.AckEach
		return i.giveUp(t, Cancelled, "")
	case EvClosed, EvLost:
		i.unheard = true
		return i.giveUp(t, Failed, "Connection lost to source node")
	case EvOwner:
		if ev.Owner != OwnedBySource {
			i.unheard = true
			return i.giveUp(t, Failed, "Slots are no longer owned by source node")
		}
	case EvTick:
		switch {
		case t.Mono-i.heard > i.lim.Silence:
			i.unheard = true
			return i.giveUp(t, Failed, errSilent)
		case i.foreign() && i.State == FailoverRequested && i.late(t): // a Skein may still answer RESUMED
			i.unheard = true
			return i.giveUp(t, Failed, errLateGrant)
		case i.foreign() && i.State != WaitingForAck && t.Mono-i.ackedAt >= i.lim.AckEach:
			return i.ack(t, noMark)
		}
	case EvHeard:
		if !i.foreign() && i.State != WaitingForAck && t.Mono-i.ackedAt >= min(i.lim.AckEach, i.lim.Silence/4) {
			return i.ack(t, noMark) // the next mark may be behind a large key
		}
	case EvPending:
		i.Waiting = ev.Text
	case EvReplicated:
		return i.replicated(t, ev.Flag)
	case EvAwaited:
		if !ev.Flag {
			return i.giveUp(t, Failed, ev.Text)
		}
		i.begunAt = t.Mono
		return i.await(t, MsgPause)
	case EvMsg:
		return i.message(t, ev.Msg)
	}
	return nil
}

// requested handles events, with safe writes, after the target has asked for the slots. It must keep the
// data until it knows that the source has not given them.
func (i *Import) requested(t Times, ev Event) []Action {
	switch ev.Kind {
	case EvFail, EvCancel, EvClosed, EvLost:
		if i.deferred == nil {
			i.deferred = new(ev)
		}
	case EvMsg:
		switch ev.Msg.Kind {
		case MsgAck:
			return i.ack(t, ev.Msg.Mark)
		case MsgResumed:
			i.withdrawn = true
		}
	case EvWithdrawn:
		i.taking, i.withdrawn = false, false
		if i.deferred != nil {
			return i.Step(t, *i.deferred)
		}
		return i.tryAgain(t)
	}
	return nil
}

// tryAgain begins the hand-over anew after RESUMED.
func (i *Import) tryAgain(t Times) []Action {
	i.become(t, WaitingForPaused)
	i.begunAt = t.Mono
	return i.await(t, MsgPause)
}

// ack answers the source. A Valkey source sends nothing that needs an answer during its snapshot, so
// the ACK then serves as a keepalive.
func (i *Import) ack(t Times, mark int64) []Action {
	i.ackedAt = t.Mono
	return []Action{{ActSend, &Msg{Kind: MsgAck, Mark: mark}}}
}

func (i *Import) message(t Times, m *Msg) []Action {
	switch m.Kind {
	case MsgCapa:
		return nil
	case MsgAck:
		if i.State == WaitingForAck {
			i.become(t, ReceivingSnapshot)
			if !i.foreign() {
				return append(i.ack(t, m.Mark), Action{ActSend, &Msg{Kind: MsgCapa, Retry: true}})
			}
		}
		return i.ack(t, m.Mark)
	case MsgEOF:
		if i.State == ReceivingSnapshot {
			i.become(t, WaitingForPaused)
			i.begunAt = t.Mono
			if i.Safe {
				return []Action{{Kind: ActAwait}}
			}
			return i.await(t, MsgPause)
		}
	case MsgPaused:
		if i.State == WaitingForPaused && i.next == MsgNone {
			i.until = t.Mono + m.Left
			return i.await(t, MsgFailover)
		}
	case MsgResumed:
		if i.State == FailoverRequested {
			return i.tryAgain(t)
		}
	case MsgGranted:
		if i.State == FailoverRequested {
			if i.late(t) {
				return i.giveUp(t, Failed, errLateGrant)
			}
			i.become(t, FailoverGranted)
			left := i.askedAt + i.lim.Hold - t.Mono // counted from the request, as the source granted it later
			return append([]Action{{ActAnnounce, &Msg{Kind: MsgTaking, Name: i.Name, Left: left}}}, i.await(t, MsgTaking)...)
		}
	case MsgFinish:
		if m.State != Success {
			return i.giveUp(t, Failed, ended("Source node", m))
		}
	}
	return i.giveUp(t, Failed, errOutOfTurn)
}
