package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/rounds"
)

// This file passes on what a round has done, in the order of the stream and still under its locks. As for a single command, the
// append-only file comes first, then search indexes and the counts of keys, and then whoever listens.

// report returns how many bytes of the round count. That is all of them, unless the error is ErrFailed.
func (b *Backlog) report(r *rounds.Round) (used int, err error) {
	s, e := b.s, b.s.e
	counted, heard := r.To, r.To
	if s.Client.IsImport() {
		b.selectLast(r)
	} else {
		counted = b.tellStream(r)
	}
	if counted < r.To { // as in a transaction, the failed command's own changes are announced
		heard, err = counted+1, ErrFailed
	}
	if heard < r.To {
		e.Gates.Set(gate.Diverged, true)
	}

	if e.Effects.Indexed() {
		e.Effects.Indexer.Commit(r.Locks, b.plan.Crew().Share)
	}
	if b.audience != 0 || r.Messages {
		e.Store.PublishSet(&r.Locks)
		b.announce(r, heard)
	}

	used = len(r.Text(r.From, counted))
	if tap := s.Client.Link.Tap; tap != nil {
		tap.Advance(nil, used)
	}
	return used, err
}

// tellStream calls the functions of the Stream, and makes the session's state follow. It returns the index of the command
// after whose failure the stream may not go on, or else r.To.
func (b *Backlog) tellStream(r *rounds.Round) (stop int) {
	s, failures := b.s, b.failures
	transactions, exec := 0, 0
	i := r.From
	for i < r.To {
		failsAt := r.To
		if len(failures) > 0 {
			failsAt = failures[0].index
		}

		if next, transaction := r.OnlyWrites(i, failsAt); next > i && !s.Client.InMulti() {
			b.stream.Wrote(r.Text(i, next), transaction)
			if transaction {
				transactions, exec = transactions+1, next-1
			}
			i = next
			continue
		}

		if i == failsAt {
			s.Client.Link.NoteFailure(failures[0].Failure)
			failures = failures[1:]
		}
		goesOn := b.tellOne(r, i)
		if !goesOn {
			break
		}
		i++
	}

	b.countTransactions(r, transactions, exec)
	return i
}

// tellOne is tellStream for one command, and reports whether the stream goes on.
func (b *Backlog) tellOne(r *rounds.Round, i int) (goesOn bool) {
	s, role, text := b.s, r.Role(i), r.Text(i, i+1)
	if role == rounds.Annotates {
		b.stream.Annotated(text)
		return true
	}

	p := s.planInRound(r, i)
	switch role {
	case rounds.Trails:
		b.trailing = append(b.trailing, i)
	case rounds.SelectsDB:
		s.Client.SelectDB(r.DB(i))
		s.countCalls(p.spec, 1)
	case rounds.BeginsMulti, rounds.EndsMulti:
		s.Client.Special ^= clients.SpecialMulti
		s.countCalls(p.spec, 1)
	}

	goesOn = s.Client.Link.Failure == nil || s.Client.InMulti() || s.continueAfterFailure(p.argv)
	if goesOn {
		b.stream.Done(p.argv, len(text))
	}
	return goesOn
}

// countTransactions counts the MULTI and the EXEC of n transactions. The last of them ends at an index.
func (b *Backlog) countTransactions(r *rounds.Round, n, exec int) {
	if n == 0 {
		return
	}
	multi := exec
	for r.Role(multi) != rounds.BeginsMulti {
		multi--
	}
	b.s.countCalls(r.Spec(multi), n)
	b.s.countCalls(r.Spec(exec), n)
}

// countCalls counts calls of a command whose handler a round does without.
func (s *Session) countCalls(spec *command.Spec, n int) {
	for range n {
		s.meter.TurnTo(s.meter.Calls(), spec)
		s.meter.Count(s.meter.Calls(), 0)
	}
}

// announce tells the audience of each change, and publishes each message, exactly as if the commands had run one by one. From the
// index heard on, it only invalidates, in case the node is promoted with those writes.
func (b *Backlog) announce(r *rounds.Round, heard int) {
	s, link := b.s, &b.s.Client.Link
	tap := link.Tap
	link.Tap = nil // the stream knows of all commands already
	defer func() { link.Tap = tap }()

	for i := r.From; i < r.To; i++ {
		switch role := r.Role(i); {
		case role == rounds.Writes && b.audience == 0:
		case i >= heard && role == rounds.Writes:
			s.effects.Announce(b.audience.Silent(), r.Spec(i), b.changes[i-r.From])
		case i >= heard:
		case role == rounds.Writes:
			s.effects.Announce(b.audience, r.Spec(i), b.changes[i-r.From])
		case role == rounds.Publishes:
			s.prepareHeld(s.planInRound(r, i))
			s.invoke(byExec)
			s.countUntimed()
		case role == rounds.BeginsMulti:
			s.effects.BeginUnit()
		case role == rounds.EndsMulti:
			s.effects.EndUnit(false)
		}
		if !s.effects.InUnit() {
			s.effects.PostNotices()
		}
	}
	if s.effects.Ready.Any() { // no plan leads here; without locks, this leaves the clients to serveReady
		s.e.serveWaiting(&s.locks, &s.effects.Ready, s.terms)
	}
}
