// Package stream is the stream type, with its consumer groups.
package stream

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 6

var streamGroup = &command.Group{Name: "stream", Category: "stream", Events: 't'}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "stream", DigestID: 6, RDBTypes: rdb.Formats(rdb.KindStream),
		Layouts: []store.Layout{treeLayout{tree}, treeLayout{treeIdempotent}, treeLayout{treeReleased}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return slices.Concat(streamSpecs(), streamReadSpecs(), streamGroupSpecs(), streamClaimSpecs(), deleteSpecs(), idempotenceSpecs(), streamInfoSpecs())
}
