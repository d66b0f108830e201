package collection

import (
	"math"
	"math/rand/v2"

	"github.com/skeindb/skein/internal/command"
)

// RandomCount reads the count of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER; a negative one
// allows repetition. If ok is false, it has replied with an error.
func RandomCount(c *command.Ctx, arg []byte) (n int64, ok bool) {
	n, ok = command.ParseInt(arg)
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
	case n == math.MinInt64:
		c.Error("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		ok = false
	}
	return n, ok
}

// Sampler chooses Want of N elements while the caller passes over them in order. Each
// subset has the same chance.
type Sampler struct{ Want, N int }

// Take reports whether the next element is chosen.
func (s *Sampler) Take() bool {
	chosen := rand.IntN(s.N) < s.Want
	s.N--
	if chosen {
		s.Want--
	}
	return chosen
}

// Sparse reports whether so few elements are wanted that it is less work to draw them one
// by one, until they are all different, than to pass over all of them.
func (s *Sampler) Sparse() bool { return s.Want*8 < s.N }
