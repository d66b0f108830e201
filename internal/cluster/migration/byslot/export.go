package byslot

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
)

// Export is the source's side of a job. It does nothing itself: Step says what must be
// done. Invariants:
//
//   - Writes are frozen exactly from ActFreeze to ActThaw.
//   - FAILOVER-GRANTED is sent at most once, while writes are frozen and after
//     everything before the freeze is sent.
//   - A pause that lasts too long ends the attempt, not the job. The target answers each PAUSED
//     once, and its answer to a pause that has ended never leads to a grant.
//   - After the grant writes go on only when the outcome is known, or when Hold has passed.
//     Hold counts from the grant or, if a successor of the target asks, from its question. The
//     grant then belongs to the successor, and messages from the old target are ignored.
type Export struct {
	Job
	lim Limits

	frozen    bool
	drained   bool  // PAUSED is sent
	lost      bool  // the connection was lost after the grant
	at        int64 // Mono of the last change of state
	heard     int64 // Mono of the last message
	grantedAt int64 // Mono: the time from which Hold counts
	replaced  bool  // with safe writes: this node has lost its role since it gave the slots
	successor bool  // Target is a node that has succeeded the original one
	probedAt  int64
	probing   bool
	cancelled bool // after the grant

	targetRetries bool  // the target understands RESUMED
	staleAnswer   bool  // the target has yet to answer the PAUSED of a pause that has ended
	timeouts      int   // pauses that have expired
	pausedAt      int64 // Mono: when the last pause began
	nextPauseAt   int64 // Mono: no pause begins earlier
	votersUntil   int64 // Mono: when to stop asking the voters; 0 until they are late for the first time
}

// restFactor is how many times as long as a failed pause writes run before the next one.
const restFactor = 3

// Reasons for Job.Waiting.
const (
	waitCatchUp  = "The target is catching up with the writes to the slots"
	waitAnswer   = "The target was not ready while writes were paused, so the handover will be tried again"
	waitReplicas = "The target's replicas have not confirmed the data yet"
)

// NewExport begins a job whose fields up to Created are set.
func NewExport(j Job, lim Limits, t Times) *Export {
	j.State, j.Created, j.Updated = Connecting, t.Wall, t.Wall
	return &Export{Job: j, lim: lim, at: t.Mono, heard: t.Mono}
}

// Frozen reports whether writes to the slots must wait.
func (x *Export) Frozen() bool { return x.frozen }

func (x *Export) become(t Times, s State) {
	x.State, x.Updated, x.at = s, t.Wall, t.Mono
}

// finish ends the job.
func (x *Export) finish(t Times, s State, why string) (acts []Action) {
	x.become(t, s)
	x.Message, x.Waiting = why, ""
	if !x.lost && s != Success && !x.foreign() { // Redis and Valkey treat the end of the connection as FINISH
		acts = append(acts, Action{ActSend, &Msg{Kind: MsgFinish, Name: x.Name, State: s, Text: why}})
	}
	if x.frozen {
		x.frozen = false
		acts = append(acts, Action{Kind: ActThaw})
	}
	return append(acts, Action{Kind: ActHangUp})
}

