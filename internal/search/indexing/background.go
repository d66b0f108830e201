package indexing

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command/defrag"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

const (
	recheck = 200 * time.Millisecond
	// While documents keep being deleted, what is repaired or copied may be deleted next. So that work waits, but not for ever.
	longestDelay = 5 * time.Second
	planEvery    = 10 * time.Millisecond
)

// A chore does a short piece of work, and reports whether there is more.
type chore func() bool

// Run builds, links, repairs and compacts indexes until ctx ends.
func (cat *Catalog) Run(ctx context.Context) {
	for {
		var later <-chan time.Time
		if len(cat.Indexes()) > 0 {
			later = time.After(recheck)
		}
		select {
		case <-ctx.Done():
			return
		case <-cat.work:
		case <-later:
		}
		if chores := cat.plan(ctx); len(chores) > 0 {
			cat.carryOut(ctx, chores)
		}
	}
}

func (cat *Catalog) carryOut(ctx context.Context, chores []chore) {
	const stepsPerCheck = 64 // of memory
	turns := yield.New()
	defer turns.End()
	for steps := 0; len(chores) > 0 && ctx.Err() == nil; chores = cat.plan(ctx) {
		for end := time.Now().Add(planEvery); len(chores) > 0 && time.Now().Before(end); {
			chores = slices.DeleteFunc(chores, func(do chore) bool {
				steps++
				if steps%stepsPerCheck == 0 && cat.e.Gates.Closed(gate.CheckOOM) && !cat.e.Gates.Closed(gate.Recovery) && !cat.unverified() {
					cat.e.Evictor.Run(engine.Waiter{})
				}
				turns.Pass()
				return !do()
			})
		}
	}
}

// plan returns what is to be done now. Scans come first, because queries may be waiting for them.
func (cat *Catalog) plan(ctx context.Context) []chore {
	var scans, others []chore
	st, planned, stopped := cat.state.Load(), map[*scan]bool{}, func() bool { return ctx.Err() != nil }
	for _, x := range st.all {
		if cat.Starved(x) {
			continue
		}
		s, b, first, second := x.nextScan(), x.Backlog(), st.byID[x.id], st.seconds[x.id]
		switch cleanupDue := x.deletions.cleanupDue(b.Docs, b.Sparse || b.Dead > 0); {
		case s != nil && planned[s]:
		case s != nil:
			planned[s], scans = true, append(scans, func() bool { return !cat.Starved(x) && cat.lockAndStep(x, s, stopped) })
		case x == st.former(x.id):
		case b.Parked > 0 && !cat.e.Store.Full():
			others = append(others, func() bool { x.Link(procs.Count()); return x.Backlog().Parked > 0 })
		case x == second || st.former(x.id) != nil: // x is built, so the other one goes
			others = append(others, func() bool { return cat.replace(st, first, x, nil, stopped) })
		case second != nil || !cleanupDue:
		case b.Sparse && cat.roomForSecond(x):
			others = append(others, func() bool { return cat.replace(st, x, x, x.emptyCopy, stopped) })
		case b.Dead > 0:
			others = append(others, func() bool { x.Repair(); return x.Backlog().Dead > 0 })
		}
	}
	if len(scans) > 0 {
		return scans
	}
	return others
}

// Movable returns all indexes, including the second ones, for the defragmenter.
func (cat *Catalog) Movable() (all []defrag.Index) {
	for _, x := range cat.state.Load().all {
		all = append(all, x.Index)
	}
	return all
}

// deletions is what Run remembers about the size of an index.
type deletions struct {
	docs        int
	first, last time.Time
}

// cleanupDue reports whether the time has come to clean up, if there is need to.
func (d *deletions) cleanupDue(docs int, need bool) bool {
	now := time.Now()
	if !need || d.first.IsZero() {
		d.first = now
	}
	if docs != d.docs {
		d.docs, d.last = docs, now
	}
	return now.Sub(d.last) >= recheck || now.Sub(d.first) > longestDelay
}

// lockAndStep takes a step of a scan, or reads the values that it needs from the disk.
func (cat *Catalog) lockAndStep(x *Index, s *scan, stopped func() bool) bool {
	gathered := false
	defer func() { // without the lock
		if gathered {
			s.ahead.Read()
		}
	}()

	slot, _ := store.SplitCursor(s.cursor.Load())
	if !cat.e.Store.LockUnless(slot, stopped) {
		return false
	}
	defer cat.e.Store.Unlock(slot)
	if now, _ := store.SplitCursor(s.cursor.Load()); now != slot || s.done.Load() || x.closed.Load() {
		return false
	}
	_, pos := store.SplitCursor(s.cursor.Load())
	gathered = s.ahead.Gather(s.db, slot, pos, func(o *store.Obj) bool { return cat.wants(s, o) })
	if !gathered {
		cat.step(s)
	}
	return true
}

// wants reports whether a member of a scan may want a key.
func (cat *Catalog) wants(s *scan, o *store.Obj) bool {
	var few [4]*Index
	return slices.ContainsFunc(cat.state.Load().covering(few[:0], o.DB(), o.Key()), func(x *Index) bool { return x.scan.Load() == s })
}

// replace puts x in the place of old, with the second index that newSecond makes, if any. It does nothing if st is out of date.
func (cat *Catalog) replace(st *state, old, x *Index, newSecond func() *Index, stopped func() bool) (more bool) {
	if cat.state.Load() != st || !cat.e.Store.LockGlobalUnless(stopped) {
		return false
	}
	var unused []*Index
	if cat.state.Load() == st && x.Complete() {
		next := &state{definitions: st.definitions, indexes: slices.Clone(st.indexes), seconds: maps.Clone(st.seconds)}
		next.indexes[slices.Index(st.indexes, old)] = x
		if delete(next.seconds, x.id); newSecond != nil {
			next.seconds[x.id] = newSecond()
			next.seconds[x.id].ReportSpare(&cat.e.Env.Transient, true)
		}
		x.succeed(old)
		x.ReportSpare(&cat.e.Env.Transient, false)
		unused = cat.publish(next)
	}
	cat.e.Store.UnlockGlobal()
	for _, x := range unused {
		x.Close()
	}
	return false
}
