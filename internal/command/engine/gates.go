package engine

import "github.com/skeindb/skein/internal/command"

// Gates are conditions of the whole server under which some commands are refused or wait.
// They are bits of one word, so that while all is well a command pays for one load only.
const (
	GateLoading     = 1 << iota // a data set is being loaded
	GateReplica                 // this node is a replica
	GateReadOnly                // ... and refuses writes (replica-read-only)
	GateStale                   // ... and its link is down, with replica-serve-stale-data no
	GateOOM                     // memory is over maxmemory and cannot be freed
	GateMisconf                 // the last save failed, or the AOF cannot be written
	GateMinReplicas             // fewer good replicas than min-replicas-to-write
	GatePauseWrite              // CLIENT PAUSE, failover
	GatePauseAll
	GateCheckOOM // maxmemory is set: check memory before commands that may use more
	GateStall    // DEBUG SLEEP: nothing runs
	GateFrozen   // writes to some slots wait (freeze.go)
	// GateRecovery: this node has restarted, and a replica may have newer data
	// (package recovery). It refuses the same commands as GateLoading, except for CLUSTER
	// FAILOVER, with which an operator can end the wait.
	GateRecovery
	// GateBusy: a script has been running for longer than busy-reply-threshold. Commands
	// that want its keys get a BUSY error.
	GateBusy
	// GateImport: another server's data is being brought here, and only the client that
	// brings it decides what has expired (import-mode).
	GateImport
	// GateAsyncLoading: a snapshot arrives while the old data is served. It refuses the commands
	// that are marked NoAsyncLoading.
	GateAsyncLoading
	// GateOtherData: a snapshot of another history arrives. It refuses the same commands as
	// GateLoading, but the old data is whole, and is served again if the snapshot fails.
	GateOtherData
	// GateUnconfirmed: with safe writes, this replica has writes that may still be lost, and no
	// link on which its primary could confirm them. It refuses reads without keys.
	GateUnconfirmed
	// GateStuck: a lock has been held for far too long (stuck.go). It refuses only PING.
	GateStuck
	// GateCatchUp: this node has restarted, and is fetching the definitions that it has missed. Commands on
	// data wait for CaughtUp.
	GateCatchUp
	// GatePauseDB: the writes to some databases wait (pausedb.go).
	GatePauseDB
)

// SetGate opens or closes a gate. If running commands must not miss the change, the caller
// holds the global lock.
func (e *Engine) SetGate(gate uint32, closed bool) {
	if closed {
		e.gates.Or(gate)
	} else {
		e.gates.And(^gate)
	}
}

// Gate reports whether any of the given gates is closed.
func (e *Engine) Gate(gates uint32) bool { return e.gates.Load()&gates != 0 }

// The sources that may report that the data set cannot be kept on disk. The first of them
// with an error gives the reply.
const (
	MisconfRDB = iota
	MisconfAOF
	MisconfLoad
	MisconfSources
)

// SetMisconf closes the gate for writes after a persistence error of one source; text is
// the reply. An empty text means that this source is well again; the gate opens once all
// are.
func (e *Engine) SetMisconf(source int, text string) {
	if text != "" {
		e.misconf[source].Store(&text)
	} else {
		e.misconf[source].Store(nil)
	}
	// With concurrent calls, the one that checks last leaves the gate in the right state.
	for closed := e.misconfText() != nil; ; {
		e.SetGate(GateMisconf, closed)
		if now := e.misconfText() != nil; now == closed {
			return
		} else {
			closed = now
		}
	}
}

// misconfText returns the reply to writes while the data set cannot be kept, nil when it
// can.
func (e *Engine) misconfText() *string {
	for i := range e.misconf {
		if p := e.misconf[i].Load(); p != nil {
			return p
		}
	}
	return nil
}

// Error replies, without the leading dash (documented texts).
const (
	errNoAuth      = "NOAUTH Authentication required."
	errBusy        = command.ErrBusy
	ErrLoading     = "LOADING Redis is loading the dataset in memory"
	errRecovery    = "LOADING This primary is checking whether a replica has newer data. See cluster_state_reason in its CLUSTER INFO"
	errReadOnly    = "READONLY You can't write against a read only replica."
	errMasterDown  = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	errOOM         = "OOM command not allowed when used memory > 'maxmemory'."
	errNoReplicas  = "NOREPLICAS Not enough good replicas to write."
	errNoMultiCmd  = "ERR Command not allowed inside a transaction"
	errSubContext1 = "ERR Can't execute '"
	errSubContext2 = "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	// ErrMisconfBGSave is the text after a failed background save.
	ErrMisconfBGSave = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
		"Commands that may modify the data set are disabled, because this instance is configured to report errors during " +
		"writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."
)

