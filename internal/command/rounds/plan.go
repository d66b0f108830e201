package rounds

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/parking"
	"github.com/skeindb/skein/internal/data/store"
)

// Facts are what a plan depends on besides the commands.
type Facts struct {
	Store   *store.Store
	Waiters *parking.Table // nil while no client is blocked
	DB      int            // the selected one
	InMulti bool
	MayLink bool // command.Env.MayLink
	Pinned  bool // some database is or was unsharded
}

// usual reports whether the commands alone decide.
func (f *Facts) usual() bool { return f.Waiters == nil && !f.MayLink && !f.Pinned }

// pin returns the slot of all keys of a database, or store.NoPin.
func (f *Facts) pin(db int32) int {
	if !f.Pinned {
		return store.NoPin
	}
	return f.Store.DB(int(db)).Pin()
}

// Plan is what comes next. At most one field is set. If none is, the scanned input has nothing more that is worth running now.
type Plan struct {
	Parallel   *Round
	Serial     []byte // whole commands that must run one by one
	Annotation []byte
}

// Plan decides how the next commands run.
func (b *Backlog) Plan(f Facts) Plan {
	from, r := b.next, &b.round
	switch {
	case from == len(b.steps):
		return Plan{}
	case b.steps[from].role == Annotates:
		return Plan{Annotation: b.text(from, from+1)}
	case f.InMulti:
		return b.serial(b.endOfMulti())
	}

	r.limit = b.pace.limit()
	if b.forced > 0 {
		r.limit = limit{writes: 1 + b.chance.IntN(b.forced)}
	}
	obstacle := r.plan(f, len(b.steps))
	switch {
	case r.worthIt():
		return Plan{Parallel: r}
	case obstacle < len(b.steps):
		return b.serial(b.pastObstacles(obstacle, &f))
	case from == 0:
		return b.serial(obstacle)
	}
	return Plan{} // the rest is better off with the input that follows
}

// serial plans the steps up to an index, but not beyond an annotation.
func (b *Backlog) serial(to int) Plan {
	end := b.next
	for end < to && b.steps[end].role != Annotates {
		end++
	}
	return Plan{Serial: b.text(b.next, end)}
}

// endOfMulti returns the index after the next EXEC, or else after the last step.
func (b *Backlog) endOfMulti() int {
	for i := b.next; i < len(b.steps); i++ {
		if b.steps[i].role == EndsMulti {
			return i + 1
		}
	}
	return len(b.steps)
}

// pastObstacles returns the index after a step that has ended a round, and after any others that follow too closely for a round in between.
func (b *Backlog) pastObstacles(last int, f *Facts) int {
	end := min(b.next+store.MaxTouch, len(b.steps))
	for i, work := last+1, int64(0); i < end && work < leastRound && b.forced == 0; i++ {
		switch t := &b.steps[i]; {
		case t.role == Excluded, t.role == Writes && b.heldBack(i, int32(f.DB), f.MayLink, f):
			last, work = i, 0
		case t.role == Writes:
			work += b.pace.costs[t.spec]
		}
	}
	return last + 1
}

// plan makes r the longest round from the next step on that is within its limit, and ends at an index or earlier. It returns
// the index of the step at which it has stopped. The round may have more locks than it needs.
func (r *Round) plan(f Facts, end int) (obstacle int) {
	b := r.b
	r.reset(f)
	db, mayLink, usual := int32(f.DB), f.MayLink, f.usual()
	inMulti, writes, work := false, 0, int64(0)
	for i := r.From; i < end; i++ {
		switch t := &b.steps[i]; t.role {
		case Writes:
			if (!usual || t.links == followsLinks) && b.heldBack(i, db, mayLink, &f) {
				return i
			}
			mayLink = mayLink || t.links == bringsLinks
			t.db, writes, work = db, writes+1, work+b.pace.costs[t.spec]
			r.addLocks(t)
		case Publishes:
			r.Messages = true
			if t.slot != noSlot {
				r.Locks.Add(t.slot)
			}
		case SelectsDB:
			if int(t.db) >= f.Store.DBs() {
				return i
			}
			db = t.db
		case BeginsMulti, EndsMulti:
			if inMulti == (t.role == BeginsMulti) {
				return i
			}
			inMulti = !inMulti
		case Trails:
			if inMulti {
				return i
			}
		case Excluded:
			return i
		}

		if !inMulti && writes > r.writes {
			r.To, r.writes, r.work = i+1, writes, work
			if r.limit.reached(writes, work) {
				return i
			}
		}
	}
	return end
}

// heldBack reports whether the write of step i must run serially, although its role allows a round.
func (b *Backlog) heldBack(i int, db int32, mayLink bool, f *Facts) bool {
	t, pin := &b.steps[i], f.pin(db)
	if t.links == followsLinks && mayLink && pin == store.NoPin { // it may need locks that nobody can name now
		return true
	}
	if f.Waiters == nil || (pin == store.NoPin && t.keys != severalLocks && !f.Waiters.Under(t.slot)) {
		return false
	}

	argv, awaited := b.args(i), false
	b.o.Table.All()[t.spec].EachKey(argv, func(arg int, _ command.KeyFlags) {
		if f.Waiters.Under(f.Store.DB(int(db)).SlotOf(argv[arg])) {
			awaited = awaited || t.links == followsLinks || f.Waiters.Awaits(int(db), argv[arg])
		}
	})
	return awaited
}

// Confirm reports whether the planned round may run, by the facts that hold now that the caller has its locks. Meanwhile
// a client may have blocked on one of its keys, for example.
func (r *Round) Confirm(f Facts) bool {
	if f.usual() && r.facts.usual() {
		return true
	}

	to, held := r.To, r.Locks
	r.plan(f, to)
	same := r.To == to && held.Covers(&r.Locks)
	r.Locks = held
	return same
}

func (r *Round) worthIt() bool {
	b := r.b
	if b.forced > 0 {
		return r.writes > 0
	}
	return r.writes > 1 && max(r.work, b.pace.workOf(len(r.Text(r.From, r.To)))) >= leastRound
}
