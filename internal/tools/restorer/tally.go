package restorer

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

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

// addWriter adds the keys that the target has confirmed to a writer that has ended. Any goroutine may call it.
func (t *tally) addWriter(w *writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for db, n := range w.sent {
		t.sent[db] += n
		t.kept[db] += w.kept[db]
	}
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
