package json

import "testing"

// JSON.NUMPOWBY is replayed from append-only files, so it must store what release 0.6.0 did. The results are from that release.
func TestWholePowersKeepTheirDigits(t *testing.T) {
	for exponent, want := range map[float64]float64{210: 28167.791972928855, 250: 198300.93753489447, 290: 1396036.3618493923} {
		if got := calculateFloats(1.05, '^', exponent); got != want {
			t.Errorf("1.05^%v = %v, want %v", exponent, got, want)
		}
	}
}
