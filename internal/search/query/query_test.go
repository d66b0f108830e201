package query

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/search/schema"
)

// The fuzz target of the parser is FuzzQuery in package index, which also evaluates what is accepted.

func definition(t *testing.T) *schema.Index {
	def, err := schema.Parse(schema.Bytes(strings.Fields("idx SCHEMA a TEXT b TEXT t TAG n NUMERIC g GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")...))
	if err != nil {
		t.Fatal(err)
	}
	return def
}

func TestParse(t *testing.T) {
	def, params := definition(t), map[string]string{"v": "abcd", "n": "-2", "id": "A-1|b", "big": strings.Repeat("x", MaxBytes/2)}
	for _, tt := range []struct {
		dialect     int
		query, want string // the start of the explanation or of the error
	}{
		{1, `-x y`, "NOT{ INTERSECT { x y } }"},
		{2, `-x y`, "INTERSECT { NOT{ x } y }"},
		{1, `-x -y`, "INTERSECT { NOT{ x } NOT{ y } }"},
		{1, `~x y`, "OPTIONAL{ INTERSECT { x y } }"},
		{1, `@a:x y`, "INTERSECT { @a:x @a:y }"},
		{2, `@a:x y`, "INTERSECT { @a:x y }"},
		{1, `@a:x|y|@b:z`, "UNION { UNION { @a:x @a:y } @b:z }"},
		{1, `w x|"y" z`, "INTERSECT { UNION { INTERSECT { w x } y } z }"},
		{2, `w x|"y" z`, "UNION { INTERSECT { w x } INTERSECT { y z } }"},
		{2, `(x y) z`, "INTERSECT { x y z }"},
		{1, `@a:'x'`, "@a:x"},
		{2, `'x the y'`, "EXACT { x y }"},
		{2, `x'y z'w`, "INTERSECT { x y z w }"},
		{2, `x.y the`, "INTERSECT { x y }"},
		{2, `x=>{$weight: 0.5}`, "x => { $weight: 0.5; }"},
		{2, `@t:{ New York | a\-b | $id | "c@d" | -5 | e* }`, "TAG:@t { new york a-b a-1|b c@d -5 PREFIX{e*} }"},
		{2, `@n:[(-$n +inf]`, "NUMERIC {2.000000 < @n <= inf}"},
		{2, `@n!=1e1`, "NOT{ NUMERIC {10.000000 <= @n <= 10.000000} }"},
		{1, `@g:[-1.5 2 3 KM]`, "GEO g:{-1.500000,2.000000 --> 3000.000000 m}"},
		{1, `@other:{x}`, "<empty>"},
		{2, `* => [KNN 3 @v $v AS d]`, "VECTOR {K=3 nearest vectors in vector index associated with field @v, yields distance as `d`}"},

		{1, `*=>[KNN 3 @v $v]`, "Syntax error at offset 1"},
		{2, `@t:{a-b}`, "Syntax error at offset 5 near a"},
		{2, `(x`, "Syntax error"},
		{2, `x)`, "Syntax error"},
		{2, `$nothing`, "No such parameter `nothing`"},
		{2, `@other:x`, "Unknown field"},
		{2, `@n:{x}`, "Expected a TAG field"},
		{2, `@t:{""}`, "Use `INDEXEMPTY`"},
		{2, `ismissing(@t)`, "'ismissing' requires"},
		{2, `@g:[WITHIN $v]`, "GEOSHAPE queries are not supported"},
		{2, `*=>[KNN 3 @v $n]`, "Error parsing vector similarity query: query vector blob size (2)"},
		{2, `$big $big`, "Query is longer"},
		{2, strings.Repeat("(", MaxChain), "Query is nested"},
		{2, strings.Repeat("(", 3000) + "x" + strings.Repeat("|y)", 3000), "UNION { x" + strings.Repeat(" y", 3000) + " }"},
		{2, strings.Repeat("(y ", 3000) + "x" + strings.Repeat(")", 3000), "INTERSECT {" + strings.Repeat(" y", 3000) + " x }"},
		{2, strings.Repeat("(", 200) + "(x|z)=>{$weight:2}" + strings.Repeat("|y)", 200), "UNION { UNION { x z } => { $weight: 2; }" + strings.Repeat(" y", 200) + " }"},
		{2, strings.Repeat("(x|y ", 200) + strings.Repeat(")", 200), "Query is nested more than 128"},
		{2, strings.Repeat("xy* ", 300), "Query has more than 256 prefixes"},
		{1, strings.Repeat("-", 1000) + "x", "Query is nested"},
		{2, strings.Repeat("x ", MaxNodes), "Query has more"},
	} {
		var got string
		if q, err := Parse(def, tt.query, Options{Dialect: tt.dialect, Params: params, Verbatim: true}); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(strings.Fields(q.Explain()), " ")
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%.80s in dialect %d:\ngot  %.200s\nwant %s", tt.query, tt.dialect, got, tt.want)
		}
	}
}

func TestMark(t *testing.T) {
	const value = "Dogs run, cats sleep all day long, and the old dog is running home."
	highlight, summary := Markup{Open: "<", Close: ">"}, Markup{Summarize: true, Frags: 1, Len: 3, Separator: "... "}
	for _, tt := range []struct {
		query  string
		markup Markup
		want   string
	}{
		{"run sl* -cats @b:day", highlight, "Dogs <run>, cats <sleep> all day long, and the old dog is <running> home."},
		{"old dog", summary, "the old dog is... "},
		{"owl", summary, "Dogs run, cats"},
	} {
		q, err := Parse(definition(t), tt.query, Options{Dialect: 2})
		if err != nil {
			t.Fatal(err)
		}
		if got := q.Mark(0, value, tt.markup); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.query, got, tt.want)
		}
	}
}
