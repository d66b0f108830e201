package byslot

import "strings"

// State says how far a job has come.
type State uint8

// The states.
const (
	// States of the source, in order.
	Connecting State = iota
	SendingAuth
	ReadingAuth
	SendingEstablish
	ReadingEstablish
	WaitingToSnapshot
	Snapshotting
	Replicating
	WaitingToPause
	FailoverPaused
	FailoverGranted // of both sides
	// States of the target, in order.
	WaitingForAck
	ReceivingSnapshot
	WaitingForPaused
	FailoverRequested
	CleaningUp
	// State of a replica of the target.
	OnPrimary
	// Final states.
	Success
	Cancelled
	Failed
)

var stateNames = [...]string{"connecting", "sending-auth-command", "reading-auth-response", "sending-establish-command", "reading-establish-response",
	"waiting-to-snapshot", "snapshotting", "replicating", "waiting-to-pause", "failover-paused", "failover-granted",
	"waiting-for-ack", "receiving-snapshot", "waiting-for-paused", "failover-requested", "cleaning-up", "occurring-on-primary",
	"success", "cancelled", "failed"}

func (s State) String() string { return stateNames[s] }

// Final reports whether the job is over.
func (s State) Final() bool { return s >= Success }

// stateByName returns the final state with the given name, and a state that is not final
// for any other name. In FINISH Valkey writes them in capitals.
func stateByName(name string) State {
	for s := Success; s <= Failed; s++ {
		if strings.EqualFold(s.String(), name) {
			return s
		}
	}
	return Connecting
}

// Times are readings in milliseconds of a clock that only goes forward, for limits, and of
// the wall clock, for people.
type Times struct{ Mono, Wall int64 }

// Job is what both sides and GETSLOTMIGRATIONS know about a migration.
type Job struct {
	Name     string
	Import   bool
	Slots    Slots
	Source   string // node ids
	Target   string
	Created  int64 // Unix ms, like the next two
	Updated  int64 // when the state changed
	AckAt    int64 // when the other side was last heard
	State    State
	Message  string // why it failed
	Waiting  string // why the hand-over is delayed; "" once the job has ended
	OnlySeen bool   // this node is only a replica of the target
	Valkey   bool   // the other side knows only Valkey's messages
	Redis    bool   // the two sides use Redis's messages (task.go)
	Safe     bool   // cluster-safe-writes is on, at both sides
	Task     string // id of the task of which the job is an attempt; "" for CLUSTER MIGRATESLOTS
}

// foreign reports whether the job uses Redis's or Valkey's protocol, without Skein's additional
// messages.
func (j *Job) foreign() bool { return j.Valkey || j.Redis }

// Limits are the times in milliseconds and the sizes in bytes that the machines obey.
type Limits struct {
	Silence   int64 // a migration fails after so long without a byte from the other side
	Pause     int64 // how long writes wait at first for the target to ask for the slots
	MaxPause  int64 // ... and at most, in later attempts
	GrantTTL  int64 // how long after asking for the slots the target may take them
	Hold      int64 // how long after the grant the source waits at most for the outcome
	HoldAll   int64 // ... and how long in total, if successors of the target ask meanwhile
	PauseLag  int64 // writes are stopped when no more than this is still to be run
	Patience  int64 // how long after the grant the source asks a Skein target to give up; 0: GrantTTL
	ProbeEach int64 // time between two probes

	// How long the target waits for its replicas to have what it received. Replicas is the
	// limit before it lets the source stop writes. After that it waits twice as long as the
	// replicas needed before, but within PausedReplicas and PausedReplicasMax. If that is
	// not enough, it lets writes go on and begins again, for Replicas in total. With safe writes it cannot
	// do without the replicas, so it keeps trying, and doubles the wait up to MaxPause.
	Replicas, PausedReplicas, PausedReplicasMax int64

	// Limits for a job with a Valkey. A Valkey target never asks the source to resume writes, so they are
	// paused for longer before the migration fails. A Valkey source does not resume writes when this
	// node's replicas are late, but does so by itself 2 s after it was asked for the slots. It also grants
	// the slots after a stall in which it was replaced, so its grant is valid for only half the node
	// timeout. Each side must hear from the other once in AckEach.
	ValkeyPause, ValkeyReplicas, ValkeyGrantTTL, AckEach int64
}

