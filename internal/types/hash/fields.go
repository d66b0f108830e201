package hash

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// Each visits the fields of the hash that o is on, except those that have expired for c.
func Each(c *command.Ctx, o *store.Obj, visit func(field, value ds.Elem) bool) { hashEach(c, o, visit) }

// NextExpiry returns the first time after nowMs at which a field expires, or 0, and whether any field is left at nowMs.
func NextExpiry(o *store.Obj, nowMs int64) (atMs int64, alive bool) {
	if first := o.FieldTime(); first == 0 || first > nowMs {
		return first, true
	}
	visit := func(_, _ []byte, at int64) {
		if alive = alive || at == 0 || at > nowMs; at > nowMs && (atMs == 0 || at < atMs) {
			atMs = at
		}
	}
	if isTriplets(o.Layout()) {
		ttlpack.Each(o.Bytes(), visit)
	} else {
		ttlTable(o).Each(func(field, value []byte, at int64) bool {
			visit(field, value, at)
			return true
		})
	}
	return atMs, alive
}
