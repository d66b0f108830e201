// Package configmerge keeps users, functions and chosen settings the same on all Skein nodes
// of a cluster (cluster-acl-sync).
//
// Each node has a table that says what was changed by whom (Table). Tables can be merged in
// any order and any number of times with the same result, so nodes need no leader and no
// history. A node that changes something tells the others at once. Each node also asks
// another one every second whether their tables agree, so that nodes that were away catch
// up (Keeper). They talk to each other as clients with ACL SYNC, with the rights of masteruser.
//
// Read table.go, keeper.go, record.go (changes made here), take.go (changes made elsewhere),
// calls.go. The package opens no sockets and writes no files. It does not
// know what users, functions and settings are; the parts that it is given do.
//
// Merging tables, instead of a log with a leader, lets any node accept a change, even in a minority.
// Changes travel over client connections because the bus trusts whoever connects, while a client
// must log in as a user who may change users anyway. A node that joins brings none of its own
// changes along, so a password that was set on it for a test does not spread to the cluster.
package configmerge

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
)

// Version orders the changes of one thing: the higher count wins or, if counts are equal,
// the higher node id. The count of a change is the time when it was made, in Unix milliseconds, but at least
// one more than that of the change which it replaces. So a change made with knowledge
// of another one wins, whatever the clocks say. Of two changes that do not know of each
// other, the later one wins if the clocks agree.
type Version struct {
	Count uint64
	Node  string
}

// Entry is the last change of a thing.
type Entry struct {
	Version
	Gone bool // it was deleted, which must be remembered
	Text string
}

// compare orders entries of one thing. It also compares the rest of the entries, because a
// node that was restored to an older state may use a version twice.
func (e Entry) compare(o Entry) int {
	return cmp.Or(cmp.Compare(e.Count, o.Count), cmp.Compare(e.Node, o.Node), cmp.Compare(e.goneRank(), o.goneRank()), cmp.Compare(e.Text, o.Text))
}

func (e Entry) goneRank() int {
	if e.Gone {
		return 1
	}
	return 0
}

// Table holds the last change of each thing by its name, such as "user alice".
type Table struct {
	Cluster uint64 // the id of the cluster, 0: none yet
	Entries map[string]Entry
}

// maxGone is how many deletions are remembered. If a node was away during more than that,
// things whose deletion was forgotten come back.
const maxGone = 10000

// Merge takes from o what is newer there. Merging is commutative, associative and
// idempotent.
func (t *Table) Merge(o *Table) {
	for name, e := range o.Entries {
		if old, ok := t.Entries[name]; !ok || old.compare(e) < 0 {
			t.put(name, e)
		}
	}
	t.forget()
}

func (t *Table) put(name string, e Entry) {
	if t.Entries == nil {
		t.Entries = map[string]Entry{}
	}
	t.Entries[name] = e
}

// forget drops the oldest deletions beyond maxGone.
func (t *Table) forget() {
	var gone []string
	for name, e := range t.Entries {
		if e.Gone {
			gone = append(gone, name)
		}
	}
	if len(gone) <= maxGone {
		return
	}
	slices.SortFunc(gone, func(a, b string) int { return cmp.Or(t.Entries[a].compare(t.Entries[b]), cmp.Compare(a, b)) })
	for _, name := range gone[:len(gone)-maxGone] {
		delete(t.Entries, name)
	}
}

// next returns the version for a change of a thing that node makes now. Other things do not count,
// or a burst of changes would push the versions into the future.
func (t *Table) next(name, node string, now time.Time) Version {
	return Version{max(uint64(max(now.UnixMilli(), 0)), max(t.Entries[name].Count, adoptedCount)+1), node}
}

// maxCount is far beyond any time. After a count close to the largest number there could be
// no further changes.
const maxCount = 1 << 62

// String returns the table in the form that is saved and sent, with a line for each entry,
// sorted by name. Equal tables have equal texts. A line without the last word means that
// the thing was deleted.
//
//	cluster <id>
//	<count> <node> "<name>" ["<text>"]
func (t *Table) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %d\n", t.Cluster)
	for _, name := range slices.Sorted(maps.Keys(t.Entries)) {
		e := t.Entries[name]
		fmt.Fprintf(&b, "%d %s %s", e.Count, config.Quote(e.Node), config.Quote(name))
		if !e.Gone {
			b.WriteString(" " + config.Quote(e.Text))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

var errTable = errors.New("shared: malformed line")

// Parse reads what String has written.
func Parse(text string) (*Table, error) {
	t := &Table{}
	first := true
	for line := range strings.Lines(text) {
		f, ok := config.SplitArgs(strings.TrimSuffix(line, "\n"))
		if !ok || len(f) < 2 {
			return nil, errTable
		}
		if first {
			id, err := strconv.ParseUint(f[1], 10, 64)
			if f[0] != "cluster" || len(f) != 2 || err != nil {
				return nil, errTable
			}
			t.Cluster, first = id, false
			continue
		}
		count, err := strconv.ParseUint(f[0], 10, 64)
		if err != nil || count > maxCount || len(f) < 3 || len(f) > 4 || t.Entries[f[2]].Node != "" || f[1] == "" {
			return nil, errTable
		}
		e := Entry{Version: Version{count, f[1]}, Gone: len(f) == 3}
		if !e.Gone {
			e.Text = f[3]
		}
		t.put(f[2], e)
	}
	return t, nil
}
