package index

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newIndex returns an index with a heap of its own. It must count its memory exactly, and free all of it.
func newIndex(t testing.TB, fields string) *Index {
	_, poison := t.(*testing.T)
	h := must(mem.New(mem.Options{Reserve: 512 << 20, Poison: poison}))
	x := New(must(schema.Parse(schema.Bytes(strings.Fields("idx SCHEMA "+fields)...))), h)
	t.Cleanup(func() {
		if got := x.Info().Bytes; got != h.Used() {
			t.Errorf("the index counts %d bytes, the heap %d", got, h.Used())
		}
		if x.Close(); h.Used() != 0 {
			t.Errorf("%d bytes are left after Close", h.Used())
		}
		h.Close()
	})
	return x
}

const absent = "(absent)"

func newDoc(key string, values ...string) *Doc {
	d := &Doc{Key: []byte(key), Score: 1}
	for _, v := range values {
		d.Fields = append(d.Fields, Value{Present: v != absent, Strings: schema.Bytes(v)})
	}
	return d
}

func put(x *Index, docs ...*Doc) {
	b := x.NewBatch()
	for _, d := range docs {
		must(0, b.Put(d))
	}
	must(b.Commit())
}

func remove(x *Index, key string) {
	b := x.NewBatch()
	b.Delete([]byte(key))
	must(b.Commit())
}

// request parses a query, in which $v stands for the vector.
func request(x *Index, q string, vector ...string) *Request {
	return &Request{Limit: -1, Query: must(query.Parse(x.def, q, query.Options{Dialect: 2, Params: map[string]string{"v": strings.Join(vector, "")}}))}
}

func search(x *Index, r *Request) Result { return Merge(r, must(x.Search(r))) }

func keys(res Result) (all []string) {
	for _, h := range res.Hits {
		all = append(all, h.Key)
	}
	return all
}

func TestText(t *testing.T) {
	x := newIndex(t, "a TEXT INDEXEMPTY b TEXT NOSTEM")
	x.def.Synonyms = map[string][]string{"1": {"car", "auto"}}
	several := newDoc("4", "red", absent)
	several.Fields[0].Strings = schema.Bytes("red", "fox")
	put(x, newDoc("1", "Running the RED fox", "auto"), newDoc("2", "", "running"), newDoc("3", `ÄPFEL e\-mail fox red`, absent), several)
	for q, want := range map[string]string{
		`runs`: "[1]", `"run"`: "[]", `running`: "[1 2]", `car`: "[1]", `äpfel`: "[3]", `%apfel%`: "[3]", `e\-mail`: "[3]", `mail`: "[]",
		`the`: "[]", `r*`: "[]", `@a:""`: "[2]", `"running red"`: "[1]", `"red fox"`: "[1]", `(red fox)=>{$slop:0}`: "[1 3]",
		`(run fox)=>{$slop:0}`: "[]", `(run fox)=>{$slop:1}`: "[1]", `(fox red)=>{$inorder:true}`: "[3]", `w'?pf*l'`: "[3]",
	} {
		r := request(x, q)
		r.Scorer = NoScore
		if got := fmt.Sprint(keys(search(x, r))); got != want {
			t.Errorf("%s finds %s, want %s", q, got, want)
		}
	}
}

// The word has the stem "canta" in English and "cant" in Spanish.
func TestOneWordWithTwoStems(t *testing.T) {
	x := newIndex(t, "a TEXT")
	spanish := newDoc("es", "cantas x")
	spanish.Language = "spanish"
	put(x, newDoc("en", "cantas x"), spanish)
	for q, want := range map[string]string{"(canta x)=>{$slop:0}": "[en]", "(cant x)=>{$slop:0}": "[es]", "(x cant)=>{$inorder:true}": "[]", `"cantas x"`: "[en es]"} {
		if got := fmt.Sprint(keys(search(x, request(x, q)))); got != want {
			t.Errorf("%s finds %s, want %s", q, got, want)
		}
	}
	if remove(x, "es"); x.Info().Records != 3 {
		t.Errorf("%+v, want the postings of two words and a stem", x.Info())
	}
}

func TestHiddenSlotsDoNotCount(t *testing.T) {
	x, hidden := newIndex(t, "a TEXT"), newDoc("3", "cat cat owl")
	put(x, newDoc("1", "cat"), newDoc("2", "dog"))
	r, count := request(x, "cat"), request(x, "*")
	want := search(x, r).MaxScore
	hidden.Slot, r.Slot = 7, func(slot int) bool { return slot != 7 }
	count.Slot, count.Limit = r.Slot, 0
	put(x, hidden)
	if got, n := search(x, r).MaxScore, search(x, count).Total; got != want || n != 2 {
		t.Errorf("score %v of %d documents, want %v of 2", got, n, want)
	}
}

func TestFieldsThatShareABit(t *testing.T) {
	fields, values := "", []string{}
	for i := range 20 {
		fields, values = fields+fmt.Sprintf(" f%d TEXT", i), append(values, fmt.Sprint("w", i))
	}
	x := newIndex(t, fields)
	put(x, newDoc("k", values...))
	for i := range 400 {
		if q := fmt.Sprintf("@f%d:w%d", i/20, i%20); (search(x, request(x, q)).Total == 1) != (i/20 == i%20) {
			t.Errorf("%s has the wrong result", q)
		}
	}
}

