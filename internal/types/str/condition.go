package str

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// condition is an option of SET or DELEX that compares the present value: IFEQ, IFNE, IFDEQ or IFDNE.
type condition struct {
	kind conditionKind
	arg  []byte
}

type conditionKind uint8

const (
	noCondition conditionKind = iota
	ifEqual
	ifNotEqual
	ifDigestEqual
	ifDigestNotEqual
)

// digestLen is the number of hexadecimal digits in a digest.
const digestLen = 16

func (x *condition) given() bool    { return x.kind != noCondition }
func (x *condition) onDigest() bool { return x.kind >= ifDigestEqual }

// read consumes a condition if there is one. Giving two different conditions is a syntax
// error; the same one given again replaces the first.
func (x *condition) read(a *command.Args) bool {
	var kind conditionKind
	switch {
	case a.Is("ifeq"):
		kind = ifEqual
	case a.Is("ifne"):
		kind = ifNotEqual
	case a.Is("ifdeq"):
		kind = ifDigestEqual
	case a.Is("ifdne"):
		kind = ifDigestNotEqual
	default:
		return false
	}
	if x.given() && x.kind != kind {
		a.Syntax()
	}
	x.kind, x.arg = kind, a.Next()
	return true
}

// valid reports whether the argument can be compared. If not, it has replied with an error.
// Like Redis, it checks only the length of a digest.
func (x *condition) valid(c *command.Ctx) bool {
	if x.onDigest() && len(x.arg) != digestLen {
		c.Error("ERR must be exactly 16 hexadecimal characters")
		return false
	}
	return true
}

// holds reports whether the string that o is on meets the condition. A missing key equals nothing.
func (x *condition) holds(o *store.Obj) bool {
	text, buf := textOf(o)
	defer buf.Release()
	equal := false
	switch {
	case !o.Exists():
	case x.onDigest():
		d := digestOf(text)
		equal = bytes.EqualFold(d[:], x.arg)
	default:
		equal = bytes.Equal(text, x.arg)
	}
	return equal == (x.kind == ifEqual || x.kind == ifDigestEqual)
}

// digestOf returns the 64-bit XXH3 hash of v in lower-case hexadecimal digits.
func digestOf(v []byte) (text [digestLen]byte) {
	var sum [8]byte
	binary.BigEndian.PutUint64(sum[:], xxh3.Hash(v))
	hex.Encode(text[:], sum[:])
	return text
}

func digest(c *command.Ctx) {
	o := c.Obj(0)
	if !findString(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Null()
		return
	}
	text, buf := o.Text()
	defer buf.Release()
	d := digestOf(text)
	c.Bulk(d[:])
}

func delex(c *command.Ctx) {
	if len(c.Argv) != 2 && len(c.Argv) != 4 {
		c.Error(command.WrongArity("delex"))
		return
	}
	o := c.Obj(0)
	if len(c.Argv) == 2 {
		deleteIf(c, o, c.Peek(1, o))
		return
	}
	var cond condition
	switch {
	case !c.Find(1, o):
		c.Int(0)
	case o.Type() != store.String:
		c.Mismatch("ERR Key should be of string type if conditions are specified")
	case !cond.read(c.ArgsFrom(2)):
		c.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	case cond.valid(c):
		deleteIf(c, o, cond.holds(o))
	}
}

func delifeq(c *command.Ctx) {
	if o := c.Obj(0); findString(c, 1, o) {
		equal := condition{kind: ifEqual, arg: c.Argv[2]}
		deleteIf(c, o, equal.holds(o))
	}
}

// deleteIf ends a conditional deletion of the key that o is on. It is propagated as DEL, which
// every server knows.
func deleteIf(c *command.Ctx, o *store.Obj, holds bool) {
	if !holds {
		c.Int(0)
		return
	}
	if c.Limits().LazyUserDel {
		o.DB().DeleteIn(o, true)
	} else {
		c.Delete(o)
	}
	c.Changed(1, "del")
	c.Propagate([]byte("DEL"), c.Argv[1])
	c.Int(1)
}
