package bitvec

import "testing"

// The forms for older processors give the same results.
func TestOlderProcessors(t *testing.T) {
	for _, has := range []*bool{&countsBlocks, &hasAVX2} {
		defer func(was bool) { *has = was }(*has)
		*has = false
		TestBesideBytes(t)
	}
}
