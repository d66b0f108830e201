package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/indexcopy"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/libcopy"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// plan compares the origin with the target, and shows the result. It changes nothing.
func (r *round) plan(ctx context.Context) (*transfer.Plan, error) {
	to, from, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	from.Policies = transfer.PoliciesOf(from.Definitions)
	scale, err := to.Scale()
	if scale != nil {
		defer scale.Close()
	}
	for i := 0; i < len(r.from.shards) && err == nil; i++ {
		err = r.weigh(ctx, r.from.shards[i], scale, &from)
	}
	if err != nil {
		return nil, err
	}
	for db := range r.from.pins {
		if !r.from.oneDB || db == r.from.db {
			from.Database(db - r.from.db + r.to.db).Unsharded = true
		}
	}
	plan, err := r.compareWith(to, from)
	if err == nil {
		plan.Print(r.t.out)
		err = r.reportLeftBehind(ctx, to, from.Definitions)
	}
	return plan, err
}

// compareWith makes a plan. A conflict is an error, because the origin's clients would find something else at the target.
func (r *round) compareWith(to *transfer.Target, from transfer.Contents) (*transfer.Plan, error) {
	// With one database, the target's libraries may be those of other applications.
	o := transfer.Options{MayShard: true, AssumeRoom: r.t.assumeRoom, Replaces: func(name string) bool { return !r.to.oneDB || r.t.libraries[name] }}
	o.Keeps = func(db int) bool { return r.from.isTarget && db == r.from.db }
	if r.t.users {
		o.Users = transfer.AddUsers
	}
	plan, err := to.Plan(from, o)
	if len(plan.Conflicts) > 0 {
		err = errors.Join(err, errors.New(strings.Join(plan.Conflicts, "\n")+"\nRename or delete them on one side, or leave the origin's out with --no-indexes or --no-functions"))
	}
	if err != nil && !errors.As(err, new(net.Error)) && !errors.Is(err, io.EOF) && !slotHasMoved(err) {
		err = final{err}
	}
	return plan, err
}

// survey returns the target as it is now, and the functions, search indexes and definitions of the origin.
func (r *round) survey(ctx context.Context) (to *transfer.Target, from transfer.Contents, err error) {
	from = transfer.Contents{Cluster: r.from.owners != nil, Functions: map[string]string{}}
	for i := 0; i < len(r.from.shards) && err == nil && !r.from.isTarget; i++ {
		err = r.readDefinitions(ctx, r.from.shards[i], &from)
	}
	if err == nil {
		from.Indexes, r.exactIndexes, err = r.readIndexes(ctx)
		from.Indexes = from.Indexes.Swap(0, r.to.db)
	}
	if err == nil {
		to, err = r.to.inspect(ctx)
	}
	return to, from, err
}

func (r *round) readDefinitions(ctx context.Context, s *shard, from *transfer.Contents) error {
	l, err := r.from.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	if r.from.functions && !r.t.noFunctions {
		libraries, err := libcopy.List(l.one)
		if err != nil {
			return fmt.Errorf("cannot read the origin's functions (%w); allow FUNCTION LIST, or leave functions out with --no-functions", err)
		}
		maps.Copy(from.Functions, libraries)
	}
	if from.Cluster && !r.from.oneDB && s == r.from.shards[0] && !r.t.noDefinitions {
		if from.Definitions, err = transfer.Export(l.one); client.HasCode(err, "NOPERM") {
			r.t.noDefinitions = true
			r.t.say("Warning: shared users and settings are not copied: %v", err)
		} else if !client.Refused(err) {
			return err
		}
	}
	return nil
}

