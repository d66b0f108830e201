package merge

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
)

func FuzzDecode(f *testing.F) {
	stats := &index.Stats{Docs: 1, Length: 2, Terms: map[string]int64{"a": 3, "\xff": 4}}
	hit := index.Hit{Key: "k", Score: 0.1, Sort: index.SortValue{Present: true, Number: -1}, Distances: []float64{2}}
	origin, values := aggregate.Origin{Score: 2, Key: "k"}, []expr.Value{expr.Num(0.1), {Kind: expr.List, List: []expr.Value{expr.Str("x")}}}
	state := aggregate.State{Count: 1, Sums: aggregate.Sums{Terms: []float64{2}, Squares: []float64{3}, Extremes: []float64{4}, NotFinite: 5},
		Tallies: []aggregate.Tally{{Number: 6, Count: 7}}, Items: []aggregate.Item{{Origin: origin, Value: values[1], SortKey: values[0]}}}
	row := aggregate.Row{Origin: origin, Cells: values, All: Pairs{{Name: "f", Value: values[0]}}, States: []aggregate.State{state}}
	for sent, got := range map[Message]Message{
		&Answer{Partials: []aggregate.Partial{{Total: 3, Rows: []aggregate.Row{row}}}}:                                new(Answer),
		&Question{ID: 1 << 62, Version: 2, Patterns: []string{"*"}, Dialect: 2, TimeoutMs: -1, Part: 1, Stats: stats}: new(Question),
		&Answer{Result: index.Result{Total: 9, Hits: []index.Hit{hit}}, Rows: []document.Row{{Values: []expr.Value{{}, expr.Str("v")}, All: []string{"f", ""}}},
			Nodes: []Node{{ID: 5, Stats: stats, Progress: 0.5, LastKey: "x"}}}: new(Answer),
	} {
		if err := Decode(Encode(sent), got); err != nil || !reflect.DeepEqual(sent, got) {
			f.Fatalf("%+v arrives as %+v: %v", sent, got, err)
		}
		f.Add(Encode(sent))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for first, second := range map[Message]Message{new(Question): new(Question), new(Answer): new(Answer)} {
			if Decode(b, first) == nil && (Decode(Encode(first), second) != nil || !bytes.Equal(Encode(first), Encode(second))) {
				t.Errorf("%+v changes on its way", first)
			}
		}
	})
}
