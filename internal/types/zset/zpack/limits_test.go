package zpack

import (
	"math"
	"testing"

	"github.com/skeindb/skein/internal/data/ds/dstest"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestEveryMemberAndScoreIsFound(t *testing.T) {
	scores := append(testvalues.Floats(), math.Inf(-1), math.Inf(1))
	for i, member := range testvalues.Elements() { // there are more of those than scores
		b, score := dstest.NewLP(), scores[i%len(scores)]
		Set(b, []byte("Middle"), score)
		Set(b, []byte(member), 7)
		Set(b, []byte(member), score)

		wantRank := 0
		if member > "Middle" {
			wantRank = 1
		}
		off, rank, got := Find(b.B, []byte(member))
		if err := Validate(b.B, true); err != nil || off < 0 || rank != wantRank || got != score {
			t.Errorf("%.20q of %d bytes has the rank %d and the score %v, want %d and %v (%v)", member, len(member), rank, got, wantRank, score, err)
		}
	}
}
