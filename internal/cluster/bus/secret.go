package bus

import (
	"crypto/rand"
	"encoding/hex"

	"github.com/skeindb/skein/internal/cluster/model"
)

// newSecret returns a random internal secret of hexadecimal digits, as Redis draws them. Its first
// character is greater than any digit, so that a node which joins a Redis cluster adopts that
// cluster's secret instead of changing it.
func newSecret() (s model.Secret) {
	var random [len(s) / 2]byte
	rand.Read(random[:])
	hex.Encode(s[:], random[:])
	s[0] = 'z'
	return s
}
