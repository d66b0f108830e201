package definitions

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"hash/crc32"
)

// Names are divided into buckets, each with a checksum. Nodes that differ in a large kind exchange only the
// buckets that differ. The first two numbers and bucketOf are part of the protocol.
const (
	bucketCount    = 256
	bucketSumBytes = 8

	smallKind = 64 // so many entries are sent whole, which saves a round trip
)

func bucketOf(name string) int { return int(crc32.ChecksumIEEE([]byte(name)) % bucketCount) }

// bucketSet has a bit for each bucket. A nil set has all of them.
type bucketSet [bucketCount / 8]byte

func (s *bucketSet) add(i int)      { s[i/8] |= 1 << (i % 8) }
func (s *bucketSet) has(i int) bool { return s == nil || s[i/8]&(1<<(i%8)) != 0 }

// bucketSums has, for each bucket, the XOR of its entries' hashes.
type bucketSums [bucketCount * bucketSumBytes]byte

func (s *bucketSums) of(i int) []byte { return s[i*bucketSumBytes:][:bucketSumBytes] }

// toggle adds or removes an entry, and returns its hash.
func (s *bucketSums) toggle(name string, e Entry) [sha256.Size]byte {
	hash := sha256.Sum256(fmt.Appendln(nil, name, e.Count, e.Node, e.Gone, len(e.Text), e.Text))
	sum := s.of(bucketOf(name))
	subtle.XORBytes(sum, sum, hash[:])
	return hash
}

func (s *bucketSums) diff(o *bucketSums) *bucketSet {
	differing := new(bucketSet)
	for i := range bucketCount {
		if string(s.of(i)) != string(o.of(i)) {
			differing.add(i)
		}
	}
	return differing
}

// buckets returns the buckets that have one of the entries.
func (es Entries) buckets() *bucketSet {
	used := new(bucketSet)
	for name := range es {
		used.add(bucketOf(name))
	}
	return used
}

// divide returns the entries inside and outside some buckets.
func (es Entries) divide(buckets *bucketSet) (inside, outside Entries) {
	inside, outside = Entries{}, Entries{}
	for name, e := range es {
		if buckets.has(bucketOf(name)) {
			inside[name] = e
		} else {
			outside[name] = e
		}
	}
	return inside, outside
}

func (es Entries) bucketSums() *bucketSums {
	sums := new(bucketSums)
	for name, e := range es {
		sums.toggle(name, e)
	}
	return sums
}
