package aggregate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// A vector is one byte, so that the distance between "a" and "c" is 4.
var documents = map[string][]string{
	"1": {"red", "x,y", "10", "a"},
	"2": {"red red", "x", "9", "b"},
	"3": {"blue", "y", "2", "c"},
	"4": {"blue", "", "", "d"},
}

type fixture struct {
	def    *schema.Index
	x      *index.Index
	limits Limits
}

func words(s string) [][]byte { return schema.Bytes(strings.Fields(s)...) }

func newFixture(t testing.TB) fixture {
	h := must(mem.New(mem.Options{Reserve: 64 << 20}))
	t.Cleanup(func() { h.Close() })
	def := must(schema.Parse(words("idx SCHEMA s TEXT t TAG n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2")))
	f := fixture{def, index.New(def, h), Limits{Bytes: 1 << 20}}
	b := f.x.NewBatch()
	for key, values := range documents {
		d := index.Doc{Key: []byte(key), Score: 1}
		for _, v := range values {
			d.Fields = append(d.Fields, index.Value{Present: v != "", Strings: schema.Bytes(v)})
		}
		check(b.Put(&d))
	}
	must(b.Commit())
	return f
}

func (f fixture) inputs(p *Plan, r *index.Request) (all []Input) {
	for _, hit := range index.Merge(r, must(f.x.Search(r))).Hits {
		in := Input{Hit: hit, Values: make([]expr.Value, len(p.Loads))}
		for i, l := range p.Loads {
			if l.Field >= 0 && documents[hit.Key][l.Field] != "" {
				in.Values[i] = expr.Str(documents[hit.Key][l.Field])
			}
		}
		all = append(all, in)
	}
	return all
}

func (f fixture) run(command string) (rows [][]Pair, _ int, err error) {
	defer query.Catch(&err)
	if strings.HasPrefix(command, "SEARCH") {
		h := must(ParseHybrid(f.def, words(command)))
		return h.Fuse(f.inputs(&h.Plan, &h.Text), f.inputs(&h.Plan, &h.Vector), f.limits)
	}
	p := must(Parse(f.def, words(command), 2))
	return p.Run(f.inputs(p, &index.Request{Query: p.Query, Scorer: p.Scorer, Order: p.Order, Limit: p.Limit}), f.limits)
}

var examples = [][2]string{
	{"* SORTBY 1 @n", "n=2; n=9; n=10; "},
	{"* SORTBY 2 @n DESC LIMIT 1 2", "n=9; n=2"},
	{"* SORTBY 3 @s @__key DESC MAX 1", "s=blue __key=4"},
	{"* LOAD 3 @v AS n SORTBY 2 @n DESC MAX 1", "n=d"},
	{"* FILTER exists(@n)&&@n<10 APPLY @n*2 AS n LIMIT 0 1", "n=18"},
	{"@n>0 APPLY split(@t) AS t GROUPBY 1 @t REDUCE SUM 1 @n", "t=x __generated_aliassumn=19; t=y __generated_aliassumn=12"},
	{"* GROUPBY 0 REDUCE COUNT 0 AS c REDUCE AVG 1 n AS a REDUCE QUANTILE 2 n 0.5 AS q REDUCE STDDEV 1 n AS d", "c=4 a=7 q=9 d=4.35889894354"},
	{"* GROUPBY 0 REDUCE COUNT_DISTINCT 1 s AS c REDUCE FIRST_VALUE 3 v BY n AS f REDUCE MAX 1 s AS m", "c=3 f=c m=-inf"},
	{"blue GROUPBY 0 REDUCE TOLIST 1 s AS l REDUCE RANDOM_SAMPLE 2 s 5 AS r", "l=[blue] r=[blue][blue]"},
	{"red SCORER DISMAX ADDSCORES", "__score=2; __score=1"},
	{"*=>[KNN 2 @v $v]", "Unknown argument `2` for FT.AGGREGATE"},
	{"* GROUPBY 1 @s APPLY @n AS m", "Property `n` not loaded nor in pipeline"},
	{"* GROUPBY 0 REDUCE COLLECT 0", "No such reducer: COLLECT"},
	{"SEARCH red VSIM @v $v KNN 2 K 2 COMBINE RRF 2 CONSTANT 0 PARAMS 2 v c", "__key=2 __score=1.5; __key=3 __score=1; __key=1 __score=0.5"},
	{"SEARCH red SCORER DISMAX VSIM @v d RANGE 2 RADIUS 4 FILTER @t:{x} YIELD_SCORE_AS near COMBINE LINEAR 4 ALPHA 1 BETA 2 LOAD 1 @__score",
		"near=0.2 __score=2.4; __score=1"},
}

func TestPipelines(t *testing.T) {
	f := newFixture(t)
	for _, e := range examples {
		var lines []string
		rows, _, err := f.run(e[0])
		if err != nil {
			lines = append(lines, err.Error())
		}
		for _, row := range rows {
			line := ""
			for _, p := range row {
				line += " " + p.Name + "=" + p.Value.String()
				for _, v := range p.Value.List {
					line += "[" + v.String() + "]"
				}
			}
			lines = append(lines, strings.TrimSpace(line))
		}
		if got := strings.Join(lines, "; "); got != e[1] {
			t.Errorf("%s:\ngot  %s\nwant %s", e[0], got, e[1])
		}
	}
}