// Step handles an event and returns what must be done, in order.
func (x *Export) Step(t Times, ev Event) []Action {
	if x.State.Final() {
		return nil
	}
	if ev.Kind == EvMsg {
		x.heard, x.AckAt = t.Mono, t.Wall
	}
	if x.State == FailoverGranted {
		return x.granted(t, ev)
	}
	switch ev.Kind {
	case EvFail:
		return x.finish(t, Failed, ev.Text)
	case EvCancel:
		return x.finish(t, Cancelled, "")
	case EvLost:
		x.lost = true
		return x.finish(t, Failed, ev.Text)
	case EvOwner:
		if ev.Owner != OwnedBySource {
			return x.finish(t, Failed, errNotOwner)
		}
	case EvConnected:
		if x.State == Connecting {
			x.heard = t.Mono
			if x.become(t, SendingEstablish); ev.Flag {
				x.become(t, SendingAuth)
			}
		}
	case EvSent:
		switch x.State {
		case SendingAuth:
			x.become(t, ReadingAuth)
		case SendingEstablish:
			x.become(t, ReadingEstablish)
		}
	case EvReply:
		refused := strings.HasPrefix(ev.Text, "-")
		switch {
		case x.State == ReadingAuth && refused:
			return x.finish(t, Failed, "Failed to AUTH to target node: "+ev.Text[1:])
		case x.State == ReadingAuth:
			x.become(t, SendingEstablish)
		case x.State == ReadingEstablish && ev.Text == "-"+command.ErrSyntax && !x.Valkey && !x.Safe: // the target refuses CAPA
			x.Valkey = true
			x.become(t, SendingEstablish)
		case x.State == ReadingEstablish && refused:
			return x.finish(t, Failed, "Target node replied to SYNCSLOTS ESTABLISH with error: "+ev.Text[1:])
		case x.State == ReadingEstablish:
			x.become(t, WaitingToSnapshot)
			x.heard, x.AckAt = t.Mono, t.Wall
			return []Action{{ActSend, &Msg{Kind: MsgAck, Mark: x.mark(0)}}}
		}
	case EvAccepted:
		if x.State == Connecting {
			x.become(t, WaitingToSnapshot)
			x.heard, x.AckAt = t.Mono, t.Wall
			return []Action{{ActSend, &Msg{Kind: MsgAck, Mark: x.mark(0)}}}
		}
	case EvBegun:
		if x.State == WaitingToSnapshot {
			x.become(t, Snapshotting)
		}
	case EvWalked:
		if x.State == Snapshotting {
			x.become(t, Replicating)
			return []Action{{ActSend, &Msg{Kind: MsgEOF}}}
		}
	case EvLag:
		if x.State == WaitingToPause && !x.frozen && ev.Lag <= x.lim.PauseLag && t.Mono >= x.nextPauseAt {
			x.frozen = true
			return []Action{{Kind: ActFreeze}}
		}
	case EvFrozen:
		if x.State == WaitingToPause && x.frozen {
			x.become(t, FailoverPaused)
			x.pausedAt = t.Mono
		}
	case EvDrained:
		if x.State == FailoverPaused && !x.drained {
			x.drained = true
			return []Action{{ActSend, &Msg{Kind: MsgPaused}}}
		}
	case EvMsg:
		return x.message(t, ev.Msg)
	case EvTick:
		switch {
		case x.State == FailoverPaused && t.Mono-x.at > x.pause():
			return x.pauseExpired(t)
		case x.State != WaitingToSnapshot && t.Mono-x.heard > x.lim.Silence:
			return x.finish(t, Failed, errSilent)
		case x.State == WaitingToPause && !x.frozen && t.Mono-max(x.at, x.nextPauseAt) > x.lim.Pause:
			x.Waiting = waitCatchUp
		}
	}
	return nil
}

// pauseExpired resumes writes, and gives the next attempt more time. The protocols of Redis and Valkey
// have no second attempt.
func (x *Export) pauseExpired(t Times) []Action {
	if x.foreign() {
		return x.finish(t, Failed, errPauseOver)
	}

	x.timeouts++
	if !x.drained { // the target has not heard of this pause, so its request still stands
		return x.resume(t, WaitingToPause, waitCatchUp)
	}

	x.staleAnswer = true
	return x.resume(t, Replicating, waitAnswer)
}

// resume ends an attempt at the hand-over.
func (x *Export) resume(t Times, next State, why string) []Action {
	x.become(t, next)
	x.Waiting = why
	x.frozen, x.drained = false, false
	x.nextPauseAt = t.Mono + restFactor*min(t.Mono-x.pausedAt, x.lim.MaxPause)
	return []Action{{Kind: ActThaw}}
}

// lateAnswer handles the target's answer to a pause that has ended.
func (x *Export) lateAnswer(t Times, answer Kind) []Action {
	x.staleAnswer = false
	switch {
	case answer == MsgResume:
		return nil
	case !x.targetRetries:
		return x.finish(t, Failed, errPauseOver)
	}
	return []Action{{ActSend, &Msg{Kind: MsgResumed}}}
}

// mark returns the argument of an ACK to this target.
func (x *Export) mark(n int64) int64 {
	if x.Valkey {
		return noMark
	}
	return n
}

func (x *Export) pause() int64 {
	if x.foreign() {
		return x.lim.ValkeyPause
	}
	return min(x.lim.Pause<<min(x.timeouts, 16), x.lim.MaxPause)
}

func (x *Export) message(t Times, m *Msg) []Action {
	if x.staleAnswer && (m.Kind == MsgResume || m.Kind == MsgFailover) {
		return x.lateAnswer(t, m.Kind)
	}

	switch m.Kind {
	case MsgAck:
	case MsgCapa:
		x.targetRetries = x.targetRetries || m.Retry
	case MsgPause:
		if x.State != Replicating || x.staleAnswer {
			return x.finish(t, Failed, "Target node asked for a pause out of turn")
		}
		x.become(t, WaitingToPause)
	case MsgResume:
		if x.State != FailoverPaused || !x.drained {
			return x.finish(t, Failed, "Target node ended the pause out of turn")
		}
		return x.resume(t, Replicating, waitAnswer)
	case MsgFailover:
		if x.State != FailoverPaused || !x.drained {
			return x.finish(t, Failed, "Target node asked for a failover out of turn")
		}
		x.become(t, FailoverGranted)
		x.grantedAt, x.probedAt = t.Mono, t.Mono
		if x.Safe {
			return []Action{{Kind: ActGive}}
		}
		return []Action{{ActSend, &Msg{Kind: MsgGranted}}}
	case MsgFinish:
		if m.State == Success { // it cannot have taken what was not granted
			return x.finish(t, Failed, "Target node finished out of turn")
		}
		return x.finish(t, Failed, ended("Target node", m))
	default:
		return x.finish(t, Failed, "Target node sent an unexpected message")
	}
	return nil
}

