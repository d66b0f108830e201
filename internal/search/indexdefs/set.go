// Package indexdefs holds the definitions of a server's search indexes as a value. It knows the commands that
// change them, how the copies of two nodes merge, and their forms in files. It has no state and no locks, so
// tools use it as well as servers.
//
// An index keeps one ID from FT.CREATE on, and each change gives it a higher version. Merging two sets takes the
// higher version of each index. In a cluster, a dropped index leaves a tombstone, which beats every version of that
// ID and affects no other index of the same name. So nodes agree in whatever order they hear of changes.
//
// Read set.go, change.go, conflict.go, merge.go, encode.go, and then redis.go and valkey.go for the files of other servers.
package indexdefs

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"

	"github.com/skeindb/skein/internal/search/schema"
)

// A Record is one version of an index. It never changes.
type Record struct {
	ID, Version uint64 // both begin with the time, so older ones are lower
	DB          int
	Def         *schema.Index // nil in a tombstone
	Aliases     []string
}

// A Set has one record for each index, ordered by ID. It never changes; the methods return new sets.
type Set []*Record

// maxTombstones bounds the drops that a set remembers. The cluster's catalog keeps the older ones.
const maxTombstones = 1024

// randomBits follow the time in an ID or a version.
const randomBits = 20

// ChangedAtMs returns the Unix time in the record's version.
func (r *Record) ChangedAtMs() uint64 { return r.Version >> randomBits }

// stamp returns an ID or a version that is higher than after, and that no other node is likely to choose.
func stamp(nowMs int64, after uint64) uint64 {
	return max(uint64(nowMs), after>>randomBits+1)<<randomBits | rand.Uint64N(1<<randomBits)
}

func (s Set) newRecord(db int, def *schema.Index, nowMs int64) *Record {
	last := uint64(0)
	if len(s) > 0 {
		last = s[len(s)-1].ID
	}
	id := stamp(nowMs, last)
	return &Record{ID: id, Version: id, DB: db, Def: def}
}

// next returns a copy of r with a higher version, for the caller to change.
func (r *Record) next(nowMs int64) *Record {
	next := *r
	next.Version, next.Aliases = stamp(nowMs, r.Version), slices.Clone(r.Aliases)
	return &next
}

// Tombstone returns the record that drops r's index.
func (r *Record) Tombstone(nowMs int64) *Record {
	return &Record{ID: r.ID, Version: stamp(nowMs, r.Version)}
}

// Order is higher for the record that wins a merge.
func (r *Record) Order() uint64 {
	if r.Def == nil {
		return 1<<62 | r.Version
	}
	return r.Version
}

func (r *Record) beats(other *Record) bool { return r.Order() > other.Order() }

func (s Set) position(id uint64) (int, bool) {
	return slices.BinarySearchFunc(s, id, func(r *Record, id uint64) int { return cmp.Compare(r.ID, id) })
}

// ByID returns the record with an ID, or nil.
func (s Set) ByID(id uint64) *Record {
	if i, ok := s.position(id); ok {
		return s[i]
	}
	return nil
}

// Find returns the index that has a name, or else an alias, or nil. If nodes have created two indexes of one name
// without knowing of each other, the older one hides the other.
func (s Set) Find(db int, name string) (found *Record) {
	for _, r := range s {
		switch {
		case r.Def == nil || r.DB != db:
		case r.Def.Name == name:
			return r
		case found == nil && slices.Contains(r.Aliases, name):
			found = r
		}
	}
	if found != nil {
		return s.Find(db, found.Def.Name)
	}
	return nil
}

// Filter returns the records for which keep returns true.
func (s Set) Filter(keep func(*Record) bool) Set {
	return slices.DeleteFunc(slices.Clone(s), func(r *Record) bool { return !keep(r) })
}

// In returns the indexes of a database, or of all if db is negative.
func (s Set) In(db int) Set {
	return s.Filter(func(r *Record) bool { return r.Def != nil && (db < 0 || r.DB == db) })
}

// Visible returns the indexes that Find can return.
func (s Set) Visible() Set {
	type name struct {
		db   int
		name string
	}
	seen := map[name]bool{}
	return s.In(-1).Filter(func(r *Record) (first bool) {
		n := name{r.DB, r.Def.Name}
		first, seen[n] = !seen[n], true
		return first
	})
}

// Lacks returns those of the records that are news to s.
func (s Set) Lacks(records Set) Set {
	return records.Filter(func(r *Record) bool {
		own := s.ByID(r.ID)
		return own == nil || r.beats(own)
	})
}

// Merge returns s with the news among the records, which may be in any order.
func (s Set) Merge(records Set) Set {
	s = slices.Clone(s)
	for _, r := range records {
		if i, ok := s.position(r.ID); !ok {
			s = slices.Insert(s, i, r)
		} else if r.beats(s[i]) {
			s[i] = r
		}
	}
	dropped := s.Filter(func(r *Record) bool { return r.Def == nil })
	if len(dropped) <= maxTombstones {
		return s
	}
	slices.SortFunc(dropped, func(a, b *Record) int { return cmp.Compare(b.Version, a.Version) })
	return s.Filter(func(r *Record) bool { return r.Def != nil || r.Version > dropped[maxTombstones].Version })
}

// Flush returns s after FLUSHDB, or after FLUSHALL if db is negative.
func (s Set) Flush(db int) Set {
	return s.Filter(func(r *Record) bool { return db >= 0 && (r.Def == nil || r.DB != db) })
}

// Swap returns s after SWAPDB. Indexes go with their documents.
func (s Set) Swap(a, b int) Set {
	s = slices.Clone(s)
	for i, r := range s {
		if r.Def != nil && (r.DB == a || r.DB == b) {
			moved := *r
			moved.DB, s[i] = a+b-r.DB, &moved
		}
	}
	return s
}

// Digest returns a short text that differs between sets.
func (s Set) Digest() string {
	h := fnv.New64a()
	for _, r := range s {
		fmt.Fprintln(h, r.ID, r.Version)
	}
	return fmt.Sprintf("%x", h.Sum64())
}