// gateSession returns the error for a command that the state of the connection forbids, or
// "". It is called only if s.special is not zero.
func (s *Session) gateSession(spec *command.Spec) string {
	if s.special&specialAuth != 0 && spec.Flags&command.NoAuth == 0 {
		return errNoAuth
	}
	if s.special&specialInternal != 0 {
		return s.gateInternal(spec)
	}
	if s.special&specialReplica != 0 && spec.Flags&(command.ReadOnly|command.Write|command.MayReplicate) != 0 {
		return s.refuseReplica(spec)
	}
	return ""
}

// gate decides whether the command may run now: it returns "" to run it, an error reply to
// refuse it, or wait to try again once the pause is over. It runs under the command's slot
// locks, after the check for redirects. queue is set for a command that goes into a
// transaction, whose queue uses memory whatever the command.
func (s *Session) gate(spec *command.Spec, queue bool) (refuse string, wait bool) {
	g, f := s.terms.gates, spec.CallFlags(s.ctx.Program)
	write := f&command.Write != 0
	if spec == s.e.exec {
		write = s.multi.flags&command.Write != 0
		f |= s.multi.flags & command.DenyOOM
		f &^= s.multi.lacking & (command.Stale | command.Loading)
	}
	if s.tellsStuck(g, spec) {
		return errStuck, false
	}
	if s.special&specialImport != 0 {
		return s.gateImport(spec)
	}
	if s.special&specialPrimary != 0 {
		return "", false
	}
	if g&GateReplica != 0 && s.flags&FlagRedirect != 0 {
		read := f&command.ReadOnly != 0 || spec == s.e.exec && s.multi.flags&command.ReadOnly != 0
		if write || read && s.flags&FlagReadOnly == 0 {
			if to := s.e.redirect.Load(); to != nil {
				return *to, false
			}
			if g&GatePauseWrite != 0 && !s.multi.running && s.e.PausedFor("failover") {
				return "", true // until it is clear who the primary is
			}
		}
	}
	if g&GateOOM != 0 && (f&command.DenyOOM != 0 || queue) {
		return errOOM, false
	}
	if write || spec.Flags&command.HealthCheck != 0 {
		if g&GateMisconf != 0 && g&GateReplica == 0 {
			return *s.terms.misconf, false
		}
	}
	if write {
		if g&GateMinReplicas != 0 && g&GateReplica == 0 {
			if s.era != 0 {
				return errNoReplicas + adviceNoReplicas, false
			}
			return errNoReplicas, false
		}
		if s.terms.readOnly() {
			if g&GatePauseWrite != 0 && !s.multi.running && s.e.PausedFor("failover") {
				return "", true // the failover's target may still refuse, which makes this node the primary again
			}
			return errReadOnly, false
		}
	}
	if s.subscriber.Any() && s.out.Proto == 2 && spec.Flags&command.AllowSubscribed == 0 {
		return errSubContext1 + spec.Full + errSubContext2, false
	}
	if g&GateStale != 0 && f&command.Stale == 0 {
		return errMasterDown, false
	}
	if g&(GateLoading|GateOtherData) != 0 && f&command.Loading == 0 || g&GateAsyncLoading != 0 && f&command.NoAsyncLoading != 0 {
		return ErrLoading, false
	}
	if g&GateRecovery != 0 && f&command.Loading == 0 && spec.Flags&command.AllowRecovery == 0 {
		return errRecovery, false
	}
	if g&GateCatchUp != 0 && f&command.Loading == 0 && (write || f&(command.ReadOnly|command.MayReplicate) != 0 || s.ctx.Program != nil) && !s.multi.running {
		return "", true
	}
	if g&pauseGates != 0 && !s.multi.running {
		may := s.mayLog(spec)
		if g&GatePauseAll != 0 && spec.Flags&command.AllowPaused == 0 && !logsInNode(spec, s.ctx.Argv) || may && (g&GatePauseWrite != 0 || s.inPausedDB(spec)) {
			return "", true
		}
	}
	if g&GateFrozen != 0 && !s.multi.running && s.frozen(spec) {
		if s.ctx.Retry {
			s.e.freezes.deferred.Store(true)
		}
		return "", true
	}
	return "", false
}
