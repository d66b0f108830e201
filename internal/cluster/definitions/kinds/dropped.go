package kinds

import (
	"errors"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/search/indexdefs"
)

const droppedKind = "dropped-index"

// droppedIndexes are the tombstones for which the data has no more room, named by the ID of their index.
// The catalog keeps them as long as any others, so a node that has been away cannot bring such an index back.
func droppedIndexes(n Node) *definitions.Kind {
	n.Search.Catalog.Displaced = func(r *indexdefs.Record) {
		n.Catalog.KeepTombstone(droppedKind, indexName(r), r.ChangedAtMs())
	}
	return &definitions.Kind{Name: droppedKind, Replicated: true, Present: n.presentIndexes, Apply: n.dropIndex,
		Scope: func(string) definitions.Scope { return definitions.Shared | definitions.NotExported }}
}

func indexName(r *indexdefs.Record) string { return strconv.FormatUint(r.ID, 10) }

func (n Node) presentIndexes() (ids map[string]string, ready bool) {
	ids = map[string]string{}
	for _, r := range n.Search.Catalog.Definitions().In(-1) {
		ids[indexName(r)] = ""
	}
	return ids, n.mayWrite()
}

func (n Node) dropIndex(name string, e definitions.Entry) (string, error) {
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil || !e.Gone {
		return "", errors.New("this kind only records the IDs of dropped indexes")
	}
	r := n.Search.Catalog.Definitions().ByID(id)
	if r == nil {
		return "", nil
	}

	err = n.Search.Adopt(indexdefs.Set{r.Tombstone(int64(e.Count))}, nil)
	if err != nil {
		return "", definitions.ErrLater
	}
	return "", nil
}

// withoutDropped leaves out the indexes whose tombstones are in the catalog.
func (n Node) withoutDropped(records indexdefs.Set) indexdefs.Set {
	return records.Filter(func(r *indexdefs.Record) bool { return r.Def == nil || !n.Catalog.Has(droppedKind, indexName(r)) })
}