// weigh adds the databases of a shard, with the memory that they will take.
func (r *round) weigh(ctx context.Context, s *shard, scale *keysize.Scale, from *transfer.Contents) error {
	l, err := r.from.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	info, err := l.Info()
	if err != nil {
		return err
	}
	counts := client.Keyspace(info, "keys")
	var samples []*sampled
	for db, n := range counts {
		if db -= r.from.db; r.from.oneDB && db != 0 {
			continue
		}
		d := from.Database(db + r.to.db)
		if policy, ok := transfer.Protections(info)[db+r.from.db]; ok {
			from.Policies[db+r.to.db] = policy
		}
		if d.Keys += n; len(from.Indexes.In(db+r.to.db)) > 0 && int64(len(from.Indexes)) == client.Number(info, "search_number_of_indexes") {
			d.CountIndexes(n, dataset.MemoryOf(info).Indexes, from.Indexes.Swap(r.to.db, r.from.db), counts)
		}
		if scale != nil || len(r.from.pins) > 0 {
			one := &sampled{db: db, into: d, names: map[string]bool{}}
			if err := one.take(l, n, scale); err != nil {
				return err
			}
			samples = append(samples, one)
		}
	}
	if scale == nil {
		return nil
	}
	return addMissedKeys(l, info, samples)
}

// define gives the target the origin's present functions and search indexes, and returns the plan for that.
func (r *round) define() (*transfer.Plan, error) {
	to, from, err := r.survey(r.ctx)
	if err == nil {
		err = r.dropOutdated(to, from)
	}
	if err != nil {
		return nil, err
	}
	plan, err := r.compareWith(to, from)
	if err != nil {
		return nil, err
	}
	for name := range from.Functions {
		if plan.Loads(name) || !r.to.oneDB {
			r.t.libraries[name] = true
		}
	}
	r.t.indexes = append(r.t.indexes, plan.NewIndexes...) // now, because Define may fail halfway
	if err := plan.Define(); err != nil {
		return nil, fmt.Errorf("%w; to leave it out, add --no-indexes or --no-functions", err)
	}
	r.t.matched = from.Indexes
	for _, index := range plan.NewIndexes {
		if r.t.say("Created the search index %q. The target builds it in the background; FT.INFO shows the progress.", index.Def.Name); !r.exactIndexes {
			r.t.say("The origin may not show its %s. If the index has any, they may be missing.", indexcopy.NotShown)
		}
	}
	return plan, nil
}

// dropOutdated deletes what this import has defined and the origin has dropped or changed since. Documents stay.
// An index that the target already had, perhaps from an interrupted import, is deleted only to make way for its successor.
func (r *round) dropOutdated(to *transfer.Target, from transfer.Contents) error {
	for name := range r.t.libraries {
		for i := 0; i < len(to.Primaries) && from.Functions[name] == ""; i++ {
			if _, err := to.Ask(to.Primaries[i].Addr, "FUNCTION", "DELETE", name); err != nil && !client.Is(err, client.NoSuchLibrary) {
				return err
			}
		}
	}
	for _, old := range r.t.matched {
		inUse := func(name string) bool { return from.Indexes.Find(old.DB, name) != nil }
		if r.t.indexes.Find(old.DB, old.Def.Name) == nil && !indexcopy.Same(old, from.Indexes.Find(old.DB, old.Def.Name)) &&
			(inUse(old.Def.Name) || slices.ContainsFunc(old.Aliases, inUse)) {
			if err := r.announceReplacement(to, old); err != nil {
				return err
			}
			r.t.indexes = append(r.t.indexes, old)
		}
	}
	r.t.matched = nil
	for _, old := range slices.Clone(r.t.indexes) {
		if !indexcopy.Same(old, from.Indexes.Find(old.DB, old.Def.Name)) {
			if _, err := to.AskIn(old.DB, to.Primaries[0].Addr, "FT._DROPINDEXIFX", old.Def.Name); err != nil {
				return fmt.Errorf("search index %q: %w", old.Def.Name, err)
			}
			r.t.indexes = r.t.indexes.Filter(func(other *indexdefs.Record) bool { return other != old })
		}
	}
	return nil
}
