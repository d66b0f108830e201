package array

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/command"
)

func TestParseDecimalRoundsCorrectly(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var got big.Float
	for range 20000 {
		text := fmt.Appendf(nil, "%d.%0*d", rnd.Int64N(2e8)>>rnd.IntN(30)-5, rnd.IntN(9), 1+rnd.Int64N(1e8)>>rnd.IntN(30))
		want, _ := command.ParseLongDouble(text)
		if !parseDecimal(text, &got) || got.Cmp(want) != 0 {
			t.Fatalf("%s: %s, want %s", text, got.Text('p', 0), want.Text('p', 0))
		}
	}
	for _, text := range []string{"", "-", ".", "1.2.3", "1e3", "-0.0"} {
		if parseDecimal([]byte(text), &got) {
			t.Errorf("%q is not left to the slow path", text)
		}
	}
}
