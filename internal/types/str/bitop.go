package str

import (
	"bytes"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/bitvec"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// operation is an operation of BITOP. X is the first source, and Y the OR of the others.
type operation int

const (
	opAnd operation = iota
	opOr
	opXor
	opNot
	opDiff  // X and not Y
	opDiff1 // Y and not X
	opAndOr // X and Y
	opOne   // set in exactly one source
)

var operationNames = [...]string{"and", "or", "xor", "not", "diff", "diff1", "andor", "one"}

// The positions of BITOP's keys.
const (
	argDest   = 2
	argSource = 3
)

func bitop(c *command.Ctx) {
	op := operation(slices.IndexFunc(operationNames[:], func(name string) bool { return command.Word(c.Argv[1], name) }))
	switch single := len(c.Argv) == argSource+1; {
	case op < 0:
		c.Error(command.ErrSyntax)
		return
	case op == opNot && !single:
		c.Error("ERR BITOP NOT must be called with a single source key.")
		return
	case op >= opDiff && op != opOne && single:
		c.Error("ERR BITOP " + strings.ToUpper(operationNames[op]) + " must be called with at least two source keys.")
		return
	}
	o := c.Obj(0)
	n, expanded := 0, int64(0)
	for i := argSource; i < len(c.Argv); i++ {
		if !findString(c, i, o) {
			return
		}
		if o.Exists() {
			n = max(n, stringLen(o))
			expanded += int64(stringLen(o) - len(o.Bytes()))
		}
	}
	if op == opOne && !c.FitsScratch(expanded) { // it holds all sources at once
		return
	}
	dst := c.Obj(1)
	exists := c.FindWrite(argDest, dst)
	if n == 0 {
		if exists {
			c.Delete(dst)
			c.Changed(argDest, "del")
			if op >= opDiff {
				c.Propagate([]byte("DEL"), c.Argv[argDest])
			}
		}
		c.Int(0)
		return
	}
	need := int64(n)
	if !c.Claim(need) {
		return
	}
	defer c.Unclaim(need)
	var res []byte
	aside := slices.ContainsFunc(c.Argv[argSource:], func(key []byte) bool { return bytes.Equal(key, c.Argv[argDest]) })
	if aside { // the destination is one of the sources
		res = make([]byte, n)
	} else {
		res = newString(c, argDest, dst, n, store.Edited, 0)
	}
	op.compute(c, res)
	if aside {
		putString(c, argDest, dst, res, store.Edited, 0)
	}
	c.Changed(argDest, "set")
	if op >= opDiff {
		op.propagate(c, res)
	}
	c.Int(int64(n))
}

// source returns the string in argument i; a missing key is empty.
func source(c *command.Ctx, i int) []byte {
	switch o := c.Obj(0); {
	case !c.Peek(i, o):
		return nil
	case o.Layout() == store.Compressed:
		return c.DB.Store().Strings.Expand(nil, o.Bytes())
	default:
		return o.Bytes()
	}
}

// fold combines the sources from argument first on into res.
func fold(c *command.Ctx, res []byte, first int, combine func(dst, src []byte)) {
	clear(res[copy(res, source(c, first)):])
	for i := first + 1; i < len(c.Argv); i++ {
		combine(res, source(c, i))
	}
}

// compute writes the result to res, which is as long as the longest source.
func (op operation) compute(c *command.Ctx, res []byte) {
	switch op {
	case opAnd:
		fold(c, res, argSource, bitvec.And)
	case opOr:
		fold(c, res, argSource, bitvec.Or)
	case opXor:
		fold(c, res, argSource, bitvec.Xor)
	case opNot:
		copy(res, source(c, argSource))
		bitvec.Not(res)
	case opDiff, opAndOr:
		fold(c, res, argSource+1, bitvec.Or)
		if op == opDiff {
			bitvec.Not(res)
		}
		bitvec.And(res, source(c, argSource))
	case opDiff1:
		fold(c, res, argSource, bitvec.Or)
		bitvec.Xor(res, source(c, argSource))
	case opOne:
		exactlyOne(c, res)
	}
}

// exactlyOne sets the bits of res that are set in exactly one source. It works in pieces, so that
// the record of bits that were seen twice needs no allocation.
func exactlyOne(c *command.Ctx, res []byte) {
	var room [8][]byte
	sources := room[:0]
	for i := argSource; i < len(c.Argv); i++ {
		sources = append(sources, source(c, i))
	}
	var twice, both [4096]byte
	for at := 0; at < len(res); at += len(twice) {
		seen := res[at:min(at+len(twice), len(res))]
		clear(seen)
		clear(twice[:len(seen)])
		for _, src := range sources {
			src = src[min(at, len(src)):min(at+len(seen), len(src))]
			common := both[:copy(both[:len(src)], seen)]
			bitvec.And(common, src)
			bitvec.Or(twice[:], common)
			bitvec.Or(seen, src)
		}
		bitvec.Xor(seen, twice[:len(seen)])
	}
}

// propagate propagates an operation that came with Redis 8.2 in a form that older servers know.
// Bitmaps can be large, so it sends the result itself only if older operations cannot compute it.
func (op operation) propagate(c *command.Ctx, res []byte) {
	dest, sources := c.Argv[argDest], c.Argv[argSource:]
	bitop := func(name string, keys ...[]byte) { c.PropagateWith(keys, []byte("BITOP"), []byte(name), dest) }
	switch x := sources[0]; {
	case op == opOne && len(sources) <= 2:
		bitop("XOR", sources...)
	case op == opOne || bytes.Equal(dest, x):
		c.Propagate([]byte("SET"), dest, res)
	case op == opDiff1:
		bitop("OR", sources...)
		bitop("XOR", dest, x)
	default:
		bitop("OR", sources[1:]...)
		bitop("AND", dest, x)
		if op == opDiff {
			bitop("XOR", dest, x)
		}
	}
}
