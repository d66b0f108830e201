package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/rounds"
)

// An import session runs a backlog in rounds too. Each lane appends its writes to the log, so the log keeps their order only within
// each slot. Nobody can tell, because the slots are hidden here and at the replicas until all writes have arrived.

// Importer is a clients.Importer whose session uses all cores.
type Importer interface {
	clients.Importer
	// Backlog returns the result of NewImportBacklog. Only the session's owner calls it.
	Backlog() *Backlog
}

// NewImportBacklog returns the Backlog of an import session.
func (s *Session) NewImportBacklog() *Backlog { return s.NewBacklog(Stream{}) }

// runImport is runInput for an import session.
func (b *Backlog) runImport(in []byte) (used int) {
	s := b.s
	for used < len(in) && !s.Closing() && !s.blocked.left {
		size, _ := b.apply(in[used:], b.importSerially)
		if size == 0 {
			size, _ = b.importSerially(in[used:])
			return used + size
		}
		used += size
	}
	return used
}

func (b *Backlog) importSerially(in []byte) (used int, err error) {
	e := b.s.e
	began := e.nanos()
	used = b.s.runInput(in)
	b.plan.LearnSerial(used, e.nanos()-began)
	return used, nil
}

// admitsInRound reports whether the session may run a command without admitting each call.
func (s *Session) admitsInRound(spec *command.Spec) bool {
	if !s.Client.Rule().Logs {
		return true
	}
	permitted := s.Client.Special&clients.SpecialInternal == 0 || s.Client.InternalMayRun(spec)
	return permitted && (admit.BringsKeys(spec) || spec.Flags&command.SelectsDB != 0)
}

// mayImportRounds reports whether each write to an arriving slot would be admitted, and none would be slowed.
func (s *Session) mayImportRounds(g gate.Set) bool {
	e := s.e
	return admit.ImportsFreely(g) && !s.Client.Killed() && !e.Brake.On() && !e.Lease.Lapsed(e.nanos())
}

// importHeld runs the planned command of a lane, unless one of its keys is not in an arriving slot.
func (s *Session) importHeld() {
	text := s.e.Admission.ImportRefusal(s.ctx.Keys)
	if text != "" {
		s.ctx.Error(text)
		return
	}
	s.invoke(byClient)
}

// selectLast selects the database in which a round has ended.
func (b *Backlog) selectLast(r *rounds.Round) {
	if db := r.DB(r.To - 1); db != b.s.Client.DB {
		b.s.Client.SelectDB(db)
	}
}

// endImportRound is afterImport and the end of a batch, for a round.
func (b *Backlog) endImportRound() {
	s := b.s
	if len(b.failures) > 0 {
		s.replies.closeAfterSending()
		s.Client.Link.Import.ImportFailed(b.failures[0].Text)
	}
	s.finishBatch()
}