// limits returns the limits for a given repl-timeout and node timeout.
func limits(silence, nodeTimeout int64) Limits {
	hold := 2000 + 2*nodeTimeout
	ttl := min(1500, nodeTimeout/2)
	return Limits{Silence: silence, Pause: 1000, MaxPause: 5000, GrantTTL: 2000, Hold: hold, HoldAll: 2 * hold, PauseLag: 128 << 10, ProbeEach: 100,
		Replicas: min(silence/4, 5000), PausedReplicas: 25, PausedReplicasMax: 100,
		ValkeyPause: 5000, ValkeyReplicas: ttl / 3, ValkeyGrantTTL: ttl, AckEach: 1000}
}

// Owner says who owns the slots of a job, as far as this node knows.
type Owner uint8

// The owners, in the same terms for the source and the target.
const (
	OwnedBySource Owner = iota
	OwnedByTarget
	OwnedByOther
)

// EventKind is what happened to a job.
type EventKind uint8

// The events, each with the fields of Event that it uses.
const (
	EvConnected  EventKind = iota // Flag: there is a password to send
	EvSent                        // the command of a sending state is written
	EvReply                       // Text: one line of the target's reply
	EvAccepted                    // source: the target has connected, instead of the three above
	EvBegun                       // the cut is made
	EvWalked                      // every record is sent
	EvLag                         // Lag: number of bytes that the target has not run yet
	EvFrozen                      // writes have stopped
	EvDrained                     // ... and everything up to that point is sent
	EvMsg                         // Msg: from the other side
	EvHeard                       // target: the source has sent anything else
	EvOwner                       // Owner: by the present view
	EvLost                        // the connection is gone. Text: why
	EvClosed                      // target: nothing from the connection is running any more
	EvCancel                      // by command
	EvFail                        // Text: why
	EvProbed                      // Text: the answer of Node
	EvTaken                       // target: it owns the slots
	EvRefused                     // target: they could not be taken. Text: why
	EvCleaned                     // target: what it had received is deleted
	EvReplicated                  // target: its replicas have what was received (Flag), or the wait is over
	EvAwaited                     // target: the cluster knows that the slots are to come (Flag), or not. Text: why
	EvGiven                       // source: the slots are the target's (Flag), or stay. Text: why
	EvPending                     // the voters have not agreed yet, after ActAwait or ActGive. Text: why
	EvWithdrawn                   // target: ActTake has ended because the source has resumed writes
	EvTick
)

// Event is an input to a machine.
type Event struct {
	Kind  EventKind
	Text  string
	Node  string
	Msg   *Msg
	Lag   int64
	Owner Owner
	Flag  bool
}

// ActionKind is what a machine wants done.
type ActionKind uint8

// The actions. Some are followed by events.
const (
	ActSend     ActionKind = iota // Msg, to the other side
	ActFreeze                     // source: stop writes; then EvFrozen, EvDrained
	ActThaw                       // source: let them go on
	ActRevoke                     // source: before ActThaw: the target must not get the slots any more
	ActHangUp                     // close the connection
	ActProbe                      // source: ask over a new connection; then EvProbed
	ActTake                       // target: claim the slots; then EvTaken, EvRefused or EvWithdrawn
	ActShow                       // target: the slots are no longer hidden
	ActClean                      // target: delete what was received; then EvCleaned
	ActAnnounce                   // target: Msg, to its replicas
	ActReplicas                   // target: wait for its replicas, for ReplicaWait at most; then EvReplicated
	ActAwait                      // target: tell the cluster that the slots are to come; then EvAwaited
	ActGive                       // source: stop reads as well and give the slots; then EvGiven or EvPending
)

// Action is an output of a machine.
type Action struct {
	Kind ActionKind
	Msg  *Msg
}

// Answers to a probe, and to a successor's question.
const (
	probeTaken = "TAKEN" // the target owns the slots
	probeNever = "NEVER" // the target does not own the slots, and this job will not change that
	probeWait  = "WAIT"  // it is taking them now, or its successor may be; ask again

	inheritGranted = "GRANTED" // take them within GrantTTL of the question
	inheritTaken   = "TAKEN"   // the successor's shard already owns them
	inheritNever   = "NEVER"   // the source keeps them
)

// ended returns the message for a job that the other side has ended. If it was cancelled there, it
// counts as failed here.
func ended(who string, m *Msg) string {
	lost := "Connection lost to " + strings.ToLower(who)
	switch {
	case m.Text != "":
		return lost + ". " + who + ": " + m.Text
	case m.State == Cancelled:
		return lost + ". " + who + " has cancelled the migration"
	}
	return lost
}
