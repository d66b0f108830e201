package changelog

import (
	"fmt"
	"slices"
	"strings"
)

// Every promotion and restart of a primary begins a new history. The log remembers the earlier histories
// that led to its data, and snapshots record them. A replica can thus tell a full sync that only brings it up
// to date from one that discards its writes. PSYNC does not use this list, because it needs the bytes too.

// Point is an offset in a history.
type Point struct {
	ID     string
	Offset int64
}

// Ancestry lists histories, the newest first, each with the offset up to which a data set has its writes.
// Its methods do not change it.
type Ancestry []Point

const maxAncestors = 16

// With returns the ancestry that has p as its newest entry.
func (a Ancestry) With(p Point) Ancestry {
	next := Ancestry{p}
	for _, old := range a {
		if old.ID != p.ID && len(next) < maxAncestors {
			next = append(next, old)
		}
	}
	return next
}

// Includes reports whether the data set has every write that led to p.
func (a Ancestry) Includes(p Point) bool {
	return p.ID != "" && slices.ContainsFunc(a, func(end Point) bool { return end.ID == p.ID && end.Offset >= p.Offset })
}

// String returns the form that snapshots record: IDs and offsets in turn, separated by spaces.
func (a Ancestry) String() string {
	var entries []string
	for _, p := range a {
		entries = append(entries, fmt.Sprint(p.ID, " ", p.Offset))
	}
	return strings.Join(entries, " ")
}

// ParseAncestry reads what String has written, up to the first malformed entry.
func ParseAncestry(text string) (a Ancestry) {
	for r := strings.NewReader(text); len(a) < maxAncestors; {
		var p Point
		if _, err := fmt.Fscan(r, &p.ID, &p.Offset); err != nil || len(p.ID) != len(noID) {
			break
		}
		a = append(a, p)
	}
	return a
}

// Ancestors returns the histories before the present one.
func (l *Log) Ancestors() Ancestry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ancestors
}

// SetAncestors takes the ancestors that a loaded snapshot records.
func (l *Log) SetAncestors(a Ancestry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ancestors = a
}

// Includes reports whether the present data has every write that led to p.
func (l *Log) Includes(p Point) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ancestry().Includes(p)
}

// ancestry returns the ancestors and, if it describes the data, the present history. The caller holds mu.
func (l *Log) ancestry() Ancestry {
	if !l.whole || !l.counting() {
		return l.ancestors
	}
	return l.ancestors.With(Point{l.id, l.off})
}

// HasOwnWrites reports whether clients of this replica have changed its data. No history has those writes.
func (l *Log) HasOwnWrites() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ownWrites
}

// idleTail is the end of a primary's stream, if that has only PINGs and deletions of keys that had expired in its files.
type idleTail struct{ from, to Point }

// DataPoint returns a point that a data set must include in order to have all writes of this one.
func (l *Log) DataPoint() Point {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dataPoint()
}

func (l *Log) dataPoint() Point {
	if l.idle.to == (Point{l.id, l.off}) {
		return l.idle.from
	}
	p := Point{l.id, l.off - l.quiet.Load()}
	if p.Offset < l.second { // the present history has no write yet
		p.ID = l.id2
	}
	return p
}
