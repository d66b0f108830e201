package quicklist

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/data/ds/dstest"
)

// Elements of the size that queues and boards have: "element:012345".
func benchElems(n int) [][]byte {
	out := make([][]byte, n)
	for i := range out {
		out[i] = fmt.Appendf(nil, "element:%06d", i)
	}
	return out
}

func BenchmarkQuicklistPush(b *testing.B) {
	elems := benchElems(1024)
	for _, side := range []string{"tail", "head"} {
		b.Run(side, func(b *testing.B) {
			b.ReportAllocs()
			q := Init(dstest.NewArena(b), make([]byte, HeaderSize))
			for i := 0; b.Loop(); i++ {
				if side == "tail" {
					q.PushTail(elems[i&1023], -2)
				} else {
					q.PushHead(elems[i&1023], -2)
				}
				if q.Len() == 1_000_000 {
					q.Free()
				}
			}
			q.Free()
		})
	}
}

// A queue: push at one end, pop at the other, 100 000 waiting.
func BenchmarkQuicklistQueue(b *testing.B) {
	b.ReportAllocs()
	q := Init(dstest.NewArena(b), make([]byte, HeaderSize))
	elems := benchElems(1024)
	for i := range 100_000 {
		q.PushTail(elems[i&1023], -2)
	}
	buf := make([]byte, 0, 64)
	for i := 0; b.Loop(); i++ {
		q.PushTail(elems[i&1023], -2)
		buf, _ = q.PopHead(buf[:0])
	}
	q.Free()
}

func BenchmarkQuicklistIndex(b *testing.B) {
	q := Init(dstest.NewArena(b), make([]byte, HeaderSize))
	for _, e := range benchElems(100_000) {
		q.PushTail(e, -2)
	}
	for i := 0; b.Loop(); i += 7919 {
		it := q.Iter(i%100_000, false)
		if it.Elem().Len() != 14 {
			b.Fatal("wrong element")
		}
	}
	q.Free()
}