func TestScores(t *testing.T) {
	x := newIndex(t, "title TEXT WEIGHT 2 body TEXT")
	d := newDoc("1", "cat", "cat dog") // frequency 3, length 4
	d.Score = 0.5
	put(x, d, newDoc("2", absent, "dog owl"))
	bm25 := 0.5 * math.Log(2) * 3 * 2.2 / (3 + 1.2*(0.25+0.75*4/3))
	for scorer, want := range map[Scorer]float64{BM25Std: bm25, BM25StdNorm: 1, BM25StdTanh: math.Tanh(bm25 / 4), BM25: 3 / (3 + 2*float64(float32(1.2))),
		TFIDF: 1, TFIDFDocNorm: 0.75, DisMax: 3, DocScore: 0.5} {
		r := request(x, "cat")
		r.Scorer = scorer
		if got := search(x, r).Hits[0].Score; math.Abs(got-want) > 1e-12 {
			t.Errorf("%s = %v, want %v", scorerNames[scorer], got, want)
		}
	}
}

func TestBadValueRemovesTheDocument(t *testing.T) {
	x := newIndex(t, "n NUMERIC g GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	for _, bad := range [][]string{{"x", absent, absent}, {"nan", absent, absent}, {"1", "200,0", absent}, {"1", absent, "abc"}, {"1", absent, "\xff\xff\xff\xff"}} {
		put(x, newDoc("k", "1", "1,1", "abcd"))
		b := x.NewBatch()
		err := b.Put(newDoc("k", bad...))
		if must(b.Commit()); err == nil || x.Has([]byte("k")) || x.Info() != (Info{}) {
			t.Errorf("%q: error %v, index %+v", bad, err, x.Info())
		}
	}
}

func TestTotalsFollowAReplacedDocument(t *testing.T) {
	x, d := newIndex(t, "t TEXT"), newDoc("k", "one")
	put(x, d)
	for _, change := range []func(){
		func() {},
		func() { d.ExpireAtMs = 1 << 60 },
		func() { d.Slot = 7 },
		func() { d.Fields = newDoc("k", "two words").Fields },
		func() { d.ExpireAtMs = 0 },
	} {
		change()
		put(x, d)
		fresh := newIndex(t, "t TEXT")
		put(fresh, d)

		totals := func(x *Index) string {
			return fmt.Sprint(x.live, x.expiring, x.length, offheap.From(&x.arena, &x.slots, slotsBefore(0)))
		}
		if got, want := totals(x), totals(fresh); got != want {
			t.Errorf("%+v: the totals are %s, want %s", d, got, want)
		}
	}
}

func TestLimits(t *testing.T) {
	x := newIndex(t, "t TAG")
	for i := range 2000 {
		put(x, newDoc(fmt.Sprint(i), fmt.Sprint("tag", i)))
	}
	if _, err := x.Search(request(x, "@t:{tag*}")); err == nil || !strings.Contains(err.Error(), "more than 200 terms") {
		t.Errorf("too many expansions: %v", err)
	}
	r := request(x, "*")
	r.Deadline = time.Now().Add(-time.Second)
	if _, err := x.Search(r); !errors.Is(err, ErrTimeout) {
		t.Errorf("after the deadline: %v", err)
	}
	r = request(x, "*")
	wait := interrupt(x, r, x.Close)
	if _, err := x.Search(r); !errors.Is(err, ErrClosed) {
		t.Errorf("closed during the query: %v", err)
	}
	wait()
}

// FuzzQuery passes queries through the parser, and those that it accepts through everything that uses them.
func FuzzQuery(f *testing.F) {
	for _, q := range []string{`red -(fox|"red fox") ~%%fix%%`, `@a|a:(re* *ox w'f?x*')=>{$slop:1;$inorder:true;$weight:2}`, `@t:{a\ b|x*|$v} ismissing(@t)`,
		`@n:[(1 +inf] | @n!=-$k @g:[1 2 3 km]`, `(*)=>[KNN $k @v $v AS d]=>{$ef_runtime:2}`, `@v:[VECTOR_RANGE 1 $v]=>{$yield_distance_as:d}`} {
		f.Add(q, true)
		f.Add(q, false)
	}
	x := newIndex(f, "a TEXT t TAG INDEXMISSING n NUMERIC g GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC IP")
	put(x, newDoc("1", "red fox \xff\xc3", "a b,xy", "2", "1,2", "abcd"), newDoc("2", "foxes", absent, absent, absent, absent))
	f.Fuzz(func(t *testing.T, src string, old bool) {
		o, scorer := query.Options{Dialect: 2, Params: map[string]string{"v": "abcd", "k": "3"}}, BM25Std
		if old {
			o.Dialect, scorer = 1, TFIDF
		}
		q, err := query.Parse(x.def, src, o)
		if err != nil {
			return
		}
		q.Explain()
		q.Mark(0, src, query.Markup{Open: "<", Summarize: old, Frags: 2, Len: 3})
		if res := search(x, &Request{Query: q, Limit: 1, Scorer: scorer}); res.Total > 2 || len(res.Hits) != min(res.Total, 1) {
			t.Errorf("%+v", res)
		}
	})
}
