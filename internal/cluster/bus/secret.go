package bus

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"

	"github.com/skeindb/skein/internal/cluster"
)

// newSecret returns a random internal secret in Redis's form, 40 hexadecimal digits.
func newSecret() (s cluster.Secret) {
	var random [len(s) / 2]byte
	rand.Read(random[:])
	hex.Encode(s[:], random[:])
	return s
}

// IsSecret reports, in constant time, whether password is the cluster's internal secret.
func (b *Bus) IsSecret(password []byte) bool {
	return subtle.ConstantTimeCompare(password, b.View().Secret[:]) == 1
}
