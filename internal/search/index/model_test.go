package index

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/types/module"
)

const modelFields = "a TEXT NOSTEM SORTABLE b TEXT NOSTEM t TAG INDEXMISSING n NUMERIC g GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"

type modelDoc struct {
	*Doc
	a, b, tags     []string
	numbers        []float64
	lon, lat, x, y float64
}

type model struct {
	*rand.Rand
	docs map[string]*modelDoc
}

func blob(v ...float32) string { return string(module.BytesOf(v)) }

// words returns short words, which are frequent, and longer ones, which are rare.
func (m *model) words(n int) (all []string) {
	for range n {
		w := ""
		for range 2 + m.IntN(4) {
			w += string("xyz"[m.IntN(3)])
		}
		all = append(all, w)
	}
	return all
}

func (m *model) point() (lon, lat float64) { return m.Float64()*360 - 180, m.Float64()*180 - 90 }

func (m *model) newDoc(key string) *modelDoc {
	d := &modelDoc{a: m.words(m.IntN(12)), b: m.words(m.IntN(4)), tags: m.words(m.IntN(3)), x: float64(m.IntN(9)), y: float64(m.IntN(9))}
	d.lon, d.lat = m.point()
	for range m.IntN(3) {
		d.numbers = append(d.numbers, float64(m.IntN(40)-20))
	}
	if old := m.docs[key]; old != nil && m.IntN(4) == 0 { // only the expiry changes
		*d = *old
	}
	d.Doc = newDoc(key, strings.Join(d.a, " "), strings.Join(d.b, ", "), cmp.Or(strings.ToUpper(strings.Join(d.tags, " ,")), absent),
		absent, fmt.Sprint(d.lon, ",", d.lat), blob(float32(d.x), float32(d.y)))
	d.Fields[3] = Value{Present: true, Numbers: d.numbers}
	d.Slot, d.ExpireAtMs = int(key[len(key)-1]-'0'), int64(m.IntN(10))
	return d
}

func editDistance(a, b string) int {
	if a == "" || b == "" {
		return len(a) + len(b)
	}
	if a[0] == b[0] {
		return editDistance(a[1:], b[1:])
	}
	return 1 + min(editDistance(a[1:], b), editDistance(a, b[1:]), editDistance(a[1:], b[1:]))
}

// clause returns a random query and what it means.
func (m *model) clause(depth int) (string, func(*modelDoc) bool) {
	if depth > 0 {
		p, f := m.clause(m.IntN(depth))
		q, g := m.clause(depth - 1)
		switch m.IntN(6) {
		case 0:
			return "-(" + q + ")", func(d *modelDoc) bool { return !g(d) }
		case 1:
			return "(" + p + " ~" + q + ")", f
		case 2, 3:
			return "(" + p + " " + q + ")", func(d *modelDoc) bool { return f(d) && g(d) }
		}
		return "(" + p + "|" + q + ")", func(d *modelDoc) bool { return f(d) || g(d) }
	}
	w := m.words(2)
	anyWord := func(f func(a, b string) bool) func(*modelDoc) bool {
		return func(d *modelDoc) bool {
			return slices.ContainsFunc(slices.Concat(d.a, d.b), func(s string) bool { return f(s, w[0]) })
		}
	}
	switch m.IntN(11) {
	case 0:
		return "@b:" + w[0], func(d *modelDoc) bool { return slices.Contains(d.b, w[0]) }
	case 1:
		return w[0] + "*", anyWord(strings.HasPrefix)
	case 2:
		return "*" + w[0], anyWord(strings.HasSuffix)
	case 3:
		return "%" + w[0] + "%", anyWord(func(a, b string) bool { return editDistance(a, b) <= 1 })
	case 4:
		phrase := " " + w[0][:2] + " " + w[1] + " "
		return `@a:"` + phrase + `"`, func(d *modelDoc) bool { return strings.Contains(" "+strings.Join(d.a, " ")+" ", phrase) }
	case 5:
		return "@t:{" + w[0] + "|" + w[1] + "*}", func(d *modelDoc) bool {
			return slices.ContainsFunc(d.tags, func(s string) bool { return s == w[0] || strings.HasPrefix(s, w[1]) })
		}
	case 6:
		return "ismissing(@t)", func(d *modelDoc) bool { return d.tags == nil }
	case 7:
		low, high := float64(m.IntN(30)-22), float64(m.IntN(30)-8)
		return fmt.Sprintf("@n:[(%v %v]", low, high), func(d *modelDoc) bool {
			return slices.ContainsFunc(d.numbers, func(n float64) bool { return low < n && n <= high })
		}
	case 8:
		lon, lat := m.point()
		km := float64(int(200) << m.IntN(8))
		return fmt.Sprintf("@g:[%v %v %v km]", lon, lat, km), func(d *modelDoc) bool { return query.Meters(lon, lat, d.lon, d.lat) <= 1000*km }
	case 9:
		r := float64(m.IntN(60))
		return fmt.Sprintf("@v:[VECTOR_RANGE %v $v]", r), func(d *modelDoc) bool { return d.distance() <= r }
	}
	return w[0], anyWord(func(a, b string) bool { return a == b })
}

func (d *modelDoc) distance() float64 { return d.x*d.x + d.y*d.y }

