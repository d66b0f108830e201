// Package array is the array type of Redis 8.8: a sparse map from 64-bit indexes to strings, with a
// cursor for appending. value.go has its structure in memory.
package array

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 7

var group = &command.Group{Name: "array", Category: "array", Events: 'a'}

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: "array", DigestID: 7, RDBTypes: []uint8{uint8(rdb.TypeArray)}, Layouts: []store.Layout{slicedLayout{}}}
}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	const (
		read   = command.ReadOnly
		write  = command.Write
		grow   = command.Write | command.DenyOOM
		fast   = command.Fast
		each   = "O(log N) for each index, N being the number of elements."
		inside = "O(M), M being the number of elements in the range."
	)
	reads, updates, deletes := command.RO|command.Access, command.RW|command.Update, command.RW|command.Delete
	spec := func(name string, arity int, flags command.Flags, key command.KeyFlags, run func(*command.Ctx), syntax, complexity, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: group, Since: "8.8.0", Arity: arity, Flags: flags, Keys: command.OneKey(key), Run: run,
			Syntax: syntax, Complexity: complexity, Summary: summary}
	}
	return []*command.Spec{
		spec("arset", -4, grow|fast, updates, arset, "key index value...", each, "Sets consecutive elements of an array, starting at an index."),
		spec("armset", -4, grow|fast, updates, armset, "key {data: index value}...", each, "Sets elements of an array at several indexes."),
		spec("arinsert", -3, grow|fast, updates, arinsert, "key value...", each, "Sets elements at the array's insert cursor and advances it."),
		spec("arring", -4, grow, updates, arring, "key size:integer value...", "O(log N) for each value, and O(N) if the size changes.",
			"Inserts elements into an array that is used as a ring buffer."),
		spec("arseek", 3, write|fast, updates, arseek, "key index", "O(1)", "Moves an array's insert cursor."),
		spec("ardel", -3, write|fast, deletes, ardel, "key index...", each, "Removes elements of an array; the others keep their indexes."),
		spec("ardelrange", -4, write, deletes, ardelrange, "key {range: start end}...", inside, "Removes the elements in ranges of indexes."),
		spec("arget", 3, read|fast, reads, arget, "key index", each, "Returns the element at an index."),
		spec("armget", -3, read|fast, reads, armget, "key index...", each, "Returns the elements at several indexes."),
		spec("argetrange", 4, read, reads, argetrange, "key start end", "O(M), M being the length of the range.",
			"Returns a range of an array, with null for each empty index."),
		spec("arscan", -4, read, reads, arscan, "key start end [LIMIT limit]", inside, "Returns the indexes and values of the elements in a range."),
		spec("arlastitems", -3, read, reads, arlastitems, "key count [REV]", each, "Returns the elements that were inserted last."),
		spec("arlen", 2, read|fast, reads, arlen, "key", "O(log N)", "Returns the highest index of an array plus one."),
		spec("arcount", 2, read|fast, reads, arcount, "key", "O(1)", "Returns the number of elements of an array."),
		spec("arnext", 2, read|fast, reads, arnext, "key", "O(1)", "Returns the index that ARINSERT would use next."),
		spec("arinfo", -2, read, reads, arinfo, "key [FULL]", "O(log N)", "Returns the size of an array and how it lies in memory."),
		spec("argrep", -6, read, reads, argrep, "key start:string end:string <predicate: {exact: exact=EXACT string} | {match: match=MATCH string} | "+
			"{glob: glob=GLOB pattern:string} | {re: re=RE pattern:string}>... [options: AND | OR | LIMIT limit | WITHVALUES | NOCASE]...", inside,
			"Returns the indexes of the elements in a range that match texts or patterns."),
		spec("arop", -5, read, reads, arop, "key start end <operation: SUM | MIN | MAX | AND | OR | XOR | {match: match=MATCH value} | USED>", inside,
			"Computes a sum, an extreme, a bitwise result or a count over a range of an array."),
	}
}
