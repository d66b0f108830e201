package ttlpack

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestEveryElementSurvivesTheTimes(t *testing.T) {
	for _, e := range testvalues.Elements() {
		b := dstest.NewLP(e, e, "Last", "1")
		AddTimes(b)
		Set(b, []byte("Last"), []byte(e), 5)
		if got := dstest.Texts(b.B); !slices.Equal(got, []string{"Last", e, "5", e, e, "0"}) {
			t.Fatalf("with %d bytes and times: %.20q", len(e), got)
		}
		DropTimes(b)
		if !bytes.Equal(b.B, dstest.NewLP("Last", e, e, e).B) {
			t.Fatalf("with %d bytes and no times: %.20q", len(e), dstest.Texts(b.B))
		}
	}
}

func TestAppendAndSortAgreeWithSet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	times := slices.DeleteFunc(testvalues.Integers(), func(at int64) bool { return at < 0 })
	for _, n := range testvalues.Counts() {
		plain, fast := dstest.NewLP(), dstest.NewLP()
		for i := range n {
			field, value, at := fmt.Append(nil, "field", i), []byte(testvalues.Letters(i%130)), times[r.IntN(len(times))]*r.Int64N(2)
			Set(plain, field, value, at)
			Append(fast, field, value, at)
		}
		Sort(fast.B)
		if err := ds.ValidateLP(fast.B); err != nil || !bytes.Equal(fast.B, plain.B) {
			t.Fatalf("%d fields are in another order than Set gives them (%v)", n, err)
		}
	}
}
