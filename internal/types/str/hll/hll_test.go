package hll

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
)

// Raising random registers gives those of an array, in both encodings, and
// sparse turns dense exactly when a value or the size asks for it.
func TestHLLModel(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for round := range 40 {
		var b ds.SliceBuf
		Init(&b)
		var model [Registers]uint8
		limit := []int{0, 100, 3000, 16000}[round%4]
		near := 1 + rnd.IntN(Registers)
		top := 0
		for range 2000 {
			i, v := rnd.IntN(near), 1+rnd.IntN(4)
			if rnd.IntN(500) == 0 {
				v = 1 + rnd.IntN(hllRankMax)
			}
			top = max(top, v)
			wasSparse, before := !Sketch(b.B).Dense(), len(b.B)
			if got := Raise(&b, i, uint8(v), limit); got != (model[i] < uint8(v)) {
				t.Fatalf("raise %d from %d to %d: changed = %v", i, model[i], v, got)
			}
			model[i] = max(model[i], uint8(v))
			h := Sketch(b.B)
			if !h.Valid() || !h.Sound() {
				t.Fatalf("no longer sound: % x", b.B[:min(len(b.B), 200)])
			}
			if h.Dense() && wasSparse && v <= hllValMax && before+3 < limit {
				t.Fatalf("dense at %d bytes, limit %d", before, limit)
			}
			if !h.Dense() && (top > hllValMax || len(b.B) > max(limit, hllHeader+2)) {
				t.Fatalf("sparse with a register of %d, %d bytes, limit %d", top, len(b.B), limit)
			}
		}
		check := func() {
			var got [Registers]uint8
			h := Sketch(b.B)
			h.MergeInto(&got)
			if got != model {
				t.Fatalf("round %d: registers differ", round)
			}
			if h.Count() != Count(&model) {
				t.Fatalf("round %d: Count = %d, of the registers %d", round, h.Count(), Count(&model))
			}
		}
		check()
		ToDense(&b)
		check()
	}
}

// Estimates stay within five standard errors of 0.81 % from 1 to a million
// elements.
func TestHLLEstimate(t *testing.T) {
	var b ds.SliceBuf
	Init(&b)
	var elem [8]byte
	for n, next := 1, 1; n <= 1_000_000; n++ {
		binary.LittleEndian.PutUint64(elem[:], uint64(n))
		Add(&b, elem[:], 3000)
		if n == next {
			next *= 10
			got := float64(Sketch(b.B).Count())
			if off := math.Abs(got-float64(n)) / float64(n); off > 5*1.04/128 {
				t.Errorf("%d elements count as %v", n, got)
			}
		}
	}
	h := Sketch(b.B)
	if _, ok := h.Cached(); ok {
		t.Error("the estimate of an empty HyperLogLog still holds after a million elements")
	}
	h.SetCached(7)
	if n, ok := h.Cached(); n != 7 || !ok {
		t.Errorf("Cached = %d, %v, want 7", n, ok)
	}
	if h.Invalidate(); h.Count() < 900_000 {
		t.Error("the header's count leaks into the registers")
	}
}

// Bytes that pass Valid and Sound, however they came about, cannot make anything
// panic, and stay sound.
func FuzzHLL(f *testing.F) {
	var b ds.SliceBuf
	Init(&b)
	f.Add(append([]byte(nil), b.B...), uint16(1), uint8(1))
	for i := range 40 {
		Raise(&b, i*400, uint8(i%5+1), 3000)
	}
	f.Add(append([]byte(nil), b.B...), uint16(401), uint8(9))
	f.Add(append(append([]byte(nil), b.B[:hllHeader]...), 0x7f), uint16(0), uint8(1))
	f.Add(append(append([]byte(nil), b.B[:hllHeader]...), 0x7f, 0xff, 0x00), uint16(0), uint8(40))
	ToDense(&b)
	f.Add(append([]byte(nil), b.B...), uint16(16383), uint8(50))
	f.Fuzz(func(t *testing.T, data []byte, reg uint16, value uint8) {
		h := Sketch(data)
		if !h.Valid() || !h.Sound() {
			return
		}
		i, v := int(reg)%Registers, value%hllRankMax+1
		var regs, after [Registers]uint8
		h.MergeInto(&regs)
		if h.Count() != Count(&regs) {
			t.Fatalf("Count = %d, of the registers %d", h.Count(), Count(&regs))
		}
		if !h.Dense() {
			h.AppendRuns(nil)
		}
		s := ds.SliceBuf{B: append([]byte(nil), data...)}
		changed := Raise(&s, i, v, 3000)
		h = s.B
		if !h.Valid() || !h.Sound() {
			t.Fatalf("raise %d to %d leaves % x", i, v, s.B)
		}
		h.MergeInto(&after)
		if changed != (regs[i] < v) {
			t.Fatalf("raise %d from %d to %d: changed = %v", i, regs[i], v, changed)
		}
		if regs[i] = max(regs[i], v); regs != after {
			t.Fatalf("raise %d to %d changes other registers", i, v)
		}
	})
}

func TestShortRunsAgreeWithSingleOnes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	words := []uint64{0, 0x3f3f3f3f3f3f3f3f, math.MaxUint64}
	for range 10000 {
		words = append(words, rnd.Uint64())
	}
	for _, word := range words {
		b := binary.LittleEndian.AppendUint64(nil, word)
		wantN, wantSize := 0, 0
		for ; wantSize < len(b); wantSize++ {
			n, _, size := hllRun(b[wantSize:])
			if size > 1 {
				break
			}
			wantN += n
		}
		if n, size := shortRuns(word); n != wantN || size != wantSize {
			t.Fatalf("% x: %d registers in %d bytes, want %d in %d", b, n, size, wantN, wantSize)
		}
	}
}

// Which runs are joined depends on where Raise begins to look. The values are those of Redis 8.8.
func TestSparseRunsAreThoseOfRedis(t *testing.T) {
	for _, tt := range []struct {
		elements, size int
		checksum       uint32
	}{{1000, 1923, 0x6db13185}, {8000, 9590, 0xc9f33f6f}} {
		var b ds.SliceBuf
		Init(&b)
		for i := range tt.elements {
			Add(&b, []byte(strconv.Itoa(i)), 16000)
		}
		if got := crc32.ChecksumIEEE(b.B[hllHeader:]); len(b.B) != tt.size || got != tt.checksum {
			t.Errorf("%d elements: %d bytes with checksum %#x", tt.elements, len(b.B), got)
		}
	}
}

// BenchmarkSparseAdd does what PFADD does with an element that is known already.
func BenchmarkSparseAdd(b *testing.B) {
	for _, elements := range []int{100, 650, 1500} {
		b.Run(strconv.Itoa(elements), func(b *testing.B) {
			var h ds.SliceBuf
			Init(&h)
			var known [][]byte
			for i := range elements {
				known = append(known, []byte(strconv.Itoa(i)))
				Add(&h, known[i], 3000)
			}
			for i := 0; b.Loop(); i++ {
				if !Sketch(h.B).Sound() || Add(&h, known[i%elements], 3000) {
					b.Fatal("the sketch has changed")
				}
			}
		})
	}
}
