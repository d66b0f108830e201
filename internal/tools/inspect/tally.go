package inspect

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// entry is one key. Its name is borrowed.
type entry struct {
	name    []byte
	db      int
	kind    string // the reply to TYPE
	bytes   int64
	expires bool
	ttlMs   int64
}

// sum is the size of a set of keys.
type sum struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
}

func (s *sum) add(bytes int64) { s.Keys, s.Bytes = s.Keys+1, s.Bytes+bytes }

const day = 24 * time.Hour

// ttlClasses are the rows for keys that expire. A key is in the first whose limit its TTL does not exceed.
var ttlClasses = [...]struct {
	name    string
	limitMs int64
}{
	{"expired", 0},
	{"up to 1 minute", time.Minute.Milliseconds()},
	{"up to 1 hour", time.Hour.Milliseconds()},
	{"up to 1 day", day.Milliseconds()},
	{"up to 7 days", 7 * day.Milliseconds()},
	{"up to 30 days", 30 * day.Milliseconds()},
	{"over 30 days", math.MaxInt64},
}

// Longer names and prefixes are cut off.
const (
	maxNameBytes   = 1024
	maxPrefixBytes = 200
)

// tally sums up keys.
type tally struct {
	top       int
	separator []byte
	depth     int
	progress  *terminal.Progress

	source     string
	warnings   []string
	total      sum
	byType     map[string]*sum
	byDB       map[int]*sum
	persistent sum
	byTTL      [len(ttlClasses)]sum
	noPrefix   sum
	prefixes   prefixCounter
	largest    []largeKey // up to twice top; see trimLargest
	threshold  int64      // a key must be larger to be among them
}

func newTally(top int, separator string, depth int, progress *terminal.Progress) *tally {
	return &tally{top: top, separator: []byte(separator), depth: depth, progress: progress,
		byType: map[string]*sum{}, byDB: map[int]*sum{}, prefixes: prefixCounter{limit: maxPrefixes}, threshold: -1}
}

func (t *tally) add(e entry) {
	if t.total.add(e.bytes); t.total.Keys%4096 == 0 {
		t.progress.Status("Read " + terminal.Plural(t.total.Keys, "key"))
	}
	if t.byType[e.kind] == nil {
		t.byType[e.kind] = &sum{}
	}
	t.byType[e.kind].add(e.bytes)
	if t.byDB[e.db] == nil {
		t.byDB[e.db] = &sum{}
	}
	t.byDB[e.db].add(e.bytes)
	if e.expires {
		i := 0
		for e.ttlMs > ttlClasses[i].limitMs {
			i++
		}
		t.byTTL[i].add(e.bytes)
	} else {
		t.persistent.add(e.bytes)
	}
	if prefix := t.prefixOf(e.name); len(prefix) > 0 {
		t.prefixes.add(prefix, e.bytes)
	} else {
		t.noPrefix.add(e.bytes)
	}
	if e.bytes > t.threshold {
		k := largeKey{name: nameOf(e.name, maxNameBytes), DB: e.db, Type: e.kind, Bytes: e.bytes}
		if e.expires {
			k.TTLMs = new(max(e.ttlMs, 0))
		}
		if t.largest = append(t.largest, k); len(t.largest) >= 2*t.top {
			t.trimLargest()
		}
	}
}

// prefixOf returns a name up to and including its depth'th separator, or its last if it has fewer.
// A prefix that is too long keeps one byte more than is shown, which marks it as cut off.
func (t *tally) prefixOf(name []byte) []byte {
	end := 0
	for range t.depth {
		i := bytes.Index(name[end:], t.separator)
		if i < 0 {
			break
		}
		end += i + len(t.separator)
	}
	return name[:min(end, maxPrefixBytes+1)]
}

func (t *tally) trimLargest() {
	slices.SortStableFunc(t.largest, func(a, b largeKey) int { return cmp.Compare(b.Bytes, a.Bytes) })
	if len(t.largest) >= t.top {
		t.largest, t.threshold = t.largest[:t.top], t.largest[t.top-1].Bytes
	}
}

func (t *tally) warn(texts ...string) {
	for _, text := range texts {
		if !slices.Contains(t.warnings, text) {
			t.warnings = append(t.warnings, text)
		}
	}
}
