// Package str is the string type, with the commands that treat a string as a number, a bitmap or a
// HyperLogLog.
//
// An integer is stored as text like any other string. GET then only copies it, and INCR parses up to
// 20 bytes in a few nanoseconds.
package str

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

var (
	stringGroup      = &command.Group{Name: "string", Category: "string", Events: '$'}
	bitmapGroup      = &command.Group{Name: "bitmap", Category: "bitmap", Events: '$'}
	hyperLogLogGroup = &command.Group{Name: "hyperloglog", Category: "hyperloglog", Events: '$'}
)

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: store.String, Name: "string", DigestID: 0, SizeLabel: "strings_sizes", RDBTypes: rdb.Formats(rdb.KindString),
		Layouts: []store.Layout{textLayout{store.Raw, "raw"}, textLayout{store.Embstr, "embstr"}, textLayout{store.Int, "int"},
			textLayout{store.Edited, "raw"}, compressedLayout{}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return slices.Concat(stringSpecs(), bitmapSpecs(), hyperLogLogSpecs())
}
