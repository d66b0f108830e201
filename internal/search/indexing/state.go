package indexing

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/indexdefs"
)

// state never changes once it is published.
type state struct {
	definitions indexdefs.Set
	indexes     []*Index
	// seconds are kept up to date beside the index with their ID: the one from before FT.ALTER, which answers until the
	// new one is built, or a compact copy that is being built. Their memory causes no eviction.
	seconds map[uint64]*Index

	all      []*Index
	byID     map[uint64]*Index
	byPrefix map[string][]*Index
	lengths  []int // of the prefixes, ascending
}

// publish makes next the present state, and returns the indexes that the caller must free. It holds the global lock.
func (cat *Catalog) publish(next *state) (unused []*Index) {
	next.all = slices.AppendSeq(slices.Clone(next.indexes), maps.Values(next.seconds))
	next.byID, next.byPrefix = make(map[uint64]*Index, len(next.indexes)), make(map[string][]*Index, len(next.all))
	for _, x := range next.indexes {
		next.byID[x.id] = x
	}
	for _, x := range next.all {
		for _, prefix := range x.prefixes {
			next.byPrefix[prefix], next.lengths = append(next.byPrefix[prefix], x), append(next.lengths, len(prefix))
		}
	}
	slices.Sort(next.lengths)
	next.lengths = slices.Compact(next.lengths)
	for _, x := range cat.state.Swap(next).all {
		if next.byID[x.id] != x && next.seconds[x.id] != x {
			x.closed.Store(true)
			unused = append(unused, x)
		}
	}
	return unused
}

// shortestPrefixes leaves out the prefixes that begin with another.
func shortestPrefixes(all []string) (kept []string) {
	for _, prefix := range slices.Sorted(slices.Values(all)) {
		if len(kept) == 0 || !strings.HasPrefix(prefix, kept[len(kept)-1]) {
			kept = append(kept, prefix)
		}
	}
	return kept
}

// covering appends the indexes that cover a key.
func (st *state) covering(found []*Index, db *store.DB, key []byte) []*Index {
	for _, n := range st.lengths {
		if n > len(key) {
			break
		}
		for _, x := range st.byPrefix[string(key[:n])] {
			if x.db == db {
				found = append(found, x)
			}
		}
	}
	return found
}

// former returns the index from before FT.ALTER, or nil.
func (st *state) former(id uint64) *Index {
	if second := st.seconds[id]; second != nil && len(second.def.Fields) < len(st.byID[id].def.Fields) {
		return second
	}
	return nil
}

// Answering returns the index that best answers a query, or nil. fits reports whether the first fields are enough for it.
// If the query cannot wait for the fields that FT.ALTER has added, it needs only those that it names.
func (cat *Catalog) Answering(id uint64, patience time.Duration, fits func(fields int, onlyNamed bool) bool) *Index {
	st := cat.state.Load()
	if former, x := st.former(id), st.byID[id]; former != nil && !x.Built() && fits(len(former.def.Fields), x.takesLonger(patience)) {
		return former
	}
	return st.byID[id]
}

// roomForSecond reports whether a container has room for an index like x.
func (cat *Catalog) roomForSecond(x *Index) bool {
	return cat.e.Env.ContainerRoom.Load() == 0 || cat.e.Env.Headroom() > 2*x.Info().Bytes
}
