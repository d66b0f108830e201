package engine

import (
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/rounds"
	"github.com/skeindb/skein/internal/data/store"
)

// Backlog lets a session that repeats another primary's commands use all cores, whenever its input is enough work. Package rounds
// makes the plans. This file takes the locks of a round, lanes.go runs its writes, and backlog_report.go passes on what they have done.
//
// It belongs to the session's owner, who ends it with Close.
type Backlog struct {
	s       *Session
	stream  Stream
	plan    *rounds.Backlog
	runners []*laneRunner // by member of the crew; nil until the first round
	forced  int           // Engine.ForcedRounds

	// These describe the running round.
	locked   bool
	audience effects.Audience
	changes  [][]command.Change // of each command, if there is an audience
	failures []laneFailure      // in the order of the stream
	trailing []int              // the commands that run after it
}

// Stream is the source of the commands that a Backlog replays.
type Stream struct {
	// Done is the argument of Session.Replay. For the commands of a round, it and the next two are called in the order of the
	// stream, after all have run, but under their locks and before anybody can learn of them. They must not block then.
	Done func(argv [][]byte, size int)
	// Wrote takes the place of Done for single writes that have succeeded, or for one such transaction. They have changed no
	// state of the session. text is a part of the input.
	Wrote func(text []byte, transaction bool)
	// Annotated takes the place of Done for a line that Annotation has accepted.
	Annotated func(line []byte)

	// Trails and Annotation are those of rounds.Options. Done is told of a trailing command before that has run.
	Trails     func(argv [][]byte) bool
	Annotation func(in []byte) (size int)
}

// NewBacklog returns the Backlog of a session that OpenPrimary has made.
func (s *Session) NewBacklog(stream Stream) *Backlog {
	b := &Backlog{s: s, stream: stream}
	b.startOver(0)
	return b
}

// Replay is ReplayRounds or, if that runs nothing, ReplayBatch.
func (b *Backlog) Replay(in []byte) (used int, err error) {
	used, err = b.ReplayRounds(in)
	if used > 0 || err != nil {
		return used, err
	}
	return b.ReplayBatch(in)
}

// ReplayBatch is Session.Replay, and learns how costly the commands are.
func (b *Backlog) ReplayBatch(in []byte) (used int, err error) {
	e := b.s.e
	began := e.nanos()
	used, err = b.s.Replay(in, b.stream.Done)
	b.plan.LearnSerial(used, e.nanos()-began)
	return used, err
}

// ReplayRounds is Session.Replay for some milliseconds of a backlog. It runs nothing if the input is too little work, or does not begin
// with a well-formed command. It never runs a malformed one. If it ends with ErrFailed, and writes behind the failed one have run
// too, it has closed gate.Diverged.
func (b *Backlog) ReplayRounds(in []byte) (used int, err error) { return b.apply(in, b.ReplayBatch) }

// Close waits for the goroutines that have helped.
func (b *Backlog) Close() { b.plan.Close() }

// CallBytes returns how much input has lately been some milliseconds of work, or 0 if that is not known yet.
func (b *Backlog) CallBytes() int { return b.plan.CallBytes() }

// InRound reports whether a function of the Stream is called under the locks of a round.
func (b *Backlog) InRound() bool { return b.locked }

// startOver makes a new planner, for a value of Engine.ForcedRounds.
func (b *Backlog) startOver(forced int) {
	o := rounds.Options{Table: b.s.e.Table, Cores: procs.Count(), Readers: &b.s.e.roundReaders,
		Admits: b.s.admitsInRound, Trails: b.stream.Trails, Annotation: b.stream.Annotation}
	if forced > 0 {
		o.Cores = max(o.Cores, 3)
	}
	b.plan, b.runners, b.forced = rounds.New(o), nil, forced
	b.plan.Force(forced)
}

