// Package hash is the hash type, whose fields can expire.
package hash

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 5

var hashGroup = &command.Group{Name: "hash", Category: "hash", Events: 'h', Member: 2}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "hash", DigestID: 4, SizeLabel: "hashes_items", RDBTypes: rdb.Formats(rdb.KindHash),
		Layouts: []store.Layout{listpackLayout{}, tableLayout{}, listpackTTLLayout{}, tableTTLLayout{},
			packedLayout{}, packedTTLLayout{}, sharedLayout{id: shared}, sharedLayout{id: sharedSorted}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return slices.Concat(hashSpecs(), hashExpireSpecs(), importSpecs())
}
