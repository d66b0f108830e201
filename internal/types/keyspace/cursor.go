package keyspace

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// scanCursor is a collection.Cursor within a slot. To stay below 2^53 with the slot, it keeps less of each part:
//
//	| short seed, 16 bits | restarts, 5 bits | place without its round bits, 18 bits | slot, 14 bits |
//
// A short seed needs over 8 bits, so that is above every cursor of the narrow form:
//
//	| gathered, 1 bit | tiny seed, 6 bits | place, 24 bits | slot, 14 bits |
//
// In both forms, the start of a slot is just its number, which every node accepts.
type scanCursor struct {
	collection.Cursor
	slot     uint16
	gathered bool // see store.AfterGather
}

// These count from the end of the slot.
const (
	restartsShift = ds.PlaceBits - ds.RoundBits
	seedShift     = restartsShift + 5
	mostRestarts  = 1<<(seedShift-restartsShift) - 1

	narrowGathered = 1 << (ds.PlaceBits + ds.TinyTagBits)
	narrowEnd      = 2 * narrowGathered

	// gatheredFlip changes the seed in place of a bit of its own. A cursor from before is then that of another table.
	gatheredFlip = 1 << (seedShift + ds.TinyTagBits)
)

func decodeScanCursor(c *command.Ctx, n uint64) (k scanCursor) {
	slot, rest := store.SplitCursor(n)
	k.slot = slot
	switch {
	case n >= collection.CursorEnd:
		k.At = 2 * ds.CursorEnd // beyond the end, and without store.AfterGather
	case rest >= narrowEnd:
		k.gathered = c.DB.Gathered()
		if k.gathered {
			rest ^= gatheredFlip
		}
		k.At = rest>>seedShift<<ds.PlaceBits | rest%(1<<restartsShift)<<ds.RoundBits
		k.Restarts = int(rest >> restartsShift & mostRestarts)
	case c.Env.NarrowCursors.Load():
		k.At, k.gathered = rest%narrowGathered, rest >= narrowGathered
	}
	return k
}

func (k scanCursor) encode(env *command.Env) uint64 {
	seed, place := ds.Shorten(k.At, ds.ShortTagBits)>>ds.PlaceBits, ds.Shorten(k.At, 0)
	rest, mark := seed<<seedShift|uint64(k.Restarts)<<restartsShift|place>>ds.RoundBits, uint64(gatheredFlip)
	if env.NarrowCursors.Load() {
		rest, mark = ds.Shorten(k.At, ds.TinyTagBits), narrowGathered
	}
	if k.gathered {
		rest ^= mark
	}
	return store.CursorOf(k.slot, rest)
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