// apply runs a backlog in rounds, and the commands between them by serial, which may leave some of those that it is given.
func (b *Backlog) apply(in []byte, serial func([]byte) (int, error)) (used int, err error) {
	s, e := b.s, b.s.e
	if forced := int(e.ForcedRounds.Load()); forced != b.forced {
		b.Close()
		b.startOver(forced)
	}
	plan := b.plan
	if !plan.Worth(len(in)) || !s.mayRunRounds() {
		return 0, nil
	}
	began := e.nanos()
	found := plan.Scan(in)
	if !found {
		return 0, nil
	}

	s.parser.Reset() // it may have seen a part of the first command
	defer b.rest()
	for err == nil && !s.Closing() && !s.blocked.left {
		size := 0
		switch next := plan.Plan(s.roundFacts()); {
		case next.Parallel != nil:
			size, err = b.runRound(next.Parallel, serial)
		case next.Serial != nil:
			size, err = serial(next.Serial)
		case next.Annotation != nil:
			b.stream.Annotated(next.Annotation)
			size = len(next.Annotation)
		}

		used += size
		plan.Advance(size)
		if size == 0 || e.nanos()-began > rounds.CallTime {
			break
		}
	}
	return used, err
}

// rest lets go of the input, which may be large.
func (b *Backlog) rest() {
	b.plan.End()
	for _, r := range b.runners {
		r.letGo()
	}
	b.changes = nil
}

// mayRunRounds reports whether nobody needs to see the session's commands one by one.
func (s *Session) mayRunRounds() bool {
	e := s.e
	observed := e.monitors.Active() || e.Costs.Load() != nil || s.Client.Special&clients.SpecialWatched != 0
	return !observed && (!s.Client.Rule().Logs || s.mayImportRounds(e.Gates.Load()))
}

func (s *Session) roundFacts() rounds.Facts {
	e := s.e
	f := rounds.Facts{Store: e.Store, DB: s.Client.DB, InMulti: s.Client.InMulti(), MayLink: e.Env.MayLink(e.Store), Pinned: e.Store.PinChanges() != 0}
	if e.Effects.AnyBlocked() {
		f.Waiters = &e.Waiters
	}
	return f
}

// runRound runs a planned round, and returns how many of its bytes count. If it turns out that it may not run, its
// first command runs by serial.
func (b *Backlog) runRound(r *rounds.Round, serial func([]byte) (int, error)) (used int, err error) {
	first := r.Text(r.From, r.From+1)
	admitted := b.admit(r)
	if !admitted {
		return serial(first)
	}

	s, e := b.s, b.s.e
	began := e.nanos()
	busy := b.runLanes(r)
	shared := e.nanos() - began
	b.locked = true
	used, err = b.report(r)
	b.locked = false
	ended := e.nanos()
	b.plan.LetClientsIn(func() { e.Store.UnlockSet(&r.Locks) }, e.nanos)

	r.Learn(busy, shared, ended-began)
	e.Stats.Rounds.Add(1)
	e.Stats.RoundCommands.Add(int64(r.To - r.From))
	b.endRound(r)
	if e.Waiters.HasQueued() {
		e.serveReady()
	}
	s.Client.Shown.Active.Store(ended)
	return used, err
}

// admit takes the locks of a round, and reads the terms under which all its commands run. If it returns false, it holds no locks.
// Otherwise endRound must follow. s.locks names none of them, or each transaction of the round would go through them all.
func (b *Backlog) admit(r *rounds.Round) bool {
	s, e := b.s, b.s.e
	b.beginRound()
	if e.Gates.Closed(gate.CheckOOM) {
		s.evictFor(len(r.Text(r.From, r.To)))
		s.spendInput()
	}
	if e.Store.HasValuesOnDisk() {
		s.readAheadOf(r)
	}

	s.locks.NameNone()
	locked := e.Store.TryLockSet(&r.Locks)
	if !locked {
		s.wait(ForLocks, func() { e.Store.LockSet(&r.Locks) })
	}

	e.Admission.Read(&s.terms)
	s.ctx.Now = e.Now()
	facts := s.roundFacts()
	facts.MayLink = facts.MayLink || s.terms.Limits.LinksByPolicy()
	admitted := s.mayRunRounds() && r.Confirm(facts)
	if !admitted {
		e.Store.UnlockSet(&r.Locks)
		b.leaveRound()
	}
	return admitted
}

