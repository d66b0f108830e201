// Package types lists the value types. Each type is a package below this one that implements
// command.DataType; docs/dev/recipes.md says how to add one. Package keyspace has the commands on keys
// of any type, and package collection what several types share.
//
// A handler reads arguments, works on records through command.Ctx, replies, and records
// what it changed. It knows nothing about connections, replication or disk. It runs in the
// goroutine of the session that sent the command, holding the slot locks of the command's
// keys (all of them with the flag command.Global, none with command.OwnLocks), and keeps nothing
// beyond the call.
package types

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/array"
	"github.com/skeindb/skein/internal/types/bloom"
	"github.com/skeindb/skein/internal/types/countmin"
	"github.com/skeindb/skein/internal/types/cuckoo"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/internal/types/json"
	"github.com/skeindb/skein/internal/types/keyspace"
	"github.com/skeindb/skein/internal/types/list"
	"github.com/skeindb/skein/internal/types/set"
	"github.com/skeindb/skein/internal/types/str"
	"github.com/skeindb/skein/internal/types/stream"
	"github.com/skeindb/skein/internal/types/suggest"
	"github.com/skeindb/skein/internal/types/tdigest"
	"github.com/skeindb/skein/internal/types/timeseries"
	"github.com/skeindb/skein/internal/types/topk"
	"github.com/skeindb/skein/internal/types/vectorset"
	"github.com/skeindb/skein/internal/types/zset"
)

// all has one line for each type.
var all = []command.DataType{
	str.Type{},
	list.Type{},
	set.Type{},
	zset.Type{},
	hash.Type{},
	stream.Type{},
	array.Type{},
	json.Type{},
	bloom.Type{},
	cuckoo.Type{},
	countmin.Type{},
	topk.Type{},
	tdigest.Type{},
	vectorset.Type{},
	timeseries.Type{},
	suggest.Type{},
}

// Table returns the table of all types, for store.New.
func Table() *store.Types { return store.NewTypes(all...) }

// Specs returns the declarations of all commands on keys and values, for command.NewTable. Each
// call returns new ones.
func Specs() []*command.Spec {
	specs := keyspace.Commands()
	for _, t := range all {
		specs = append(specs, t.Commands()...)
	}
	return specs
}