// Inherit handles the question of a node that has succeeded the target and has received
// everything. If it returns true, that node may take the slots within GrantTTL of its
// question.
func (x *Export) Inherit(t Times, successor string) bool {
	if x.State != FailoverGranted || t.Mono-x.at > x.lim.HoldAll {
		return false
	}
	x.Target, x.successor, x.lost = successor, true, true
	x.grantedAt = t.Mono
	x.lim.Hold = max(x.lim.Hold, x.lim.HoldAll/2) // the successor counts on this, whatever a task's write pause timeout is
	return true
}

// granted handles events once the target may take the slots. Neither a command nor a
// failure here can take back the grant.
func (x *Export) granted(t Times, ev Event) []Action {
	if x.Safe {
		return x.given(t, ev)
	}
	switch ev.Kind {
	case EvOwner:
		switch ev.Owner {
		case OwnedByTarget:
			return x.finish(t, Success, "")
		case OwnedByOther:
			return x.finish(t, Failed, errNotOwner)
		}
	case EvMsg:
		if ev.Msg.Kind == MsgFinish && ev.Msg.State != Success && !x.successor {
			return x.notTaken(t, ended("Target node", ev.Msg))
		}
	case EvLost:
		x.lost = true
		if x.foreign() && !x.probing {
			// A Valkey has ended the job, and announces its claim at the next turn of its
			// event loop: at once if a question arrives, otherwise after 100 ms.
			x.probing = true
			return []Action{{Kind: ActProbe}}
		}
	case EvCancel:
		if !x.foreign() { // a probe ends the job at a target that has not begun its claim
			x.cancelled, x.lost = true, true
		}
	case EvProbed:
		x.probing, x.probedAt = false, t.Mono
		if ev.Text == probeNever && ev.Node == x.Target {
			return x.notTaken(t, "Connection lost to target node")
		}
	case EvTick:
		switch {
		case t.Mono-x.grantedAt > x.lim.Hold:
			// Valkey and Redis take them whenever they read the grant, and a Skein target may have
			// saved a claim that nobody has heard yet.
			return append([]Action{{Kind: ActRevoke}}, x.finish(t, Failed, "Target node did not take the slots in time")...)
		case !x.lost && t.Mono-x.grantedAt > x.patience():
			x.lost = true // the target is silent: ask over another connection
			fallthrough
		case x.lost && !x.probing && t.Mono-x.probedAt >= x.lim.ProbeEach:
			x.probing = true
			return []Action{{Kind: ActProbe}}
		}
	}
	return nil
}

// patience returns how long after the grant the source asks the target for the outcome.
func (x *Export) patience() int64 {
	if x.foreign() || x.lim.Patience == 0 {
		return x.lim.GrantTTL
	}
	return min(x.lim.Patience, x.lim.GrantTTL)
}

// notTaken ends a job whose target has said that it will not use the grant.
func (x *Export) notTaken(t Times, why string) []Action {
	if x.cancelled {
		return x.finish(t, Cancelled, "")
	}
	return x.finish(t, Failed, errUnpaused+". "+why)
}

// given replaces granted when safe writes are on. The cluster then completes the transfer, whatever
// happens to the target and to this node. Clients wait for Hold at most, and are refused after that.
func (x *Export) given(t Times, ev Event) []Action {
	switch ev.Kind {
	case EvLost:
		x.lost = true
	case EvFail:
		x.replaced = x.replaced || ev.Text == errRoleLost
	case EvCancel:
		x.cancelled = true
	case EvPending:
		return x.notGiven(t, ev.Text)
	case EvGiven:
		if !ev.Flag {
			return x.finish(t, Failed, ev.Text)
		}
	case EvOwner:
		if ev.Owner == OwnedByTarget {
			return x.finish(t, Success, "")
		}
	case EvTick:
		switch late := t.Mono-x.grantedAt > x.lim.Hold; {
		case late && x.replaced: // this node's successor has the slots, and decides for the source
			return x.finish(t, Failed, errRoleLost)
		case late && x.frozen:
			x.frozen = false
			return []Action{{Kind: ActThaw}}
		}
	}
	return nil
}

// notGiven ends an attempt in which this node could not propose to give the slots.
func (x *Export) notGiven(t Times, why string) []Action {
	if x.votersUntil == 0 {
		x.votersUntil = t.Mono + x.lim.Silence
	}

	switch {
	case x.cancelled:
		return x.finish(t, Cancelled, "")
	case x.lost || x.replaced || !x.targetRetries || t.Mono > x.votersUntil:
		return x.finish(t, Failed, why)
	}
	return append(x.resume(t, Replicating, why), Action{ActSend, &Msg{Kind: MsgResumed}})
}
