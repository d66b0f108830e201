package engine

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/rounds"
	"github.com/skeindb/skein/internal/data/store"
)

// laneRunner runs lanes of rounds on one core. Its session is listed nowhere, takes no locks, and is always in a unit, so its
// changes reach no client and search indexes only postpone them. Those of an import enter the log.
type laneRunner struct {
	s     Session
	b     *Backlog
	tap   clients.ReplayTap
	batch rounds.Batch

	// These describe the running round.
	busy     int64 // nanoseconds
	spent    rounds.Spent
	changes  effects.KeptChanges
	failures []laneFailure
	_        cacheLine
}

// laneFailure is a command of a round that has failed.
type laneFailure struct {
	index int
	clients.Failure
}

func newLaneRunner(b *Backlog) *laneRunner {
	l, owner := &laneRunner{b: b}, b.s
	s := &l.s
	s.init(owner.e)
	s.Client.InitLane(&owner.Client, &primaryConn{addr: owner.Client.Conn().RemoteAddr(), hangUp: owner.Client.Kill})
	s.Client.Link.Tap = &l.tap
	s.ctx.NoReplyLimit, s.noBlock = true, true
	return l
}

// runLanes runs all writes of a round that has its locks, and returns how long the cores were busy together.
func (b *Backlog) runLanes(r *rounds.Round) (busy int64) {
	s := b.s
	for len(b.runners) < b.plan.Crew().Size() {
		b.runners = append(b.runners, newLaneRunner(b))
	}
	b.audience = 0
	if s.Client.Rule().Visible {
		b.audience = s.e.Effects.Audience()
	}
	if b.audience != 0 {
		b.changes = slices.Grow(b.changes[:0], r.To-r.From)[:r.To-r.From]
	}

	if s.Client.Link.Tap != nil {
		s.e.Effects.Recent.Grow()
	}
	r.Run(func(member int, lane rounds.Lane) { b.runners[member].run(r, lane) })

	for _, l := range b.runners {
		busy, l.busy = busy+l.busy, 0
		b.failures, l.failures = append(b.failures, l.failures...), l.failures[:0]
		r.Collect(&l.spent)
		s.effects.Pending.TakeOver(&l.s.effects.Pending)
		s.Client.Shown.Ran.Add(l.s.Client.Shown.Ran.Swap(0))
		l.changes.Reset() // nothing overwrites them before the next round
	}
	s.Client.Shown.LastCmd.Store(r.Spec(r.To - 1))
	slices.SortFunc(b.failures, func(x, y laneFailure) int { return x.index - y.index })
	return busy
}

// run runs the writes of a lane, under the locks and the terms of the session that owns the round.
func (l *laneRunner) run(r *rounds.Round, lane rounds.Lane) {
	s, owner := &l.s, l.b.s
	more := lane.Next(&l.batch)
	if !more {
		return
	}

	defer s.reportPanic()
	began := s.meter.Now()
	s.takePlans()
	s.terms, s.ctx.Now, s.ctx.Revision = owner.terms, owner.ctx.Now, owner.ctx.Revision
	s.locks.NameSet(&r.Locks)
	if tap := owner.Client.Link.Tap; tap != nil { // readers see none of the round without all of it
		l.tap.Safe, l.tap.Offset = tap.Safe, tap.Offset+int64(len(r.Text(r.From, r.To)))
	}

	s.effects.BeginUnit()
	for ; more; more = lane.Next(&l.batch) {
		l.runBatch(r)
		s.effects.LogSeparately()
	}

	s.publishCounts()
	s.plans.effects.Nested.Reset()
	s.givePlans()
	l.busy += s.meter.Lap() - began
}

func (l *laneRunner) runBatch(r *rounds.Round) {
	s, indexes := &l.s, l.batch.Indexes
	s.Client.DB, s.argv = l.batch.DB, s.argv[:0]
	pin := s.db().Pin()
	for place, i := range indexes {
		p := s.appendPlan(r, int(i), place)
		if pin != store.NoPin {
			p.key.Slot = uint16(pin)
		}
	}
	if len(indexes) > 1 {
		s.plans.touch(s.db(), len(indexes))
	}

	slots, imports, now := s.e.SlotStats.On(), s.Client.Rule().Logs, s.meter.Now()
	for place, i := range indexes {
		p := &s.plans.batch[place]
		s.meter.Begin(now)
		s.prepareHeld(p)
		if imports {
			s.importHeld()
		} else {
			s.invoke(byClient)
		}

		end := max(s.meter.Lap(), now)
		s.countReplayed(p, slots, end-now)
		l.spent.Add(p.spec.ID, end-now)
		l.noteOutcome(r, int(i))
		now = end
	}
}

// noteOutcome keeps what the owner of the round must learn of command i, which has just run.
func (l *laneRunner) noteOutcome(r *rounds.Round, i int) {
	c := &l.s.ctx
	if c.Failed {
		l.failures = append(l.failures, laneFailure{i, clients.Failure{Spec: c.Spec, Text: c.ErrorText, Unclear: c.Cause != command.CauseData}})
	}
	if l.b.audience != 0 {
		l.b.changes[i-r.From] = l.changes.Keep(c.Changes)
	}
}

// letGo drops all that refers to the input, or may be large.
func (l *laneRunner) letGo() {
	s := &l.s
	clear(s.argv[:cap(s.argv)])
	s.ctx.LetGo()
	s.ctx.TTLs, s.Client.Link.Failure, l.changes = command.TTLCount{}, nil, effects.KeptChanges{}
	s.effects.LeaveUnit()
	if s.replies.capacity() > keepReplies {
		s.replies.free()
	}
}
