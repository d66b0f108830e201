package collection

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
)

// Cursor is a client's position in one table. Each node keeps a table in its own order, so a scan starts again when it
// comes to another node. The cursor counts that, which keeps a scan that alternates between nodes from running for ever.
type Cursor struct {
	At       uint64
	Restarts int
}

const (
	// MostRestarts ends a scan with ErrNoProgress.
	MostRestarts = 58

	// ErrNoProgress is the reply to a cursor that has reached its limit of restarts.
	ErrNoProgress = "ERR The scan cannot advance, because its cursor keeps coming from another node, or the table keeps being rebuilt. " +
		"Send all calls of a scan to one node"
)

// Format is a way to write a Cursor as a number. Clients get at most 14 digits, because Lua and PHP round longer
// numbers when they print them. So the count of restarts, if there is one, takes the room of some bits of the tag:
//
//	| tag                            | place without its round bits |
//	| above any tag: restarts | tag  | place without its round bits |
type Format struct {
	TagBits, TagBitsWithCount int
	MostRestarts              int
	RoundBits                 int
}

var (
	// Narrow is the format beside a node of release 0.7.0 or older, which ends the scan at a longer cursor.
	Narrow = Format{TagBits: ds.LeastTagBits}
	wide   = Format{TagBits: 21, TagBitsWithCount: 16, MostRestarts: MostRestarts}
)

// End is higher than any number of the format.
func (f Format) End() uint64 {
	return (1<<f.TagBits + uint64(f.MostRestarts)<<f.TagBitsWithCount) << (ds.PlaceBits - f.RoundBits)
}

// Encode returns 0 only for the start of a table.
func (f Format) Encode(k Cursor) uint64 {
	tag, place := ds.SplitCursor(k.At, f.TagBits)
	if restarts := min(k.Restarts, f.MostRestarts); restarts > 0 {
		tag = 1<<f.TagBits + uint64(restarts-1)<<f.TagBitsWithCount + tag%(1<<f.TagBitsWithCount)
	}
	return (tag<<ds.PlaceBits | place) >> f.RoundBits
}

// Decode takes a number that is too high for the start of the table. It is one of another format.
func (f Format) Decode(n uint64) Cursor {
	if n == 0 || n >= f.End() {
		return Cursor{}
	}

	n <<= f.RoundBits
	tag, place := n>>ds.PlaceBits, n%(1<<ds.PlaceBits)
	if tag < 1<<f.TagBits {
		return Cursor{At: ds.CursorOf(tag, f.TagBits, place)}
	}

	tag -= 1 << f.TagBits
	return Cursor{ds.CursorOf(tag%(1<<f.TagBitsWithCount), f.TagBitsWithCount, place), int(tag>>f.TagBitsWithCount) + 1}
}

// DecodeCursor reads a client's cursor in either format, so a scan goes on when the node changes its format.
func DecodeCursor(n uint64) Cursor {
	switch {
	case n < Narrow.End():
		return Narrow.Decode(n)
	case n < wide.End():
		return wide.Decode(n)
	}
	return Cursor{At: ds.CursorEnd}
}

// Encode returns the cursor for a client.
func (k Cursor) Encode(env *command.Env) uint64 {
	if env.NarrowCursors.Load() {
		return Narrow.Encode(k)
	}
	return wide.Encode(k)
}

// Advance calls walk, which visits about count elements and returns the next position, or 0 at the table's end. Each
// restart makes it visit more, so that a small table is finished in one call.
func (k Cursor) Advance(count int, walk func(at uint64, count int) uint64) Cursor {
	const morePerRestart = 32
	next := Cursor{walk(k.At, count), k.Restarts}
	if k.At != 0 && next.At != 0 && !ds.SameOrder(k.At, next.At) {
		next.Restarts++
		next.At = walk(next.At, next.Restarts*morePerRestart)
	}
	if next.At == 0 {
		return Cursor{}
	}
	return next
}
