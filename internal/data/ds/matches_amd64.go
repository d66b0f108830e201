package ds

// matches is plainMatches with SSE2, which every amd64 has.
func matches(b *bucket, place uint64) uint8 {
	if tag := uint32(place >> hashShift); tag != 0 { // which empty entries have too
		return matchTags(b, tag)
	}
	return plainMatches(b, place)
}

// matchTags returns a bit for each entry of b whose place24 is tag.
//
//go:noescape
func matchTags(b *bucket, tag uint32) uint8
