package restorer

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// tally counts what a restore has done, by database.
type tally struct {
	deleted, evicted map[int]int64 // in all attempts; see transfer.AnyDatabase

	// These are of the last attempt.
	read, expired atomic.Int64
	mu            sync.Mutex
	sent, kept    map[int]int64 // kept: sent with --add, and the target had them
}

func (t *tally) beginAttempt() {
	t.read.Store(0)
	t.expired.Store(0)
	t.sent, t.kept = map[int]int64{}, map[int]int64{}
}

// addWriter adds the keys of a writer that has ended, without the batches that failed or were not answered. Any goroutine may call it.
func (t *tally) addWriter(w *writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range w.pipes {
		for _, b := range []batch{p.filling, p.sent} {
			if len(b.ends) > 0 {
				w.sent[b.db] = max(w.sent[b.db]-int64(len(b.ends)), w.kept[b.db])
			}
		}
	}
	for db, n := range w.sent {
		t.sent[db] += n
		t.kept[db] += w.kept[db]
	}
}

// countEvictions adds what the primaries have evicted during an attempt. It returns an error if a restored
// database has lost keys, beyond what the plan has announced.
func (r *restore) countEvictions(now *target) (err error) {
	for _, p := range r.target.Primaries {
		info := now.InfoOf(p.Addr)
		if info["run_id"] != p.Info["run_id"] {
			continue
		}
		for db, n := range transfer.Evictions(p.Info, info) {
			r.tally.evicted[db] += n
		}
		restored := func(db int) bool { return r.needs.Databases[db] != nil }
		unplanned := func(db int) bool { return restored(db) && !r.plan.MayLose(db) }
		allowed := client.KeyspaceTotal(info, "keys") / 4 // more shows that the plan was wrong
		for db, n := range client.Keyspace(p.Info, "keys") {
			if !r.flushes() || !r.target.covers(db) {
				allowed += n
			}
		}
		evicted := func(in func(db int) bool) int64 { return transfer.Evicted(p.Info, info, in, r.needs.expiring) }
		anyUnplanned := slices.ContainsFunc(slices.Collect(maps.Keys(r.tally.sent)), unplanned)
		if anyUnplanned && evicted(unplanned) > 0 || evicted(restored) > allowed {
			err = fmt.Errorf("%s has evicted keys; raise its maxmemory, or protect the database with database-maxmemory-policy", p.Addr)
		}
	}
	return err
}

// printDatabases prints a line for each database that has changed.
func (t *tally) printDatabases(out *terminal.Progress) {
	all := maps.Clone(t.sent)
	maps.Copy(all, t.deleted)
	maps.Copy(all, t.evicted)
	_, unknown := all[transfer.AnyDatabase]
	delete(all, transfer.AnyDatabase)
	for _, db := range slices.Sorted(maps.Keys(all)) {
		line := fmt.Sprintf("Database %d: %s restored, %d deleted", db, terminal.Plural(t.sent[db]-t.kept[db], "key"), t.deleted[db])
		if !unknown {
			line += fmt.Sprintf(", %d evicted", t.evicted[db])
		}
		out.Linef("%s.", line)
	}
	if unknown {
		out.Linef("The target has evicted %s, and does not say from which databases.", terminal.Plural(sum(t.evicted), "key"))
	}
}

func sum(byDB map[int]int64) (total int64) {
	for _, n := range byDB {
		total += n
	}
	return total
}
