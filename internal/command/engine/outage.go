package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/route"
)

// This file carries out what package outage decides about a command that the state of the cluster refuses.

const (
	// minStartWait keeps a short proxy-timeout from cutting the wait of cluster clients for a new primary.
	minStartWait = 5 * time.Second
	// maxRetryDelay is the longest time between two attempts at a waiting command.
	maxRetryDelay = 25 * time.Millisecond
	// RejoinTime lets a running replica, which tries to connect once a second, join the in-sync set.
	RejoinTime = 2 * time.Second
)

// KeepErrors exempts the connection from hide-cluster-errors. A link is never exempt, since it serves many clients.
func (cl *Client) KeepErrors() {
	if !cl.rule().shared {
		cl.traits.Or(traitKeepsErrors)
	}
}

// KeepsErrors reports whether the connection is exempt. Any goroutine may call it.
func (cl *Client) KeepsErrors() bool { return cl.hasTrait(traitKeepsErrors) }

// hidesErrors reports whether hide-cluster-errors covers a command of this session.
func (x *executor) hidesErrors(spec *command.Spec) bool {
	switch {
	case !x.terms.limits.HideClusterErrors || x.KeepsErrors() || spec.Flags&(command.Freezes|command.Asking) != 0:
		return false
	case x.dispatch.Load() != nil:
		return true
	}
	knowsClusters := x.hasTrait(traitClusterAware) || x.login.peer || spec.Flags&command.Peers != 0 || x.rule().node
	return x.terms.view.OneShard && !knowsClusters
}

// decide returns what happens to a refused command. repeatable says that it has had no effect.
func (x *executor) decide(spec *command.Spec, kind outage.Kind, repeatable bool) outage.Action {
	limit := proxyTimeout(x.terms.limits)
	if kind == outage.Starting {
		limit = max(limit, minStartWait)
	}

	r := outage.Request{Hides: x.hidesErrors(spec), Repeatable: repeatable, MayWait: !x.Parked() && x.e.since(x.meter.began) < limit}
	if d := x.dispatch.Load(); d != nil && d.trying {
		r.Proxied = true
		r.Resent = x.watcher.Len() == 0 && (!d.Forwarded || d.NoBlock || d.retried)
		r.OthersRun = kind.LacksReplica() && !x.blocks(spec)
	}
	return outage.Decide(kind, r)
}

func proxyTimeout(l *command.Limits) time.Duration {
	return time.Duration(l.ProxyTimeoutMs) * time.Millisecond
}

func (e *Engine) since(nanos int64) time.Duration { return time.Duration(e.nanos() - nanos) }

// withhold carries out an action other than outage.Reply, and reports whether the command is to be tried again.
// Before outage.Wait, the caller must release its locks.
func (s *Session) withhold(spec *command.Spec, action outage.Action, text string) (again bool) {
	switch {
	case action == outage.Wait:
		due := make(chan struct{})
		s.e.Nodes.AfterFunc(min(time.Millisecond+s.e.since(s.meter.began)/8, maxRetryDelay), func() { close(due) })
		return s.sitOutPause(gate.Wait{Changed: due, Drops: true, Blocked: true})
	case action == outage.ReplyReadOnly:
		s.refusePassing(spec, errReadOnly)
	case action == outage.Decline:
		s.declineWith(text)
	case s.rule().shared:
		s.declineWith(outage.CodeHidden.With(text).Text)
	case action == outage.ReplyLoading:
		s.replyLoading(spec, text)
	default:
		if s.hidesErrors(spec) {
			s.e.NoteHidden(text)
		}
		if s.Parked() {
			s.blocked.thenClose = true
		} else {
			s.replies.closeAfterSending()
		}
	}

	s.endAsking()
	s.meter.skip()
	return false
}

// replyLoading carries out outage.ReplyLoading in the client's own session.
func (x *executor) replyLoading(spec *command.Spec, text string) {
	if x.InMulti() && !x.forwarded() {
		x.declineWith(text) // the proxy port sends the transaction again over a link, so that EXEC gets the error
		return
	}
	x.e.NoteHidden(text)
	x.replies.Error(outage.Loading(text))
	if spec == x.e.exec {
		x.discardMulti()
	} else if x.InMulti() {
		x.multi.dirty = true
	}
}

// NoteHidden records that a client is not shown an error. Any goroutine may call it.
func (e *Engine) NoteHidden(errText string) { e.Stats.hidden.Add(e.Log, e.since(0), errText) }

