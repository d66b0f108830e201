package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// flushes reports whether whole databases are emptied first.
func (r *restore) flushes() bool { return r.Replace && r.Match == "" }

// whole reports whether all of the source is restored.
func (r *restore) whole() bool { return r.Match == "" && !r.OneDatabase }

// readDefinitions adds the source's users and settings to the needs. A restore of a part takes only the protection of its databases.
func (r *restore) readDefinitions(ctx context.Context, src *dataset.Source) error {
	var all []transfer.Definition
	if src.Topology != nil {
		text, err := src.Topology(ctx)
		if archive.IsLost(err) {
			r.warn("any shared users and settings are not restored: " + err.Error())
		} else if err != nil {
			return err
		}
		all = transfer.ParseDefinitions(string(text))
	}
	policies := transfer.PoliciesOf(all)
	if r.whole() {
		r.needs.Definitions, r.needs.Policies = all, policies
		return nil
	}
	if src.Topology == nil && r.Database != r.Into { // a copy is usually made beside its original
		policies = transfer.Protections(r.target.Primaries[0].Info)
		if _, protected := policies[r.Database]; protected {
			r.warn(fmt.Sprintf("the source records no eviction policies, so that of the target's database %d is taken", r.Database))
		}
	}
	r.needs.Policies = config.DatabasePolicies{}
	for db, policy := range policies {
		if into, ok := r.renumber(db); ok && policy == config.NoEviction {
			r.needs.Policies[into] = policy
		}
	}
	return nil
}

// makePlan looks at the target again, and compares it with the source. It changes nothing.
func (r *restore) makePlan(loans string) error {
	t, err := r.target.lookPatiently()
	if err != nil {
		return err
	}
	o := transfer.Options{Flush: r.flushes(), FlushAll: r.Replace && r.whole(), InUse: r.inUse, KeepPolicies: r.Match != "" && r.Database == r.Into, LendRoom: true, Loans: loans,
		AssumeRoom: r.AssumeRoom,
		Replaces:   func(string) bool { return r.whole() && !r.Add },
		Keeps:      func(db int) bool { return r.Add && r.inUse && t.covers(db) },
		Leftover:   func(db int, key []byte) bool { return r.needs.drafts[dbKey{db, string(key)}] },
		Overwrites: func(db int, key []byte) bool {
			deleted := r.Replace && t.covers(db) && glob.Match([]byte(r.Match), key, false)
			return deleted || r.needs.names.has(db, key) || string(key) == markerKey
		}}
	if !r.Add && !r.Replace {
		o.InPlace = r.needs.wholeMemory
	}
	if r.Users {
		o.Users = transfer.OverwriteUsers
	}
	r.target = t
	r.plan, err = t.Plan(r.needs.Contents, o)
	return err
}

// renewPlan makes the plan again after a wait for the user. It fails if the new one does harm that the user has not seen.
func (r *restore) renewPlan(loans string) error {
	shown, wasEmpty := r.plan.Victims(), r.target.keys == 0
	if err := r.makePlan(loans); err != nil {
		return err
	}
	if wasEmpty && r.target.keys > 0 && !r.Replace {
		if !r.Merge && !r.Add {
			return errors.New("the target has got keys since the plan was made; add --merge, --replace or --add")
		}
		r.inUse = true
		if err := r.makePlan(loans); err != nil {
			return err
		}
	}
	for _, db := range r.plan.Victims() {
		if !slices.Contains(shown, db) {
			return fmt.Errorf("the target has changed since the plan was made, and may now evict keys from database %d. Run the command again", db)
		}
	}
	return r.check()
}

var (
	errUnprepared = errors.New("the databases cannot be prepared")
	errReplaced   = errors.New("a primary of the target has lost its slots")
)

