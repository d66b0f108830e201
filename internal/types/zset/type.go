// Package zset is the sorted set type, with the geospatial commands, which keep a position in a
// member's score. value.go has the operations on both of its layouts.
package zset

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 4

var (
	zsetGroup = &command.Group{Name: "sorted-set", Category: "sortedset", Events: 'z', Member: -1}
	geoGroup  = &command.Group{Name: "geo", Category: "geo", Events: 'z'}
)

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "zset", DigestID: 3, SizeLabel: "zsets_items", RDBTypes: rdb.Formats(rdb.KindZSet),
		Layouts: []store.Layout{listpackLayout{}, skiplistLayout{}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return slices.Concat(zsetSpecs(), geoSpecs())
}
