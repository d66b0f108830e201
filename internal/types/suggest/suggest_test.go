package suggest

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func TestSuggestions(t *testing.T) {
	k := moduletest.New(t, Type{})
	for step := range slices.Chunk([]string{
		"FT.SUGADD k Hello 1 PAYLOAD p", "1", "FT.SUGADD k help 2", "2", "FT.SUGADD k hull 9", "3",
		"FT.SUGGET k HE", "[help Hello]",
		"FT.SUGADD k Hello 3 INCR", "3", "FT.SUGGET k he MAX 1 WITHSCORES WITHPAYLOADS", "[Hello 2 p]",
		"FT.SUGGET k hel FUZZY", "[Hello help hull]", "FT.SUGGET k hlp FUZZY", "[help]", "FT.SUGGET k x", "[]",
		"FT.SUGDEL k hello", "0", "FT.SUGDEL k Hello", "1", "FT.SUGLEN k", "2",
	}, 2) {
		if got := k.Line(step[0]); got != step[1] {
			t.Errorf("%s = %s, want %s", step[0], got, step[1])
		}
	}
}

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"FT.SUGADD k a 1 INCR", "FT.SUGGET k b FUZZY WITHPAYLOADS"},
		moduletest.Dump(f, Type{}, "FT.SUGADD k a 1 PAYLOAD p", "FT.SUGADD k B 2"))
}
