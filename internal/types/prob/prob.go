// Package prob has what the five probabilistic types share: bloom, cuckoo, countmin, topk and tdigest.
// Their hash functions and layouts are those of Redis, so that a value answers the same on both servers.
package prob

import (
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

var redisModule = &command.Module{Name: "bf", Version: 80800, Files: []string{"redisbloom", "rebloom"}}

// MaxBytes is the size of the largest table: a layer of a filter, or the counters of a sketch.
const MaxBytes = 1 << 34

// The flags of commands.
const (
	Read  = command.ReadOnly
	Write = command.Write
	Grow  = command.Write | command.DenyOOM
	Fast  = command.Fast
)

// Family declares the commands of one type. They publish no keyspace events, as in Redis.
type Family struct{ group *command.Group }

// NewFamily returns the family with an ACL category.
func NewFamily(category string) Family {
	return Family{&command.Group{Name: category, Category: category, Module: redisModule}}
}

// Spec declares a command whose first argument is its key.
func (f Family) Spec(name string, arity int, flags command.Flags, run func(*command.Ctx), syntax, summary string) *command.Spec {
	key := command.RO | command.Access
	if flags&Write != 0 {
		key = command.RW | command.Update
	}
	return &command.Spec{Name: name, Group: f.group, Since: "8.0.0", Arity: arity, Flags: flags, Keys: command.OneKey(key), Run: run,
		Syntax: syntax, Summary: summary, Complexity: "Depends on the value's parameters and the number of arguments, not on how many items were added."}
}

// Revealing marks a write whose reply has stored items or counts, so that it needs the right to read too.
func Revealing(s *command.Spec) *command.Spec {
	s.Keys[0].Flags |= command.Access
	return s
}

// Info returns the facts about a type with one layout.
func Info(id store.TypeID, name string, layout store.Layout, encodings ...int) store.TypeInfo {
	return store.TypeInfo{ID: id, Name: name, DigestID: module.DigestID, Layouts: []store.Layout{layout}, ModuleEncodings: encodings, NoCopy: true}
}

// Find points o at the key in argument i, for a change if the command is a write. It reports whether that
// has type t. If not it has replied with an error, which is missing if there is no key.
func Find(c *command.Ctx, i int, o *store.Obj, t store.TypeID, missing string) bool {
	if c.Spec.Flags&Write != 0 && i == 1 {
		c.FindWrite(i, o)
	} else {
		c.Find(i, o)
	}
	return CheckData(c, o.Exists(), missing) && c.Typed(o, t)
}

// Create makes the first key, with a zero H as its header.
func Create[H any](c *command.Ctx, o *store.Obj, t store.TypeID) *H {
	v := c.Create(1, o, module.FirstLayout(t), module.SizeOf[H]())
	clear(v)
	return module.As[H](v)
}

// Check replies with an error unless ok, which it returns.
func Check(c *command.Ctx, ok bool, text string) bool {
	if !ok {
		c.Error(text)
	}
	return ok
}

// CheckData is Check for a condition on the stored data; see command.Ctx.Mismatch.
func CheckData(c *command.Ctx, ok bool, text string) bool {
	if !ok {
		c.Mismatch(text)
	}
	return ok
}

// Arity is Check for the number of arguments.
func Arity(c *command.Ctx, ok bool) bool {
	return ok || Check(c, false, command.WrongArity(c.Spec.Full))
}

// Int reads argument i into n. If it is no integer, it replies with bad.
func Int(c *command.Ctx, i int, n *int64, bad string) (ok bool) {
	*n, ok = command.ParseInt(c.Arg(i))
	return Check(c, ok, bad)
}

// Float is Int for a floating-point number.
func Float(c *command.Ctx, i int, f *float64, bad string) (ok bool) {
	*f, ok = command.ParseFloat(c.Arg(i))
	return Check(c, ok, bad)
}

// Option returns the position of a word among the arguments from first on, or 0.
func Option(c *command.Ctx, first int, word string) int {
	if i := slices.IndexFunc(c.Argv[first:], func(arg []byte) bool { return command.Word(arg, word) }); i >= 0 {
		return first + i
	}
	return 0
}

// Field replies with one pair of an INFO command.
func Field(c *command.Ctx, name string, n int64) {
	c.Simple(name)
	c.Int(n)
}

// Done records a change of the first key and replies OK.
func Done(c *command.Ctx) {
	c.Changed(1, "")
	c.OK()
}

// ChunkBytes is the most that one SCANDUMP returns.
const ChunkBytes = 16 << 20

// Hash64 is MurmurHash64A.
func Hash64(b []byte, seed uint64) uint64 {
	const m = 0xc6a4a7935bd1e995
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		h = (h ^ (k^k>>47)*m) * m
	}
	if len(b) > 0 {
		for i, c := range b {
			h ^= uint64(c) << (8 * i & 63)
		}
		h *= m
	}
	h = (h ^ h>>47) * m
	return h ^ h>>47
}

// Hash32 is the 32-bit MurmurHash2.
func Hash32(b []byte, seed uint32) uint32 {
	const m = 0x5bd1e995
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * m
		h = h*m ^ (k^k>>24)*m
	}
	if len(b) > 0 {
		for i, c := range b {
			h ^= uint32(c) << (8 * i & 31)
		}
		h *= m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
