// Package json is the JSON type of Redis 8 and of Valkey's JSON module.
//
// A document is stored as its own compact text, so reading it is a copy. Commands find values by
// scanning that text, and change it by replacing ranges of it. A big document is cut into chunks
// with summaries and an index of names, so that a scan skips most of them and a change rewrites only one or two.
//
// For documents, read parse.go, chunk.go, rope.go, names.go, doc.go and edit.go. For paths, read path.go, eval.go, expr.go,
// filter.go and functions.go. For the commands, read call.go, budget.go, room.go, read.go, write.go and mset.go.
package json

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 8

const typeName = "ReJSON-RL"

var group = &command.Group{Name: "json", Category: "json", Events: 'd', Module: &command.Module{Name: "ReJSON", Version: 80800,
	ValkeyName: "json", ValkeyVersion: 10002, Files: []string{"rejson", "redisjson", "json"}}}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: typeName, DigestID: module.DigestID, Layouts: []store.Layout{chunkedLayout{}, flatLayout{}},
		ModuleEncodings: []int{encodingTree, encodingIndexed, encodingText, encodingCBOR}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	const (
		read  = command.ReadOnly
		write = command.Write
		grow  = command.Write | command.DenyOOM
	)
	reads, updates := command.OneKey(command.RO|command.Access), command.OneKey(command.RW|command.Update)
	returns := command.OneKey(command.RW | command.Access | command.Update) // the reply has the new values
	deletes, second := command.OneKey(command.RW|command.Delete), []command.KeySpec{command.KeyAt(2, command.RO|command.Access)}
	spec := func(name string, arity int, flags command.Flags, keys []command.KeySpec, run func(*call), syntax, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: group, Since: "8.0.0", Arity: arity, Flags: flags, Keys: keys, Run: handler(run), Syntax: syntax,
			Complexity: "O(N), N being the size of the values that the path visits.", Summary: summary}
	}
	return []*command.Spec{
		spec("json.set", -4, grow, updates, set, "key path value [condition: NX | XX] [FPHA <fpha: FP16 | BF16 | FP32 | FP64>]", "Sets the JSON values at a path."),
		spec("json.mset", -4, grow, command.KeyRange(1, -1, 3, command.RW|command.Update), mset, "{triplet: key path value}...", "Sets JSON values in several keys."),
		spec("json.merge", -4, grow, updates, merge, "key path value", "Applies a JSON merge patch to the values at a path."),
		spec("json.get", -2, read, reads, get, "key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT <format: STRING | EXPAND1 | EXPAND>] [path...]",
			"Returns the values at paths as JSON text."),
		spec("json.mget", -3, read, command.KeyRange(1, -2, 1, command.RO|command.Access), mget, "key... path", "Returns the values at a path in several keys.").Proxied(command.SplitValues),
		spec("json.del", -2, write, deletes, del, "key [path]", "Deletes the values at a path."),
		spec("json.forget", -2, write, deletes, del, "key [path]", "Deletes the values at a path, as JSON.DEL does."),
		spec("json.type", -2, read, reads, typeOf, "key [path]", "Returns the types of the values at a path."),
		spec("json.clear", -2, write, updates, clearValues, "key [path]", "Empties the arrays and objects at a path, and sets numbers to 0."),
		spec("json.toggle", -2, write, returns, toggle, "key [path]", "Negates the booleans at a path."),
		spec("json.numincrby", 4, write, returns, numincrby, "key path value:double", "Adds to the numbers at a path."),
		spec("json.nummultby", 4, write, returns, nummultby, "key path value:double", "Multiplies the numbers at a path."),
		spec("json.numpowby", 4, write, returns, numpowby, "key path value:double", "Raises the numbers at a path to a power."),
		spec("json.strappend", -3, grow, updates, strappend, "key [path] value", "Appends to the strings at a path."),
		spec("json.strlen", -2, read, reads, strlen, "key [path]", "Returns the lengths of the strings at a path, in bytes."),
		spec("json.arrappend", -4, grow, updates, arrappend, "key path value...", "Appends values to the arrays at a path."),
		spec("json.arrinsert", -5, grow, updates, arrinsert, "key path index value...", "Inserts values into the arrays at a path."),
		spec("json.arrindex", -4, read, reads, arrindex, "key path value [range: start [stop]]", "Returns the first position of a value in the arrays at a path."),
		spec("json.arrlen", -2, read, reads, arrlen, "key [path]", "Returns the lengths of the arrays at a path."),
		spec("json.arrpop", -2, write, command.OneKey(command.RW|command.Access|command.Delete), arrpop,
			"key [FORMAT <format: STRINGS | EXPAND1 | EXPAND>] [at: path [index]]", "Removes and returns an element of the arrays at a path."),
		spec("json.arrtrim", 5, write, deletes, arrtrim, "key path start stop", "Trims the arrays at a path to a range."),
		spec("json.objkeys", -2, read, reads, objkeys, "key [path]", "Returns the member names of the objects at a path."),
		spec("json.objlen", -2, read, reads, objlen, "key [path]", "Returns the numbers of members of the objects at a path."),
		spec("json.resp", -2, read, reads, asRESP, "key [path]", "Returns the values at a path as nested replies."),
		{Name: "json.debug", Group: group, Since: "8.0.0", Arity: -2, Complexity: "Depends on the subcommand.", Summary: "Commands that inspect JSON documents.",
			Subs: []*command.Spec{
				spec("memory", -3, read, second, debugMemory, "key [path]", "Returns the bytes that the values at a path take."),
				spec("fields", -3, read, second, debugFields, "key [path]", "Returns the numbers of nested values at a path."),
				spec("depth", 3, read, second, debugDepth, "key", "Returns the nesting depth of a document."),
				{Name: "help", Group: group, Since: "8.0.0", Arity: 2, Complexity: "O(1)", Summary: "Describes the subcommands.", Run: debugHelp},
			}},
	}
}
