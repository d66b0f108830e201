package hold

import (
	"bytes"
	"strconv"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// confirmedWord begins the argument of a PING in the stream by which a primary tells its
// replicas up to which offset writes are confirmed. Other implementations ignore it.
const confirmedWord = "skein-confirmed:"

// Never stands for the offset when the primary has lost its slots: what is not confirmed
// yet never will be.
const Never = -2

// Ping returns the command that says that the stream is confirmed up to an offset.
func Ping(upTo int64) []byte {
	return resp.AppendCommand(nil, []byte("PING"), strconv.AppendInt([]byte(confirmedWord), upTo, 10))
}

// ParsePing returns the offset in the argument of such a PING. ours says that the argument begins like one.
func ParsePing(arg []byte) (upTo int64, ours, valid bool) {
	number, ours := bytes.CutPrefix(arg, []byte(confirmedWord))
	upTo, valid = command.ParseInt(number)
	return upTo, ours, ours && valid
}

// Raise makes n, an offset for whose confirmation clients wait, at least to, and reports whether it was less.
func Raise(n *atomic.Int64, to int64) (raised bool) {
	for old := n.Load(); old < to && !raised; old = n.Load() {
		raised = n.CompareAndSwap(old, to)
	}
	return raised
}
