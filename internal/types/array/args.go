package array

import (
	"bytes"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

const errIndex = "ERR invalid array index"

// parseUint reads an unsigned number as leniently as Redis reads an index.
func parseUint(b []byte) (n uint64, ok bool) {
	if len(b) > 0 && b[0] < '0' {
		b = bytes.TrimPrefix(bytes.TrimLeft(b, " \t\n\v\f\r"), []byte("+"))
	}
	for _, c := range b {
		d := uint64(c - '0')
		if d > 9 || n > math.MaxUint64/10 || n*10 > math.MaxUint64-d {
			return 0, false
		}
		n = n*10 + d
	}
	return n, len(b) > 0
}

// indexAt returns the index in argument i, which validIndexes has accepted.
func indexAt(c *command.Ctx, i int) uint64 {
	n, _ := parseUint(c.Argv[i])
	return n
}

// validIndexes reports whether every step'th of args is an index. If not, it has replied.
func validIndexes(c *command.Ctx, args [][]byte, step int) bool {
	for i := 0; i < len(args); i += step {
		if n, ok := parseUint(args[i]); !ok || n > maxIndex {
			c.Error(errIndex)
			return false
		}
	}
	return true
}

// inPairs reports whether the arguments after the key come in pairs. If not, it has replied.
func inPairs(c *command.Ctx) bool {
	if len(c.Argv)%2 != 0 {
		c.Error(command.WrongArity(c.Spec.Full))
	}
	return len(c.Argv)%2 == 0
}

// noArray is the header of the empty array that stands for a missing key. Nothing writes to it.
var noArray [headerSize]byte

// find returns the array in argument 1 for reading; it is empty if the key does not exist. If ok is
// false, find has replied with an error.
func find(c *command.Ctx) (a array, ok bool) {
	o := c.Obj(0)
	if !c.Find(1, o) {
		return array{hdr: &noArray}, true
	}
	if !c.Typed(o, TypeID) {
		return a, false
	}
	return open(o.Arena(), o.Bytes()), true
}

// findWrite points the first cursor at the key in argument 1, to be changed. If ok is false, it has
// replied with an error.
func findWrite(c *command.Ctx) (o *store.Obj, ok bool) {
	o = c.Obj(0)
	c.FindWrite(1, o)
	return o, c.Typed(o, TypeID)
}

// orCreate returns the array that o is on, after creating the key if it does not exist.
func orCreate(c *command.Ctx, o *store.Obj) array {
	if !o.Exists() {
		clear(c.Create(1, o, sliced, headerSize))
	}
	return arrayAt(o)
}

// replyIndex replies with an integer, or with a big number if it is too great for that.
func replyIndex(c *command.Ctx, n uint64) {
	if n <= math.MaxInt64 {
		c.Int(int64(n))
	} else {
		c.BigNumber(strconv.FormatUint(n, 10))
	}
}
