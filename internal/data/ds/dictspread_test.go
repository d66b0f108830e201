package ds

import (
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
)

// longestRun returns the most full buckets in a row.
func longestRun(t table) (most int) {
	run := 0
	for i := range t.n {
		if run++; t.bucket(i)[7] == 0 {
			run = 0
		}
		most = max(most, run)
	}
	return most
}

// Entries are deleted in the order of a scan, and as many are added. The table must not
// clog, and a scan that continues from its cursor must end.
func TestReplacingInScanOrder(t *testing.T) {
	const n = 50_000
	for _, fromStart := range []bool{true, false} {
		a, d, last := dictArena(t), Dict{}, mem.Ref(0)
		of := func(_ []byte, r mem.Ref) uint64 { return spread(r) }
		add := func() {
			last += 8
			d.Insert(a, spread(last), last, false, of)
		}
		for range n {
			add()
		}
		cursor, ended := uint64(0), false
		for replaced := 0; replaced < 5*n && (fromStart || !ended); {
			if fromStart {
				cursor = 0
			}
			var got []mem.Ref
			for ended = false; len(got) < 500 && !ended; ended = cursor == 0 {
				cursor = d.Scan(a.Heap, cursor, func(r mem.Ref, _ bool) { got = append(got, r) })
			}
			seen := map[mem.Ref]bool{}
			for _, r := range got {
				if !seen[r] {
					seen[r] = true
					d.Remove(a, spread(r), r, of)
					add()
				}
			}
			replaced += len(got)
			if run := longestRun(d.main(a.Heap)); run > 2000 {
				t.Fatalf("from the start %v: %d full buckets in a row after %d entries", fromStart, run, replaced)
			}
		}
		if err := d.Check(a.Heap); err != nil || !fromStart && !ended || d.n > n/2 {
			t.Errorf("from the start %v: %v, ended %v, %d buckets", fromStart, err, ended, d.n)
		}
	}
}

// A scan passes the emptied front of a table in few steps.
func TestScanSkipsEmptyBuckets(t *testing.T) {
	a, d := dictArena(t), Dict{}
	of := func(_ []byte, r mem.Ref) uint64 { return spread(r) }
	d.Reserve(a, 20_000)
	d.Insert(a, spread(8), 8, false, of)
	steps, found := 1, 0
	for cursor := uint64(0); ; steps++ {
		if cursor = d.Scan(a.Heap, cursor, func(mem.Ref, bool) { found++ }); cursor == 0 {
			break
		}
	}
	if found != 1 || steps > int(d.n)/100 {
		t.Errorf("%d entries found in %d steps over %d buckets", found, steps, d.n)
	}
}
