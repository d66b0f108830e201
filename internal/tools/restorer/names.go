package restorer

import "hash/maphash"

// nameSet remembers the keys of the source in bounded memory, to tell which keys of the target they overwrite.
// It is a Bloom filter: with 10 million names, it mistakes one other name in 200 for one of them.
type nameSet struct {
	seed maphash.Seed
	bits []uint64
}

const nameBits = 1 << 28

func newNameSet() *nameSet { return &nameSet{maphash.MakeSeed(), make([]uint64, nameBits/64)} }

func (s *nameSet) places(db int, name []byte) [2]uint64 {
	h := maphash.Bytes(s.seed, name) + maphash.Comparable(s.seed, db)
	return [2]uint64{h % nameBits, (h >> 32) % nameBits}
}

func (s *nameSet) add(db int, name []byte) {
	for _, at := range s.places(db, name) {
		s.bits[at/64] |= 1 << (at % 64)
	}
}

// has is false for a nil set.
func (s *nameSet) has(db int, name []byte) bool {
	if s == nil {
		return false
	}
	for _, at := range s.places(db, name) {
		if s.bits[at/64]&(1<<(at%64)) == 0 {
			return false
		}
	}
	return true
}
