package types

import (
	"fmt"
	"math"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// scanReport is what a whole scan has returned.
type scanReport struct {
	seen                  map[string]int
	total, longest, calls int
	highest               int64
	err                   error
}

// scanAll runs a scan to its end, and calls between before each call.
func (w *harness) scanAll(command []any, count int, between func(call int, last []string)) (r scanReport) {
	r.seen = map[string]int{}
	var last []string
	for cursor := int64(0); r.calls == 0 || cursor != 0; r.calls++ {
		if between != nil {
			between(r.calls, last)
		}
		reply := w.ask(append(command[:len(command):len(command)], strconv.FormatInt(cursor, 10), "COUNT", count)...)
		r.err = reply.Err()
		if r.err != nil {
			return r
		}
		cursor, _ = strconv.ParseInt(reply.Elems[0].Text(), 10, 64)
		last = texts(reply.Elems[1])
		for _, e := range last {
			r.seen[e]++
		}
		r.total, r.longest, r.highest = r.total+len(last), max(r.longest, len(last)), max(r.highest, cursor)
	}
	return r
}

func numbered(format string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(format, i))
	}
	return names
}

func TestCollectionScansHaveShortCursorsAndReplies(t *testing.T) {
	for _, size := range []int{129, 130, 1000, 70_000} {
		w := newHarness(t)
		w.ask("SADD", "s", numbered("m%d", size))
		if r := w.ask("SSCAN", "s", "18446744073709551615"); r.Elems[0].Text() != "0" || len(r.Elems[1].Elems) > 0 {
			t.Errorf("the highest cursor is not the end: %v", r)
		}
		for _, count := range []int{1, 10, 1000} {
			r := w.scanAll([]any{"SSCAN", "s"}, count, nil)
			if len(r.seen) != size || r.total != size || r.highest >= 1<<30 || r.longest > count+count/2+50 {
				t.Errorf("%d members, COUNT %d: %d different of %d, up to %d in a reply, cursors up to %d", size, count, len(r.seen), r.total, r.longest, r.highest)
			}
		}
	}
}

func TestKeyScansHaveShortCursorsAndReplies(t *testing.T) {
	spread := 1_000_000
	if testlimit.Short() {
		spread = 100_000
	}
	for _, tt := range []struct {
		format        string
		keys, longest int
		highest       int64
	}{
		{"%d", spread, 140, math.MaxInt32},
		{"{a}%d", 128, 128, 16383},
		{"{a}%d", 129, 60, math.MaxInt32},
		{"{a}%d", 8192, 700, math.MaxInt32},
		{"{a}%d", 8193, 60, 1 << 44},
		{"{a}%d", spread, 100, 1 << 44},
	} {
		w := newHarness(t)
		w.c.LogOn = false
		for _, key := range numbered(tt.format, tt.keys) {
			w.run([]byte("SET"), []byte(key), []byte("1"))
			w.c.Changes = w.c.Changes[:0]
		}
		r := w.scanAll([]any{"SCAN"}, 10, nil)
		if len(r.seen) != tt.keys || r.total != tt.keys || r.highest > tt.highest || r.longest > tt.longest {
			t.Errorf("%d keys like %s: %d different of %d, up to %d in a reply, cursors up to %d", tt.keys, tt.format, len(r.seen), r.total, r.longest, r.highest)
		}
	}
}

// A new table has another order, in which the scan starts again.
func TestScanOfACollectionThatIsRebuiltEnds(t *testing.T) {
	for _, tt := range []struct {
		size, everyCalls int
		ends             bool
	}{{20_000, 40, true}, {5000, 1, true}, {140_000, 1, false}} {
		w := newHarness(t)
		w.ask("SADD", "source", numbered("m%d", tt.size))
		// By a chance of up to 1 in 2,000 at each change, the scan takes the new table for the old one.
		var r scanReport
		for try := 0; try < 3 && len(r.seen) != tt.size && r.err == nil; try++ {
			r = w.scanAll([]any{"SSCAN", "s"}, 100, func(call int, _ []string) {
				if call%tt.everyCalls == 0 {
					w.ask("SUNIONSTORE", "s", "source", "other")
				}
			})
		}
		if tt.ends && (len(r.seen) != tt.size || r.total > 4*tt.size) {
			t.Errorf("%+v: %d different members of %d in %d calls (%v)", tt, len(r.seen), r.total, r.calls, r.err)
		}
		if !tt.ends && (r.err == nil || r.longest > 70_000) {
			t.Errorf("%+v: up to %d members in a reply, and the error %v", tt, r.longest, r.err)
		}
	}
}

func TestScanThatDeletesKeepsItsRepliesShort(t *testing.T) {
	const size = 50_000
	w := newHarness(t)
	w.ask("SADD", "s", numbered("m%d", size))
	r := w.scanAll([]any{"SSCAN", "s"}, 100, func(_ int, last []string) {
		if len(last) > 0 {
			w.ask("SREM", "s", last)
		}
	})
	if len(r.seen) != size || r.total != size || r.longest > 400 {
		t.Errorf("%d different members of %d, up to %d in a reply (%v)", len(r.seen), r.total, r.longest, r.err)
	}
}
