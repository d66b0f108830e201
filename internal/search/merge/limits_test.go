package merge

import (
	"reflect"
	"testing"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestMessagesKeepEveryLengthAndNumber(t *testing.T) {
	sent := make(Pairs, len(testvalues.Lengths())+len(testvalues.Floats()))
	for i, n := range testvalues.Lengths() {
		sent[i].Name, sent[i].Value = testvalues.Letters(n), expr.Str(testvalues.Letters(n))
	}
	for i, f := range testvalues.Floats() {
		sent[len(sent)-1-i].Value = expr.Num(f)
	}
	var got Pairs
	if err := Decode(Encode(&sent), &got); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("a row of every length and float has changed (%v)", err)
	}

	for _, n := range testvalues.Integers() {
		var got, sent Question
		sent.ID = uint64(n)
		if err := Decode(Encode(&sent), &got); err != nil || got.ID != sent.ID {
			t.Errorf("the ID %d arrives as %d (%v)", sent.ID, got.ID, err)
		}
	}
}
