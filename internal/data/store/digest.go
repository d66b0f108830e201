package store

import (
	"crypto/sha1"
	"encoding/binary"
)

// Digest sums up data so that nodes can be compared. It is the one that redis-server computes for
// DEBUG DIGEST. Two operations build it:
//
//	Add(x)  d ^= SHA1(x)            the order of the xs does not matter
//	Mix(x)  d  = SHA1(d ^ SHA1(x))  the order matters
type Digest [sha1.Size]byte

// Add adds x to a set of texts.
func (d *Digest) Add(x []byte) {
	for i, b := range sha1.Sum(x) {
		d[i] ^= b
	}
}

// Mix appends x to a sequence of texts.
func (d *Digest) Mix(x []byte) {
	d.Add(x)
	*d = sha1.Sum(d[:])
}

// MixUint32 mixes in n as four bytes, big endian.
func (d *Digest) MixUint32(n uint32) {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], n)
	d.Mix(b[:])
}

// Value mixes in the type and the value of the key that o is on, and whether the key expires.
func (d *Digest) Value(o *Obj) {
	d.MixUint32(o.TypeInfo().DigestID)
	o.Impl().Digest(d, o.Arena(), o.Bytes())
	if o.ExpireAt() != 0 {
		d.Add([]byte("!!expire!!"))
	}
}