// noteFailure remembers whether the handler that has just failed has done so because of the cluster.
func (x *executor) noteFailure(spec *command.Spec) {
	usesData := spec.Flags&(command.ReadOnly|command.Write) != 0
	if x.ctx.Cause == command.CauseCluster && usesData && spec.Program == nil && x.hidesErrors(spec) && x.multi.outage == outage.None {
		x.multi.outage = outage.Down
	}
}

// takeBackReply handles a command that was admitted, and then refused while it ran: a script at its first write,
// or a search. Its reply begins at mark. The result is that of withhold. The caller holds no locks.
func (s *Session) takeBackReply(spec *command.Spec, mark replyMark) (again bool) {
	kind, text := s.multi.outage, route.ErrClusterDown
	s.multi.outage = outage.None
	repeatable := spec.Flags&command.ReadOnly != 0
	if spec.Program != nil {
		repeatable = !s.multi.wrote && !s.multi.published
	}

	switch {
	case kind.LacksReplica():
		text = errNoReplicas
	case spec.Program == nil && spec != s.e.exec:
		text = s.ctx.ErrorText
	}

	if s.special&specialTracking != 0 {
		mark += replyMark(s.pushes.first) // the invalidations stay
	}

	action, d := s.decide(spec, kind, repeatable), s.dispatch.Load()
	if action == outage.Reply || !s.replies.holds(mark) || (d != nil && d.declined != 0) {
		return false
	}
	s.replies.takeBack(mark)
	return s.withhold(spec, action, text)
}

// SetReplicaGates closes or opens gate.MinReplicas and gate.ReplicasDue. needed is the number of replicas that
// writes need. Only one goroutine may call it at a time.
func (e *Engine) SetReplicaGates(few, due bool, needed int) {
	if few && !e.Gates.Closed(gate.MinReplicas) {
		e.replicaLoss.Begin(e.since(0))
	}
	if few {
		e.replicaLoss.Observe(e.since(0), e.View().Answering >= needed)
	}
	if due { // first, so that no write slips between the two gates
		e.Gates.Set(gate.ReplicasDue, true)
	}
	e.Gates.Set(gate.MinReplicas, few)
	e.Gates.Set(gate.ReplicasDue, due)
}

// replicaOutage returns why a write cannot run while one of those gates is closed.
func (x *executor) replicaOutage() outage.Kind {
	switch t := &x.terms; {
	case !t.view.Safe:
		return outage.None // a standalone server obeys min-replicas-to-write too
	case t.gates&gate.ReplicasDue != 0:
		return outage.Starting
	}
	return x.e.replicaLoss.Kind(x.e.since(0), proxyTimeout(x.terms.limits), x.patient())
}

// patient reports whether the planned command gains nothing from an early refusal. Libraries give a blocking command
// or a watch its own connection, so no reads wait behind it. At the ordinary port, the refusal would be a close.
func (x *executor) patient() bool {
	spec := x.ctx.Spec
	return x.dispatch.Load() == nil || x.blocks(spec) || x.watcher.Len() > 0 || x.beginsWatch(spec)
}

// blocks reports whether the client expects the planned command to wait.
func (x *executor) blocks(spec *command.Spec) bool {
	if spec.Flags&command.Blocking == 0 || x.InMulti() || x.multi.inAtomicUnit {
		return false
	}
	return spec.TimeoutAt(x.ctx.Argv) != 0
}

// needsReplicas reports whether those gates stop the planned command. f holds the flags of this call.
func (x *executor) needsReplicas(spec *command.Spec, f command.Flags, queue bool) bool {
	kind := x.replicaOutage()
	switch {
	case f&command.Write != 0:
		return x.terms.gates&gate.MinReplicas != 0 || !x.Parked() // nothing would wake a parked command again
	case kind == outage.None || queue:
		return false
	case x.beginsWatch(spec): // libraries take a failure after WATCH for a changed key
		return x.hidesErrors(spec)
	}

	// A script usually runs, since it may only read. It waits beforehand if takeBackReply could not repeat it.
	early := spec == x.e.exec && x.multi.scripts && x.multi.writes
	if spec.Program != nil && x.ctx.Program != nil && f&command.MayReplicate != 0 {
		early = kind == outage.Starting || x.ctx.Program.Publishes
	}
	action := x.decide(spec, kind, true)
	return early && (action == outage.Wait || action == outage.Decline)
}
