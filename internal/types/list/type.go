// Package list is the list type. value.go has the operations on both of its layouts.
package list

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 2

var listGroup = &command.Group{Name: "list", Category: "list", Events: 'l'}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "list", DigestID: 1, SizeLabel: "lists_items", RDBTypes: rdb.Formats(rdb.KindList),
		Layouts: []store.Layout{listpackLayout{}, quicklistLayout{}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	return append(listSpecs(), moveManySpecs()...)
}
