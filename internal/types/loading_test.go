package types

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func roomyHarness(t *testing.T, entries int) *harness {
	w := newHarness(t)
	w.limits.HashEntries, w.limits.HashValue, w.limits.ZSetValue, w.limits.SetValue, w.limits.ListSize = entries, 1<<20, 1<<20, 1<<20, -5
	w.c.Env.SetLimits(&w.limits)
	return w
}

// A value with a borderline element is accepted with either form of backlens. What is passed on suits every server.
func TestBorderlineElementsAreReadInBothFormsAndPassedOnInNeither(t *testing.T) {
	e := strings.Repeat("x", 16378)
	streamID := append(rdb.AppendLen([]byte{1}, 16), 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0)
	for _, tt := range []struct {
		t          rdb.Type
		head, tail []byte
		elements   []string
		read       []any
	}{
		{rdb.TypeHashListpack, nil, nil, []string{"f", e}, []any{"HGETALL", "k"}},
		{rdb.TypeHashListpackEx, rdb.AppendMs(nil, 4102444800000), nil, []string{"f", e, "4102444800000"}, []any{"HGETALL", "k"}},
		{rdb.TypeSetListpack, nil, nil, []string{e}, []any{"SMEMBERS", "k"}},
		{rdb.TypeZSetListpack, nil, nil, []string{e, "1"}, []any{"ZRANGE", "k", 0, -1}},
		{rdb.TypeListQuicklist2, []byte{1, rdb.NodePacked}, nil, []string{"a", e}, []any{"LRANGE", "k", 0, -1}},
		{rdb.TypeListQuicklist2, []byte{2, rdb.NodeSingle, 1, 'a', rdb.NodePacked}, nil, []string{e, "b"}, []any{"LRANGE", "k", 0, -1}},
		{rdb.TypeStream2, streamID, []byte{1, 5, 0, 5, 0, 0, 0, 1, 0}, []string{"1", "0", "1", "f", "0", "2", "0", "0", e, "4"}, []any{"XREVRANGE", "k", "+", "-"}},
	} {
		for _, form := range []ds.Backlens{ds.LongBacklens, ds.ShortBacklens} {
			lp, _ := ds.LPWithBacklens(dstest.NewLP(tt.elements...).B, form)
			body := slices.Concat(tt.head, rdb.AppendString(nil, lp, true), tt.tail)
			if !rdb.HasBorderline(tt.t, body) {
				t.Errorf("%v, form %d: HasBorderline misses the element", tt.t, form)
			}

			other, _ := ds.LPWithBacklens(lp, 1-form)
			if !bytes.Equal(rdb.WithBacklens(tt.t, body, 1-form), slices.Concat(tt.head, rdb.AppendString(nil, other, true), tt.tail)) {
				t.Errorf("%v, form %d: WithBacklens does not give the other form", tt.t, form)
			}

			w, replica := roomyHarness(t, 128), roomyHarness(t, 128)
			w.c.Env.ShortBacklensReader = func() bool { return true }
			if err := w.ask("RESTORE", "k", 0, string(rdb.AppendPayload(nil, tt.t, body))).Err(); err != nil {
				t.Fatalf("%v, form %d: %v", tt.t, form, err)
			}
			for _, argv := range w.propagated() {
				if bytes.EqualFold(argv[0], []byte("RESTORE")) && rdb.HasBorderline(rdb.Type(argv[3][0]), argv[3][1:]) {
					t.Errorf("%v, form %d: some replicas could not read the propagated payload", tt.t, form)
				}
				replica.run(argv...)
			}
			for _, x := range []*harness{w, replica} {
				if got := x.ask(tt.read...).String(); !strings.Contains(got, e) {
					t.Errorf("%v, form %d: %v is %.80s", tt.t, form, tt.read, got)
				}
			}

			dump := []byte(dumpOf(w, "k"))
			if rdb.HasBorderline(rdb.Type(dump[0]), dump[1:]) != (tt.t.Kind() == rdb.KindStream) {
				t.Errorf("%v, form %d: DUMP has a listpack with the element, or is a stream without it", tt.t, form)
			}
		}
	}
}

// Commands would be many times as long, and would lack the times of consumers.
func TestBorderlineStreamIsPropagatedWholeUnlessAReplicaObjects(t *testing.T) {
	w := newHarness(t)
	w.c.Env.ShortBacklensReader = func() bool { return false }
	w.ask("XADD", "k", "1-1", "f", strings.Repeat("x", 16378))
	long := dumpOf(w, "k")
	short := rdb.WithBacklens(rdb.TypeStream2, []byte(long[1:len(long)-10]), ds.ShortBacklens)

	w.c.Changes, w.c.Effects, w.c.Dirty, w.c.NoVerbatim = nil, nil, 0, false
	w.ask("RESTORE", "copy", 0, string(rdb.AppendPayload(nil, rdb.TypeStream2, short)))
	if got := w.propagated(); len(got) != 1 || string(got[0][3]) != long {
		t.Errorf("the replicas get %.30q, want RESTORE with the long form", got)
	}
}

// The fields come in the order of their times, as in a listpack, or in the opposite one, as a table may have them.
func TestHashesWithTimesLoadInLinearTime(t *testing.T) {
	const fields, first = 20_000, 4102444800000
	load := func(entries, step int) (cost time.Duration) {
		body := rdb.AppendLen(rdb.AppendMs(nil, first), fields)
		for i := range fields {
			body = rdb.AppendLen(body, uint64(fields+step*i))
			body = rdb.AppendString(rdb.AppendString(body, fmt.Append(nil, "field", i), false), []byte("value"), false)
		}
		w, payload := roomyHarness(t, entries), string(rdb.AppendPayload(nil, rdb.TypeHashTTL, body))
		w.c.LogOn = false

		began := testlimit.CPUTime()
		reply := w.ask("RESTORE", "k", 0, payload)
		cost = testlimit.CPUTime() - began
		if at := w.ask("HPEXPIRETIME", "k", "FIELDS", 1, "field7"); reply.Err() != nil || at.Elems[0].Int != int64(first+fields+step*7-1) {
			t.Fatalf("RESTORE replied %v, and a field expires at %v", reply, at)
		}
		return cost
	}
	for _, step := range []int{1, -1} {
		if small, table := load(fields, step), load(0, step); small > 10*table+200*time.Millisecond {
			t.Errorf("step %d: a listpack takes %v of CPU time, and a table %v", step, small, table)
		}
	}
}
