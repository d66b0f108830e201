// Package set is the set type, whose members can expire.
package set

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 3

var setGroup = &command.Group{Name: "set", Category: "set", Events: 's', Member: -1}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "set", DigestID: 2, SizeLabel: "sets_items", RDBTypes: rdb.Formats(rdb.KindSet),
		Layouts: []store.Layout{intsetLayout{}, listpackLayout{}, tableLayout{}, listpackTTLLayout{}, tableTTLLayout{}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return setSpecs()
}