// readAheadOf is readAhead for the writes of a round, which would otherwise wait for the disk under all its locks.
func (s *Session) readAheadOf(r *rounds.Round) {
	selected := s.Client.DB
	for i := r.From; i < r.To; {
		n := 0
		s.argv = s.argv[:0]
		for ; i < r.To && n < maxBatch; i++ {
			if r.Role(i) != rounds.Writes {
				continue
			}
			if n > 0 && r.DB(i) != s.Client.DB {
				break
			}
			s.Client.DB = r.DB(i)
			s.appendPlan(r, i, n)
			n++
		}

		s.plans.touch(s.db(), n)
		for next := 0; next < n; {
			next = s.readAhead(next, n)
		}
	}
	s.Client.DB = selected
}

// beginRound makes the session ready to run commands. An import has its plans throughout Feed.
func (b *Backlog) beginRound() {
	s := b.s
	if s.Client.IsImport() {
		s.Client.Link.Import.BeforeBatch()
		s.begin()
	} else {
		s.takePlans()
	}
	s.meter.Begin(s.meter.Now())
}

// leaveRound undoes beginRound.
func (b *Backlog) leaveRound() {
	if s := b.s; s.Client.IsImport() {
		s.Client.Rest()
	} else {
		s.endReplay()
		s.givePlans()
	}
}

// endRound does what must wait until the round has no locks.
func (b *Backlog) endRound(r *rounds.Round) {
	s := b.s
	for _, i := range b.trailing {
		s.runOne(s.planInRound(r, i))
		s.countUntimed()
	}
	if s.Client.IsImport() {
		b.endImportRound()
	}
	b.trailing, b.failures = b.trailing[:0], b.failures[:0]
	b.leaveRound()
}

// planInRound makes command i of a round the session's whole batch.
func (s *Session) planInRound(r *rounds.Round, i int) *planned {
	s.argv = s.argv[:0]
	return s.appendPlan(r, i, 0)
}

// appendPlan puts command i of a round at a place of the batch.
func (s *Session) appendPlan(r *rounds.Round, i, place int) *planned {
	start, p := len(s.argv), &s.plans.batch[place]
	args, spec := r.AppendArgs(s.argv, i), r.Spec(i)
	s.argv, p.argv = args, args[start:len(args):len(args)]
	s.plans.used = max(s.plans.used, place+1)

	slot, oneKey := r.OnlyKey(i)
	if !oneKey || s.e.Table.Renamed() {
		p.plan(s.e.Table, spec)
		return p
	}
	arg, _, _, _ := spec.KeyRange(len(p.argv))
	p.spec, p.key.Arg, p.key.Slot, p.key.Hash = spec, arg, slot, store.Hash(p.argv[arg])
	p.has, p.n, p.inMemory, p.stalls, p.from, p.to = true, 0, false, false, 0, 0
	return p
}

// prepareHeld makes a command the running one, whose locks the round holds.
func (s *Session) prepareHeld(p *planned) {
	c := &s.ctx
	c.Reset(p.spec, p.argv)
	s.planKeys(p)
	c.DB, c.Global = s.db(), false
	if pin := c.DB.Pin(); pin != store.NoPin && p.spec.NamesKeys() {
		for i := range c.Keys {
			c.Keys[i].Slot = uint16(pin)
		}
	}
}

// countUntimed ends a command that the session has run for a round.
func (s *Session) countUntimed() {
	s.replies.drop()
	if counts := s.meter.EndCommand(); counts {
		s.countCall(s.meter.Calls(), s.ctx.Spec, s.ctx.Argv, 0)
	}
}
