package keyspace

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// scanCursor is a collection.Cursor within a slot. A client sees it above the 14 bits of the slot. The start of
// a slot is just its number, which every node accepts.
type scanCursor struct {
	collection.Cursor
	slot     uint16
	gathered bool // see store.AfterGather
}

// A large slot needs a finer place, which leaves less room for the tag. The coarse numbers follow the fine ones.
var (
	fine   = collection.Format{TagBits: 13, TagBitsWithCount: 8, MostRestarts: mostRestarts, RoundBits: store.RoundBits}
	coarse = collection.Format{TagBits: 20, TagBitsWithCount: 16, MostRestarts: mostRestarts, RoundBits: store.CoarseRoundBits}
)

const (
	mostRestarts = 31

	// gatheredBit precedes a narrow cursor. In the others, it is flipped in the tag, so a cursor from before
	// is that of another table.
	gatheredBit = 1 << (ds.PlaceBits + ds.LeastTagBits)

	// A narrow number ends with its place, so it is a multiple of narrowStep. The other formats skip those
	// multiples, which lets a scan go on when the node changes its format.
	narrowStep = 1 << store.RoundBits
)

// skipNarrow returns the nth number that is no multiple of narrowStep, or 0 for 0.
func skipNarrow(n uint64) uint64 {
	if n == 0 {
		return 0
	}
	return n + (n-1)/(narrowStep-1)
}

func decodeScanCursor(c *command.Ctx, n uint64) (k scanCursor) {
	slot, rest := store.SplitCursor(n)
	k.slot = slot
	wide := rest - rest/narrowStep // undoes skipNarrow
	switch {
	case wide >= fine.End()+coarse.End():
		k.At = 2 * ds.CursorEnd // beyond the end, and without store.AfterGather
		return k
	case rest%narrowStep == 0:
		k.Cursor, k.gathered = collection.Narrow.Decode(rest&^gatheredBit), rest&gatheredBit != 0
		return k
	case wide >= fine.End():
		k.Cursor = coarse.Decode(wide - fine.End())
	default:
		k.Cursor = fine.Decode(wide)
	}

	k.gathered = k.At != 0 && c.DB.Gathered()
	if k.gathered {
		k.At ^= gatheredBit
	}
	return k
}

func (k scanCursor) encode(env *command.Env) uint64 {
	var mark uint64
	if k.gathered {
		mark = gatheredBit
	}
	marked := collection.Cursor{At: k.At ^ mark, Restarts: k.Restarts}

	switch {
	case env.NarrowCursors.Load():
		return store.CursorOf(k.slot, collection.Narrow.Encode(k.Cursor)|mark)
	case k.At != 0 && k.At%(1<<coarse.RoundBits) == 0:
		return store.CursorOf(k.slot, skipNarrow(fine.End()+coarse.Encode(marked)))
	}
	return store.CursorOf(k.slot, skipNarrow(fine.Encode(marked)))
}

// advance is collection.Cursor.Advance for a walk that takes the cursors of package store, and may leave the slot.
func (k scanCursor) advance(count int, walk func(cursor uint64, count int) uint64) scanCursor {
	next := k
	next.Restarts = k.Advance(count, func(_ uint64, count int) uint64 {
		cursor := store.CursorOf(next.slot, next.At)
		if next.gathered {
			cursor |= store.AfterGather
		}
		cursor = walk(cursor, count)
		next.slot, next.At = store.SplitCursor(cursor &^ store.AfterGather)
		next.gathered = cursor&store.AfterGather != 0
		if next.slot != k.slot {
			return 0
		}
		return next.At
	}).Restarts
	return next
}