// However the documents are spread over shards and pages, the rows are those of one server, in order and to the last bit.
func TestShardsEqualOneServer(t *testing.T) {
	def, limits := newFixture(t).def, Limits{Bytes: maxBytes}
	rnd := rand.New(rand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[rnd.IntN(len(choices))] }
	const reducers = " REDUCE SUM 1 n AS n REDUCE COUNT 0 REDUCE AVG 1 n REDUCE STDDEV 1 n REDUCE MIN 1 n REDUCE MAX 1 n REDUCE QUANTILE 2 n 0.3" +
		" REDUCE COUNT_DISTINCT 1 t REDUCE TOLIST 1 t REDUCE FIRST_VALUE 1 t REDUCE FIRST_VALUE 4 n BY s DESC"
	for range 1000 {
		command := "* ADDSCORES LOAD 4 s t n __key " + pick("APPLY split(@t) AS t ", "FILTER exists(@n)&&@n>0 ") +
			pick("", "LIMIT 2 5", "LIMIT 0 0", "SORTBY 2 @s DESC LIMIT 1 4", "SORTBY 2 @t @n", "GROUPBY 0"+reducers, "GROUPBY 1 @t"+reducers, "GROUPBY 2 @s @t"+reducers) +
			pick("", " LIMIT 1 3", " FILTER exists(@n)", " GROUPBY 0 REDUCE TOLIST 1 n")
		p := must(Parse(def, words(command), 2))
		all, shards := []Input(nil), make([][]Input, 1+rnd.IntN(4))
		for i := range rnd.IntN(40) {
			n := fmt.Sprint(rnd.NormFloat64())
			if rnd.IntN(4) == 0 {
				n = pick("1", "1", "1e17", "-1e17", pick("1e308", "-1e308", "1e-200", "inf", "-inf"))
			}
			in := Input{Hit: index.Hit{Key: fmt.Sprint(i%5, i), Score: float64(-i / 5)},
				Values: []expr.Value{expr.Str(pick("a", "b", "c")), expr.Str(pick("x", "y,x", "z,w,y", "")), expr.Str(n)}}
			if rnd.IntN(5) == 0 {
				in.Values[2*rnd.IntN(2)] = expr.Value{}
			}
			shard := &shards[rnd.IntN(len(shards))]
			all, *shard = append(all, in), append(*shard, in)
		}
		var parts []Partial
		for _, in := range shards {
			rnd.Shuffle(len(in), func(i, j int) { in[i], in[j] = in[j], in[i] })
			stream := p.NewStream(limits)
			for page := range slices.Chunk(in, 1+rnd.IntN(8)) {
				if must(0, stream.Add(page)); rnd.IntN(2) == 0 {
					stream.fold()
				}
			}
			parts = append(parts, must(stream.End()))
		}
		if got, want := fmt.Sprint(p.Finish(parts, limits)), fmt.Sprint(p.Run(all, limits)); got != want || !p.Splits() {
			t.Fatalf("%s:\ngot  %s\nwant %s", command, got, want)
		}
	}
}

func TestSumsAreRoundedOnce(t *testing.T) {
	for _, tt := range []struct {
		f       func(*execution, []State) float64
		numbers []float64
		want    float64
	}{
		{sum, []float64{1e17, 1, -1e17}, 1},
		{sum, []float64{1e308, 1e308, -1e308}, 1e308},
		{deviation, []float64{1e15 + 1, 1e15 + 2, 1e15 + 3}, 1},
		{deviation, []float64{1e200, 1e200}, 0},
	} {
		s := State{Count: len(tt.numbers)}
		for _, x := range tt.numbers {
			s.add(x, true)
		}
		if got := tt.f(new(execution), []State{s}); got != tt.want {
			t.Errorf("%v: got %v, want %v", tt.numbers, got, tt.want)
		}
	}
}

func TestLimits(t *testing.T) {
	large := "'" + strings.Repeat("x", 300<<10) + "'"
	f := newFixture(t)
	if _, _, err := f.run("* APPLY upper(" + large + ") AS x"); err == nil || !strings.Contains(err.Error(), "more than 1 MB") {
		t.Errorf("four values of 300 KB: %v", err)
	}
	f.limits.Deadline = time.Unix(1, 0)
	if _, _, err := f.run("* FILTER 1==" + large); err != index.ErrTimeout {
		t.Errorf("a large constant, after the deadline: %v", err)
	}
	if _, _, err := f.run("* FILTER strlen(upper(" + large + "))"); err != index.ErrTimeout {
		t.Errorf("few rows with much work each, after the deadline: %v", err)
	}
}

func FuzzPipeline(f *testing.F) {
	for _, e := range examples {
		f.Add(e[0])
	}
	fixture := newFixture(f)
	f.Fuzz(func(_ *testing.T, command string) { fixture.run(command) })
}
