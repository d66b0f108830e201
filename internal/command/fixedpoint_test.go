package command

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestPlainDecimalsAddLikeLongDoubles(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	digits := func(least int) string {
		text, from := make([]byte, least+r.IntN(plainDigits+1-least)), []string{"0123456789", "0", "9", "0000000001", "05"}[r.IntN(5)]
		for i := range text {
			text[i] = from[r.IntN(len(from))]
		}
		return string(text)
	}
	number := func() []byte {
		fraction := "." + digits(0)
		if r.IntN(3) == 0 { // exact in binary, which makes ties
			fraction = strconv.FormatFloat(float64(r.IntN(1<<18)>>r.IntN(18))/(1<<18), 'f', 18, 64)[1:]
		}
		return []byte("-"[r.IntN(2):] + digits(1) + fraction)
	}
	for range 100_000 {
		x, y := number(), number()
		got, _ := addPlainDecimals(x, y)
		if want, _ := addLongDoubles(x, y, ""); string(got) != string(want) {
			t.Fatalf("%s + %s = %s, want %s", x, y, got, want)
		}
	}
}

func FuzzAddFloat(f *testing.F) {
	for _, seed := range []string{"", "-", ".", "-0", "1.", ".5", "1.2.3", "--1", "+1", "1e3", "0x1", " 1", "9999999999999999999"} {
		f.Add([]byte(seed), []byte("0.1"))
	}
	f.Fuzz(func(t *testing.T, x, y []byte) {
		if got, ok := addPlainDecimals(x, y); ok {
			if want, _ := addLongDoubles(x, y, ""); string(got) != string(want) {
				t.Errorf("%q + %q = %s, want %s", x, y, got, want)
			}
		}
	})
}
