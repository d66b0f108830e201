package importer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/indexcopy"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// in returns a function that runs commands in a database.
func (l *link) in(db int) indexcopy.Ask {
	return func(args ...string) (reply resp.Reply, err error) {
		err = l.run(db, [][]string{args}, func(_ int, v resp.Reply) { reply = v })
		return reply, cmp.Or(err, reply.Err())
	}
}

// readIndexes returns the search indexes of the origin. All of its shards have the same. exact is false if they were
// put together from FT.INFO.
func (r *round) readIndexes(ctx context.Context) (all indexdefs.Set, exact bool, err error) {
	if r.t.noIndexes {
		return nil, true, nil
	}
	l, err := r.from.open(ctx, r.from.shards[0].addr)
	if err != nil {
		return nil, false, err
	}
	defer l.Close()
	info, err := l.one("INFO")
	if err != nil {
		return nil, false, err
	}
	fields := client.Fields(info.Text())
	if _, err = l.in(0)("FT._LIST"); client.Is(err, client.UnknownCommand) || err != nil && fields["search_number_of_indexes"] == "0" {
		return nil, true, nil
	} else if client.Refused(err) && fields["search_number_of_indexes"] == "" && len(r.t.indexes) == 0 {
		r.t.say("The origin refuses FT._LIST (%v). If it has search indexes, they are not copied.", err)
		r.t.noIndexes = true
		return nil, true, nil
	}
	if all, err = indexcopy.Dump(l.in(0)); err == nil {
		if l.oneDB {
			all = all.In(l.first).Swap(l.first, 0)
		}
		return all, true, nil
	}
	// Redis has indexes only in database 0, but lists them in every database.
	_, valkey := fields["valkey_version"]
	_, skein := fields["skein_version"]
	anyDB := valkey || skein
	if err = nil; anyDB || l.first == 0 {
		all, err = indexcopy.Describe(l.in(0), 0)
	}
	for db := range client.Keyspace(fields, "keys") {
		if db != 0 && anyDB && !l.oneDB && err == nil {
			var more indexdefs.Set
			more, err = indexcopy.Describe(l.in(db), db)
			all = append(all, more...)
		}
	}
	if err != nil {
		err = fmt.Errorf("cannot read the origin's search indexes (%w); to leave them out, add --no-indexes", err)
	}
	return all, false, err
}

// announceReplacement prints the definition of an index that the target had before the import. If the target cannot
// show it, the origin's earlier one is printed, which lacks only the target's own aliases and synonyms.
func (r *round) announceReplacement(to *transfer.Target, old *indexdefs.Record) error {
	present, err := indexcopy.Dump(func(args ...string) (resp.Reply, error) { return to.AskIn(old.DB, to.Primaries[0].Addr, args...) })
	if err != nil && !client.Refused(err) {
		return err
	}
	r.t.say("Replacing the target's search index %q, because the origin has changed it. These commands restore it in database %d:", old.Def.Name, old.DB)
	for _, words := range cmp.Or(present.Find(old.DB, old.Def.Name), old).Commands() {
		r.t.say("  %s", config.JoinArgs(words...))
	}
	return nil
}
