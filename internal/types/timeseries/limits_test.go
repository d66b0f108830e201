package timeseries

import (
	"math"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func checkChunk(t *testing.T, samples ...sample) {
	t.Helper()
	for _, plain := range []bool{false, true} {
		e := encoder{plain: plain}
		for _, s := range samples {
			e.add(s)
		}
		d := e.decoder()
		for i, want := range samples {
			if got := d.next(); got.time != want.time || math.Float64bits(got.value) != math.Float64bits(want.value) {
				t.Fatalf("uncompressed %v: sample %d of %v came back as %v", plain, i, samples, got)
			}
		}
	}
}

func TestChunksKeepEveryChangeOfDistance(t *testing.T) {
	for _, n := range testvalues.Integers() {
		if n > 0 && n < math.MaxInt64-3 { // the distance grows by n, and then shrinks by n
			checkChunk(t, sample{0, 1}, sample{1, 1}, sample{2 + n, 2}, sample{3 + n, 3})
		}
	}
}

func TestChunksKeepEveryWindowOfBits(t *testing.T) {
	for high := range 64 {
		for low := range high + 1 {
			window := uint64(1)<<high | 1<<low
			checkChunk(t, sample{1, 0}, sample{2, math.Float64frombits(window)}, sample{3, math.Float64frombits(1 << low)}, sample{4, 0.1})
		}
	}
}

func TestLabelsOfEveryLength(t *testing.T) {
	var l labels
	for _, n := range testvalues.Lengths() {
		l = l.with([]byte(testvalues.Letters(n)), []byte(testvalues.Letters(n+1)))
	}
	lengths := testvalues.Lengths()
	for name, value := range l.all {
		if string(name) != testvalues.Letters(lengths[0]) || string(value) != testvalues.Letters(lengths[0]+1) {
			t.Fatalf("a label of %d bytes has changed", lengths[0])
		}
		lengths = lengths[1:]
	}
	if len(lengths) > 0 {
		t.Errorf("the labels end before that of %d bytes", lengths[0])
	}
}