// scan answers a request that is ordered by a, or by n descending.
func (m *model) scan(r *Request, matches func(*modelDoc) bool) (keys []string, total int) {
	var found []*modelDoc
	for _, key := range slices.Sorted(maps.Keys(m.docs)) {
		if d := m.docs[key]; (d.ExpireAtMs == 0 || d.ExpireAtMs >= r.NowMs) && r.Slot(d.Slot) && matches(d) {
			found = append(found, d)
		}
	}
	if k := r.Query.KNN; k != nil {
		slices.SortStableFunc(found, func(a, b *modelDoc) int { return cmp.Compare(a.distance(), b.distance()) })
		found = found[:min(k.K, len(found))]
	}
	first := func(d *modelDoc) float64 { return append(slices.Clip(d.numbers), math.Inf(-1))[0] }
	slices.SortFunc(found, func(a, b *modelDoc) int {
		if r.Order.By == "n" {
			return cmp.Or(cmp.Compare(first(b), first(a)), slices.Compare(b.Key, a.Key))
		}
		return cmp.Or(slices.Compare(a.a, b.a), slices.Compare(a.Key, b.Key))
	})
	for _, d := range found[:min(r.Limit, len(found))] {
		keys = append(keys, string(d.Key))
	}
	return keys, len(found)
}

// interrupt starts write when the query of r finds its first document, and holds the query until the writer
// waits for it. The returned function makes sure that write has run.
func interrupt(x *Index, r *Request, write func()) (wait func()) {
	var once sync.Once
	var writer sync.WaitGroup
	r.Key = func([]byte) bool {
		once.Do(func() {
			for writer.Go(write); x.mu.TryRLock(); runtime.Gosched() {
				x.mu.RUnlock()
			}
		})
		return true
	}
	return func() {
		once.Do(write)
		writer.Wait()
	}
}

// Random queries must find what a scan finds, although a batch of random changes is committed in the middle of
// each, and a part of the index moves. Two indexes that share the documents must give the same scores and order as one.
func TestAgainstScan(t *testing.T) {
	m := &model{rand.New(rand.NewPCG(testseed.Get(t), 0)), map[string]*modelDoc{}}
	whole, halves := newIndex(t, modelFields), [2]*Index{newIndex(t, modelFields), newIndex(t, modelFields)}
	// Documents that have expired take the numbers up to near the end of the first window.
	for i := range windowDocs - 500 {
		d := newDoc(fmt.Sprint("old", i), absent, absent, absent, absent, absent, absent)
		d.ExpireAtMs = -1
		put(whole, d)
		put(halves[0], d)
	}
	rounds := 3000
	if testlimit.Short() {
		rounds = 200
	}
	mover := ds.Mover{Always: true}
	move := func(budget int) {
		mover.Resume()
		mover.Budget = budget
		if whole.Relocate(&mover) {
			mover.Begin()
		}
	}
	for round := range rounds {
		move(m.IntN(4000))
		q, matches := m.clause(m.IntN(4))
		if m.IntN(5) == 0 {
			q = fmt.Sprintf("(%s)=>[KNN %d @v $v]", q, m.IntN(30))
		}
		r, hidden := request(whole, q, blob(0, 0)), m.IntN(20)
		r.NowMs, r.Slot = int64(m.IntN(4)), func(slot int) bool { return slot != hidden }
		r.Limit, r.Scorer = 1<<m.IntN(12)-1, Scorer(m.IntN(int(NoScore)))

		one := search(whole, r)
		r.Stats = must(halves[0].Stats(r))
		r.Stats.Add(must(halves[1].Stats(r)))
		if two := Merge(r, must(halves[0].Search(r)), must(halves[1].Search(r))); !reflect.DeepEqual(one, two) {
			t.Fatalf("%s with %s:\none index: %v\ntwo: %v", q, scorerNames[r.Scorer], one, two)
		}

		r.Order = []Order{{By: "a"}, {By: "n", Desc: true}}[m.IntN(2)]
		want, total := m.scan(r, matches)
		b := whole.NewBatch()
		for range 1 + m.IntN(80) {
			i := m.IntN(2000)
			if key := fmt.Sprint("key:00", i); m.IntN(5) == 0 || round%300 > 200 {
				delete(m.docs, key)
				b.Delete([]byte(key))
				remove(halves[i%2], key)
			} else {
				m.docs[key] = m.newDoc(key)
				must(0, b.Put(m.docs[key].Doc))
				put(halves[i%2], m.docs[key].Doc)
			}
		}
		wait := interrupt(whole, r, func() {
			must(b.Commit())
			move(4000)
		})
		got := search(whole, r)
		if wait(); got.Total != total || !slices.Equal(keys(got), want) {
			t.Fatalf("%s by %v:\ngot  %d %v\nwant %d %v", q, r.Order, got.Total, keys(got), total, want)
		}
	}
	tags := map[string]bool{}
	for _, d := range m.docs {
		for _, tag := range d.tags {
			tags[tag] = true
		}
	}
	if got, want := must(whole.TagValues(2, Scope{})), slices.Sorted(maps.Keys(tags)); !slices.Equal(got, want) {
		t.Errorf("TagValues = %v, want %v", got, want)
	}
	if want := len(m.docs) + windowDocs - 500; whole.docs.Len() != want {
		t.Errorf("the index keeps %d documents, want %d", whole.docs.Len(), want)
	}
}
