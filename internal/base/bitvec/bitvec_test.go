package bitvec

import (
	"bytes"
	"math/bits"
	"math/rand/v2"
	"testing"
)

// Goal: blocks, words and single bytes agree, and nothing is written beyond the end.
// Method: all lengths up to several blocks, at changing alignments, beside loops over bytes.
func TestBesideBytes(t *testing.T) {
	rnd := rand.NewChaCha8([32]byte{})
	random := func(n int) []byte {
		b := make([]byte, n+n%7)
		rnd.Read(b)
		return b[n%7:]
	}
	ops := map[string]struct {
		all func(dst, src []byte)
		one func(a, b byte) byte
	}{
		"And": {And, func(a, b byte) byte { return a & b }},
		"Or":  {Or, func(a, b byte) byte { return a | b }},
		"Xor": {Xor, func(a, b byte) byte { return a ^ b }},
		"Not": {func(dst, _ []byte) { Not(dst) }, func(a, _ byte) byte { return ^a }},
	}
	for n := range 300 {
		src, ones := random(n), 0
		for _, x := range src {
			ones += bits.OnesCount8(x)
		}
		if got := Count(src); got != int64(ones) {
			t.Fatalf("Count of %d bytes = %d, want %d", n, got, ones)
		}
		for name, op := range ops {
			filled := append(bytes.Clone(src), make([]byte, n%3*40)...)
			got := random(len(filled) + 64)
			want := bytes.Clone(got)
			for i, x := range filled {
				want[i] = op.one(want[i], x)
			}
			if op.all(got[:len(filled)], src); !bytes.Equal(got, want) {
				t.Fatalf("%s of %d bytes = %x, want %x", name, n, got, want)
			}
		}
		for _, x := range []byte{0, 0xff} {
			b := bytes.Repeat([]byte{x}, 300)
			whole := Run(b[:n], x)
			if b[n] ^= 1 << (n % 8); whole != n || Run(b, x) != n {
				t.Fatalf("Run of %d times %#x = %d, and %d before another byte", n, x, whole, Run(b, x))
			}
		}
	}
	if got := Count(bytes.Repeat([]byte{0xff}, 1<<20)); got != 8<<20 {
		t.Errorf("Count of a full megabyte = %d", got)
	}
}
