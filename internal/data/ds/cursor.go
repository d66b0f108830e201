package ds

// A cursor of Dict.Scan is
//
//	| the table's seed, 23 bits | the least place24 not yet seen |
//
// Where that is too long, a cursor may keep only the low bits of the seed. Scan then takes one from another
// table for its own more often.
const (
	PlaceBits    = hashBits
	ShortTagBits = 16
	TinyTagBits  = 6

	// CursorBits is the length of a cursor, and CursorEnd is higher than any.
	CursorBits = hashBits + tagBits
	CursorEnd  = 1 << CursorBits

	// RoundBits is the number of low bits that Dict.ScanToRound makes 0.
	RoundBits = 6
)

// shortensWell reports whether a seed's three lengths can be told apart by their values: the whole one needs over 16
// bits, the short one over 8, and the tiny one is not 0.
func shortensWell(tag uint64) bool {
	return tag>>ShortTagBits != 0 && uint8(tag>>8) != 0 && tag&(1<<TinyTagBits-1) != 0
}

// Shorten returns a cursor with so many bits of its seed.
func Shorten(cursor uint64, bits int) uint64 { return cursor & (1<<(hashBits+bits) - 1) }

// SameOrder reports whether a cursor, which may be shortened, has the seed of a whole one.
func SameOrder(cursor, whole uint64) bool { return hasTag(cursor, whole>>hashBits) }

func hasTag(cursor, tag uint64) bool {
	own := cursor >> hashBits
	return own == tag || own == tag&(1<<ShortTagBits-1) || own == tag&(1<<TinyTagBits-1)
}
