package engine

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
)

// This file answers a command with an error instead of running it.

// gateSession returns the error for a command that the state of the connection forbids, or
// "". It is called only if Client.Special is not zero.
func (s *Session) gateSession(p *planned) string {
	spec := p.spec
	if s.stoppedAtOnce(spec) {
		return errFull
	}
	if s.Client.Special&clients.SpecialAuth != 0 && spec.Flags&command.NoAuth == 0 {
		return admit.ErrNoAuth
	}
	s.reserveFor(p)
	if s.Client.Special&clients.SpecialInternal != 0 {
		return s.gateInternal(spec)
	}
	if s.Client.Rule().Replies == clients.ReplyEndsLink && spec.Flags&(command.ReadOnly|command.Write|command.MayReplicate) != 0 {
		return s.refuseReplica(spec)
	}
	return ""
}

// refuse replies with an error instead of running the command. If it is EXEC, its
// transaction is discarded.
func (s *Session) refuse(spec *command.Spec, text string) {
	if s.stoppedAtOnce(spec) {
		s.rejectOverLimit(spec)
		return
	}
	if s.e.Env.Valkey && s.Client.Special&clients.SpecialAuth != 0 && (spec == nil || spec.Flags&command.NoAuth == 0) {
		text = admit.ErrNoAuth // an unauthenticated client must not learn which commands exist
	}
	if runsQueue(spec) {
		text = command.ErrDiscarded + strings.TrimPrefix(text, "ERR ")
	}
	s.refuseVerbatim(spec, text)
}

// refusePassing is refuse for an error that a proxy port can outwait. EXECABORT and NOAUTH, which refuse may make of it, are final.
func (s *Session) refusePassing(spec *command.Spec, text string) {
	s.refuse(spec, text)
	if !runsQueue(spec) && s.Client.Special&clients.SpecialAuth == 0 {
		s.Decline(text)
	}
}

// refuseVerbatim is like refuse, but never changes the error text.
func (s *Session) refuseVerbatim(spec *command.Spec, text string) {
	if runsQueue(spec) {
		s.discardMulti()
	}
	s.Client.EndAsking()
	s.meter.Skip()
	s.ctx.Failed = true
	s.replies.Error(text)
	s.meter.Lane().Reject(spec, text)
	s.failed(spec, text, true)
	if s.Client.Special&clients.SpecialMulti != 0 {
		s.queue.Fail()
	}
}
