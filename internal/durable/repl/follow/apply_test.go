package follow

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// A replica's tap gets a transaction whole or not at all, wherever in it the tap is set or
// removed. The stream is fed to the applier one command at a time.
func TestTapGetsWholeTransactions(t *testing.T) {
	t.Parallel()
	stream := []string{"MULTI", "SET a 1", "SET b 1", "EXEC", "SET c 1"}
	const exec = 3
	n := newNode(t, nil)
	for states := range 1 << len(stream) { // bit i: the tap is set during command i
		session := n.e.OpenPrimary("test", func() {})
		a := newApplier(&link{r: n.replica, f: n.replica.follower.Load(), session: session})
		var got []string
		take := func(_, _ int, cmds []byte, _ int64) {
			r := resp.NewReader(bytes.NewReader(cmds))
			for v, err := r.Next(); err == nil; v, err = r.Next() {
				var words []string
				for _, e := range v.Elems {
					words = append(words, string(e.Str))
				}
				got = append(got, strings.Join(words, " "))
			}
		}
		var buf []byte
		for i, line := range stream {
			n.replica.log.SetTap(nil)
			if states>>i&1 != 0 {
				n.replica.log.SetTap(take)
			}
			buf = resp.AppendCommandStrings(buf, strings.Fields(line)...)
			used, err := a.batch(buf)
			if err != nil {
				t.Fatal(err)
			}
			buf = buf[used:]
		}
		session.Close()
		var want []string
		if states>>exec&1 != 0 {
			want = append(want, stream[:exec+1]...)
		}
		if states>>(exec+1)&1 != 0 {
			want = append(want, stream[exec+1])
		}
		if got := slices.DeleteFunc(got, func(c string) bool { return c == "SELECT 0" }); !slices.Equal(got, want) {
			t.Errorf("tap set at %05b (first command last): it got %q, want %q", states, got, want)
		}
	}
}

// The stream applies at the speed of a batch, without the Go heap.
func BenchmarkApply(b *testing.B) {
	n := newNode(b, nil)
	s := n.e.OpenPrimary("test:1", func() {})
	defer s.Close()
	a := applier{l: &link{r: n.replica, session: s, f: n.replica.follower.Load()}}
	var stream []byte
	const cmds = 100
	for i := range cmds {
		stream = resp.AppendCommandStrings(stream, "SET", fmt.Sprintf("key:%d", i*7919%100000), strings.Repeat("v", 64))
	}
	b.SetBytes(int64(len(stream)))
	b.ReportAllocs()
	for b.Loop() {
		if used, err := a.batch(stream); used != len(stream) || err != nil {
			b.Fatalf("applied %d of %d bytes: %v", used, len(stream), err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/cmds, "ns/cmd")
}
