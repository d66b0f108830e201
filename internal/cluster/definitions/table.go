package definitions

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// Entry is the last change of a definition. Of two entries the higher Count wins, and then the higher Node.
//
// Unless the kind has versions of its own, Count is the time of the change in Unix milliseconds, but at least one
// more than that of the entry which it replaces. So a change made with knowledge of another wins, whatever the clocks say.
type Entry struct {
	Count uint64
	Node  string // where it was made, perhaps followed by the marks of passwords.go and split.go, and by forAll or toFiles
	Gone  bool   // it was deleted, which must be remembered
	Text  string
}

// These marks end Entry.Node, so that older releases pass them on.
const (
	forAll  = "+"
	toFiles = "-" // each node goes back to its own files; Text is what they said where the entry was made
)

func (e Entry) isReset() bool { return strings.HasSuffix(e.Node, toFiles) }

// Value returns what the entry sets.
func (e Entry) Value() Value { return Value{e.Text, e.Gone} }

// id tells the entry from all others of its name.
func (e Entry) id() string { return Sum(fmt.Sprintln(e.Count, e.Node, e.Gone, e.Text))[:16] }

// ForAll reports whether nodes follow the entry even without cluster-acl-sync.
func (e Entry) ForAll() bool { return strings.HasSuffix(e.Node, forAll) }

// compare orders any two entries, because a node that was restored to an older state may use a version twice.
func (e Entry) compare(o Entry) int {
	return cmp.Or(cmp.Compare(e.Count, o.Count), cmp.Compare(e.Node, o.Node), cmp.Compare(e.goneRank(), o.goneRank()), cmp.Compare(e.Text, o.Text))
}

func (e Entry) goneRank() int {
	if e.Gone {
		return 1
	}
	return 0
}

// Entries are those of one kind, by name.
type Entries map[string]Entry

// Table holds entries by their kind. Once it is shared, neither it nor its Entries change.
type Table map[string]Entries

// Put adds an entry to a table that is being built.
func (t Table) Put(kind, name string, e Entry) {
	if t[kind] == nil {
		t[kind] = Entries{}
	}
	t[kind][name] = e
}

func (t Table) all() iter.Seq2[key, Entry] {
	return func(yield func(key, Entry) bool) {
		for kind, entries := range t {
			for name, e := range entries {
				if !yield(key{kind, name}, e) {
					return
				}
			}
		}
	}
}

// Lacks returns what is newer in o.
func (t Table) Lacks(o Table) Table {
	news := Table{}
	for kind, entries := range o {
		for name, e := range entries {
			if old, ok := t[kind][name]; !ok || old.compare(e) < 0 {
				news.Put(kind, name, e)
			}
		}
	}
	return news
}

// Merge returns the newest entries of both tables. It is commutative, associative and idempotent.
func (t Table) Merge(o Table) Table {
	merged := Table{}
	maps.Copy(merged, t)
	for kind, news := range t.Lacks(o) {
		merged[kind] = make(Entries, len(t[kind])+len(news))
		maps.Copy(merged[kind], t[kind])
		maps.Copy(merged[kind], news)
	}
	return merged
}

// Only returns the kinds for which keep is true.
func (t Table) Only(keep func(kind string) bool) Table {
	t = maps.Clone(t)
	maps.DeleteFunc(t, func(kind string, _ Entries) bool { return !keep(kind) })
	return t
}

// forget drops all but the latest maxGone tombstones.
func (es Entries) forget() {
	gone := slices.DeleteFunc(slices.Collect(maps.Keys(es)), func(name string) bool { return !es[name].Gone })
	if len(gone) > maxGone {
		slices.SortFunc(gone, func(a, b string) int { return cmp.Or(es[b].compare(es[a]), cmp.Compare(b, a)) })
		for _, name := range gone[maxGone:] {
			delete(es, name)
		}
	}
}

// Sum returns a checksum of a text.
func Sum(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// Sum returns a checksum of the entries.
func (es Entries) Sum() string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(es)) {
		e := es[name]
		fmt.Fprintln(h, name, e.Count, e.Node, e.Gone, len(e.Text), e.Text)
	}
	return string(h.Sum(nil))
}

// String returns the table as it is saved and sent, with a line for each entry. A deletion has no text.
//
//	<count> <node> "<kind> <name>" ["<text>"]
func (t Table) String() string {
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(t)) {
		for _, name := range slices.Sorted(maps.Keys(t[kind])) {
			e := t[kind][name]
			fmt.Fprintf(&b, "%d %s %s", e.Count, config.Quote(e.Node), config.Quote(kind+" "+name))
			if !e.Gone {
				b.WriteString(" " + config.Quote(e.Text))
			}
			b.WriteByte('\n')
		}
	}
	return b.String()
}

var errMalformed = errors.New("the definitions are malformed")

// Parse reads what String has written.
func Parse(text string) (Table, error) {
	t := Table{}
	for line := range strings.Lines(text) {
		line, whole := strings.CutSuffix(line, "\n")
		f, ok := config.SplitArgs(line)
		if !ok || !whole || len(f) < 3 || len(f) > 4 {
			return nil, errMalformed
		}
		count, err := strconv.ParseUint(f[0], 10, 63)
		kind, name, named := strings.Cut(f[2], " ")
		if _, twice := t[kind][name]; err != nil || !named || twice {
			return nil, errMalformed
		}
		t.Put(kind, name, Entry{count, f[1], len(f) == 3, strings.Join(f[3:], "")})
	}
	return t, nil
}