// unsteady reports whether an attempt has failed because the target was changing.
func unsteady(err error) bool {
	return client.HasCode(err, "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "BUSY", "NOREPLICAS") ||
		errors.Is(err, keywriter.ErrUnsteady) || errors.Is(err, errUnprepared) || errors.Is(err, errReplaced)
}

// maxAttempts is how often a restore begins if the target keeps changing.
const maxAttempts = 5

// carryOut changes the data of the target. It starts over if a primary is replaced meanwhile, because
// the successor may lack any step.
func (r *restore) carryOut(ctx context.Context, src *dataset.Source, m *marker) error {
	if t := r.target; r.Add && len(r.needs.drafts) > 0 {
		found, err := t.AskIn(t.db, t.markerNode(t.db), "EXISTS", markerKey) // the user may lack GET
		r.afterUnfinished = err != nil || found.Int > 0
	}

	for attempt := 1; ; attempt++ {
		err := r.attempt(ctx, src, m)
		now, unseen := r.target.lookPatiently()
		if unseen != nil {
			return cmp.Or(err, unseen)
		}
		suspects := r.countEvictions(now)
		cause := now.CheckPrimaries(r.target.Target)
		if cause == nil && unsteady(err) {
			cause = err
		}
		if cause == nil && err == nil {
			return r.checkKeys(ctx, src, suspects)
		}
		if cause == nil || attempt == maxAttempts {
			return cmp.Or(cause, err)
		}
		r.out.Linef("Starting over: %v.", cause)
		r.afterUnfinished = true
		time.Sleep(time.Duration(attempt-1) * time.Second)
		if err := r.makePlan(m.loans); err != nil {
			return err
		}
		r.plan.Print(r.out)
		if err := r.plan.SetPolicies(r.out); err != nil {
			return err
		}
	}
}

// attempt takes each step once. All are safe to repeat.
func (r *restore) attempt(ctx context.Context, src *dataset.Source, m *marker) error {
	r.tally.beginAttempt()
	if err := r.plan.Prepare(); err != nil { // first, because it is refused while slots move
		return fmt.Errorf("%w: %w", errUnprepared, err)
	}
	r.target.SetPins(r.plan.Pins)
	m.loans = r.plan.Loans()
	if r.Replace {
		if err := r.clear(); err != nil {
			return err
		}
	}
	if err := r.removeDrafts(ctx); err != nil { // they may leave no room for the marker
		return err
	}
	if err := r.target.mark(ctx, *m); err != nil {
		return err
	}
	if err := r.define(); err != nil {
		return err
	}
	return r.write(ctx, src)
}

// define comes before the keys: only loading a function shows whether the target accepts it, and indexes are to be
// complete when the restore ends.
func (r *restore) define() (err error) {
	shown := slices.Clone(r.plan.Conflicts)
	if r.flushes() {
		err = r.plan.DropIndexes()
	}
	if err == nil {
		err = r.plan.Define()
	}
	for try := 1; errors.As(err, new(transfer.IndexError)) && client.Refused(err) && try < maxAttempts; try++ {
		err = r.plan.Redefine()
	}
	for _, text := range r.plan.Conflicts {
		if !slices.Contains(shown, text) {
			shown = append(shown, text)
			r.out.Linef("Conflict: %s.", text)
		}
	}
	return err
}

func (r *restore) write(ctx context.Context, src *dataset.Source) error {
	defer r.plan.LendRoom(r.out)()
	r.began = time.Now()
	for _, overrides := range []bool{r.Add, !r.Add} { // with --add, the first value of a key stays
		parts := slices.DeleteFunc(slices.Clone(src.Parts), func(p *dataset.Part) bool { return p.Overrides != overrides })
		err := parallel(ctx, parts, func(ctx context.Context, p *dataset.Part) error {
			w := r.partWriter(ctx, p)
			defer r.tally.addWriter(w)
			if r.Add {
				w.kept, w.afterUnfinished = map[int]int64{}, r.afterUnfinished
			}
			err := p.Each(ctx, r.selecting(func(k *dataset.Key) error {
				if r.expired(w, k) {
					r.tally.expired.Add(1)
					return nil
				} else if string(k.Name) == markerKey {
					return nil
				}
				if n := r.tally.read.Add(1); n%1024 == 0 {
					r.out.Count(int(n+r.tally.expired.Load()), int(r.needs.keys), "keys", r.began)
					if r.target.LostPrimary() { // the restore will start over anyway
						return errReplaced
					}
				}
				return w.put(k)
			}))
			if err != nil { // the writer may have lost a connection, or be in the middle of a batch
				return err
			}
			return w.finish()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// partWriter returns a writer for the keys of a part.
func (r *restore) partWriter(ctx context.Context, p *dataset.Part) *writer {
	w := r.target.writer(ctx)
	w.plan, w.progress, w.out.AwaitRoom = r.plan, r.out, r.plan.Compresses()
	if r.ShiftTTL {
		w.shiftMs = archive.TimeOf(r.began).Sub(p.Time).Milliseconds()
	}
	return w
}

// expired reports whether a key is left out because of its TTL.
func (r *restore) expired(w *writer, k *dataset.Key) bool {
	return k.ExpireAtMs != 0 && k.ExpireAtMs <= r.began.UnixMilli()-w.shiftMs
}
