package quicklist

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestEveryElementEntersByEveryWay(t *testing.T) {
	a := dstest.NewArena(t)
	for _, fill := range []int{-5, -3, -2, -1, 0, 2, 128} {
		for _, e := range testvalues.Elements() {
			q := Init(a, make([]byte, HeaderSize))
			q.AppendPacked(dstest.NewLP("left", e, "replaced", "right").B, fill)
			q.PushHead([]byte(e), fill)
			q.PushTail([]byte(e), fill)
			q.Compress(1)
			it := q.Iter(3, false)
			it.Replace([]byte(e), fill)
			it = q.Iter(4, false)
			it.InsertBefore([]byte(e), fill)
			q.Compress(1)

			what := fmt.Sprintf("%.20q of %d bytes with the limit %d", e, len(e), fill)
			checkList(t, q, []string{e, "left", e, e, e, "right", e}, what)
			for data, plain := range q.Nodes {
				if !plain && ds.LP(data).HasBorderline() {
					t.Errorf("%s is in a listpack, which not every server could read", what)
				}
			}
			q.Free()
		}
	}
	dstest.MustBeFree(t, a)
}
