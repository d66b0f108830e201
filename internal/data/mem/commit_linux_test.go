//go:build !race

package mem

import "testing"

func TestCommitable(t *testing.T) {
	const info = "MemTotal:       24576000 kB\nCommitLimit:    12288000 kB\nCommitted_AS:    2288000 kB\nVmallocTotal:   34359738367 kB\n"
	if got, want := commitable(info), int64(10_000_000<<10); got != want {
		t.Errorf("commitable = %d, want %d", got, want)
	}
	if got := commitable("CommitLimit: 10 kB\nCommitted_AS: 20 kB\n"); got != 0 {
		t.Errorf("beyond the limit: %d, want 0", got)
	}
}

// Where address space is limited a heap leaves some to Go's runtime and to other processes.
func TestSizes(t *testing.T) {
	const mb, gb = 1 << 20, 1 << 30
	shared := func(n int64) allowance { return allowance{shared: n, strict: true} }
	own := func(n int64) allowance { return allowance{own: n, ownSet: true} }
	told := func(n int64) Options { return Options{Reserve: n, Spare: 4 * gb} }
	for _, tt := range []struct {
		name        string
		o           Options
		a           allowance
		size, limit int64 // limit -1: too little to start
	}{
		{"default", Options{}, allowance{}, defaultReserve, 0},
		{"told little", told(32 * mb), allowance{}, 32*mb + 4*gb, 32 * mb},
		{"told much", told(100 * gb), allowance{}, 200 * gb, 100 * gb},
		{"strict", told(0), shared(64 * gb), 32 * gb, 24 * gb},
		{"strict, little left", told(0), shared(gb), 512 * mb, 384 * mb},
		{"strict, nothing left", told(0), shared(50 * mb), 25 * mb, -1},
		{"strict, told", told(8 * gb), shared(64 * gb), 10 * gb, 8 * gb},
		{"ulimit", told(0), own(3 * gb), 2032 * mb, 1524 * mb},
		{"ulimit, little left", told(0), own(240 * mb), 127 * mb, 127 * mb * 3 / 4},
		{"ulimit, nothing left", told(0), own(100 * mb), 0, -1},
		{"ulimit, told little", told(32 * mb), own(3 * gb), 2032 * mb, 32 * mb},
		{"ulimit, told most", told(2 * gb), own(3 * gb), 2540 * mb, 2 * gb},
		{"ulimit, told too much", told(3 * gb), own(3*gb + 112*mb), 3048 * mb, -1},
	} {
		least, size := sizes(&tt.o, tt.a)
		limit := limitOf(size, tt.o.Reserve)
		if size < least {
			limit = -1
		}
		if size != tt.size || limit != tt.limit {
			t.Errorf("%s: region of %d bytes with limit %d, want %d and %d", tt.name, size, limit, tt.size, tt.limit)
		}
	}
}
