package collection

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
)

// Cursor is a client's position in one table. Each node keeps a table in its own order, so a scan starts again when it
// comes to another node. The cursor counts that, which keeps a scan that alternates between nodes from running for ever.
//
// A client sees it as a number below 2^53, which is exact in JavaScript and Lua:
//
//	| restarts, 6 bits | cursor of ds.Dict, 47 bits |
//
// Release 0.7.0 and older end the scan at a cursor of over 30 bits. Beside such a node (Env.NarrowCursors), a cursor
// has no count, and only a tiny part of the table's seed.
type Cursor struct {
	At       uint64
	Restarts int
}

const (
	// CursorEnd is higher than any cursor that a client gets.
	CursorEnd = 1 << 53
	// MostRestarts ends a scan with ErrNoProgress.
	MostRestarts = CursorEnd>>ds.CursorBits - 1

	// ErrNoProgress is the reply to a cursor that has reached its limit of restarts.
	ErrNoProgress = "ERR The scan cannot advance, because its cursor keeps coming from another node, or the table keeps being rebuilt. " +
		"Send all calls of a scan to one node"
)

// DecodeCursor reads a client's cursor.
func DecodeCursor(env *command.Env, n uint64) Cursor {
	switch {
	case n >= CursorEnd:
		return Cursor{At: ds.CursorEnd}
	case n == ds.Shorten(n, ds.TinyTagBits) && !env.NarrowCursors.Load():
		return Cursor{}
	}
	return Cursor{At: n % ds.CursorEnd, Restarts: int(n / ds.CursorEnd)}
}

// Encode returns the cursor for a client.
func (k Cursor) Encode(env *command.Env) uint64 {
	if env.NarrowCursors.Load() {
		return ds.Shorten(k.At, ds.TinyTagBits)
	}
	return uint64(k.Restarts)*ds.CursorEnd + k.At
}

// Advance calls walk, which visits about count elements and returns the next position, or 0 at the table's end. Each
// further restart makes it visit more, so that a small table is finished in one call.
func (k Cursor) Advance(count int, walk func(at uint64, count int) uint64) Cursor {
	const morePerRestart = 32
	next := Cursor{walk(k.At, count), k.Restarts}
	if k.At != 0 && next.At != 0 && !ds.SameOrder(k.At, next.At) {
		next.Restarts++
		if k.Restarts > 0 {
			next.At = walk(next.At, k.Restarts*morePerRestart)
		}
	}
	if next.At == 0 {
		return Cursor{}
	}
	return next
}
