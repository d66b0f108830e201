package recompress

import (
	"testing"

	"github.com/skeindb/skein/internal/data/compress"
)

func TestWhenStringsAreSqueezed(t *testing.T) {
	for _, tt := range []struct {
		name                        string
		received, loading, refusing bool
		percents                    []int64
		want                        int
	}{
		{name: "a cache fills up and evicts", percents: []int64{10, 95, 100, 101, 89, 100}},
		{name: "a load has room", received: true, loading: true, percents: []int64{10, 89}},
		{name: "loaded data gets tight later", received: true, percents: []int64{60, 95, 85, 95, 100}, want: 1},
		{name: "a load gets tight twice", loading: true, percents: []int64{60, 95, 70, 95, 120}, want: 1},
		{name: "a replica stays above its limit", percents: []int64{110, 100, 120, 130}, want: 1},
		{name: "writes are refused twice", refusing: true, percents: []int64{100, 100, 80, 100}, want: 2},
	} {
		var q squeeze
		set, got := compress.NewSet(nil), 0
		if tt.received {
			set.NewCompressor(nil).Receive(make([]byte, 100), 0)
		}
		for _, used := range tt.percents {
			begins := q.observe(set, Memory{used, 100}, tt.loading, tt.refusing)
			if begins {
				got++
				q.end()
			}
		}
		if got != tt.want {
			t.Errorf("%s: %d squeezes, want %d", tt.name, got, tt.want)
		}
	}
}

func TestLoadWaitsForASqueezeOnlyIfItsDataDoesNotFit(t *testing.T) {
	for used, optional := range map[int64]bool{950: true, 999: true, 1001: false} {
		var q squeeze
		q.observe(compress.NewSet(nil), Memory{used, 1000}, true, false)
		if !q.pending() || q.optional() != optional {
			t.Errorf("with %d of 1000 bytes: pending %v, optional %v", used, q.pending(), q.optional())
		}
	}
}
