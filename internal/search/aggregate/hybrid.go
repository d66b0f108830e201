package aggregate

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// A Hybrid is a parsed FT.HYBRID: two searches, how to fuse their results, and a pipeline for the outcome.
type Hybrid struct {
	Plan         // without a Query
	Text, Vector index.Request

	metric   schema.Metric
	linear   bool
	weights  [2]float64 // LINEAR: ALPHA and BETA
	constant float64    // RRF
	window   int
}

// The sides of a hybrid query. A fused hit has their scores in place of its distances.
const textSide, vectorSide = 0, 1

// vectorClause is the VSIM part of the command.
type vectorClause struct {
	query.KNN
	field, filter, as string
	isRange           bool
	radius, epsilon   float64
}

// ParseHybrid parses the arguments of FT.HYBRID that follow the name of the index.
func ParseHybrid(def *schema.Index, arguments [][]byte) (_ *Hybrid, err error) {
	defer query.Catch(&err)
	h := &Hybrid{weights: [2]float64{0.3, 0.7}, constant: 60}
	p := newPlanner(def, &h.Plan, arguments, 2)
	if p.accept("2"); !p.accept("SEARCH") { // the number of searches may come first
		query.Fail("SEARCH argument is required")
	}
	src, textAs := p.next("SEARCH"), ""
	for !p.accept("VSIM") {
		switch {
		case !p.more():
			query.Fail("VSIM argument is required")
		case p.accept("SCORER"):
			h.Text.Scorer = must(index.ParseScorer(p.next("SCORER")))
		case p.accept("YIELD_SCORE_AS"):
			textAs = p.next("YIELD_SCORE_AS")
		default:
			p.refuse("SEARCH")
		}
	}
	v, fusedAs := readVectorClause(&p.args), h.readCombine(&p.args)
	p.readOptions("FT.HYBRID")
	last := p.arrangement()
	h.window = cmp.Or(h.window, max(20, last.offset+last.count))

	h.Text.Query, h.Text.Limit = p.subquery(src), h.window
	h.Vector = index.Request{Query: p.vectorQuery(&v), Order: index.Order{By: distanceName}, Limit: h.window, Scorer: index.NoScore}
	h.metric = def.Fields[def.Field(v.field)].Vector.Metric

	if p.addScores = true; !p.hasLoad {
		p.load(keyName, keyName, true)
		p.load(scoreName, scoreName, true)
	}
	for side, name := range [...]string{textSide: textAs, vectorSide: v.as} {
		if name != "" {
			p.addSource(name, distance(side))
		}
	}
	if fusedAs != "" {
		p.addSource(fusedAs, score)
	}
	p.build()
	return h, nil
}

func readVectorClause(a *args) vectorClause {
	v := vectorClause{field: a.property("VSIM"), KNN: query.KNN{Vector: a.next("VSIM"), K: 10}, filter: "*", radius: -1}
	if v.isRange = a.accept("RANGE"); v.isRange || a.accept("KNN") {
		v.readAll(a.counted("VSIM"))
	}
	for v.readOption(a) {
	}
	if a.accept("FILTER") {
		v.filter = a.next("FILTER")
		if n, err := strconv.ParseUint(v.filter, 10, 8); err == nil { // a count of the filter and its options
			options := a.take("FILTER", int(n))
			v.filter = options.next("FILTER")
			v.readAll(options)
		}
	}
	for v.readOption(a) {
	}
	if v.isRange && v.radius < 0 {
		query.Fail("Missing required argument RADIUS")
	}
	return v
}

func (v *vectorClause) readAll(a args) {
	for a.more() {
		if !v.readOption(&a) {
			a.refuse("VSIM")
		}
	}
}

func (v *vectorClause) readOption(a *args) bool {
	switch {
	case !v.isRange && a.accept("K"):
		v.K = a.count("K")
	case !v.isRange && a.accept("EF_RUNTIME"):
		v.Effort = a.count("EF_RUNTIME")
	case v.isRange && a.accept("RADIUS"):
		v.radius = a.number("RADIUS")
	case v.isRange && a.accept("EPSILON"):
		v.epsilon = a.number("EPSILON")
	case a.accept("YIELD_SCORE_AS"):
		v.as = a.next("YIELD_SCORE_AS")
	case a.accept("POLICY"):
		if v.Exact = a.accept("ADHOC") || a.accept("ADHOC_BF"); !v.Exact && !a.accept("BATCHES") {
			a.refuse("POLICY")
		}
	case a.accept("SHARD_K_RATIO"), a.accept("BATCH_SIZE"): // hints for methods that Skein does not use
		a.number("VSIM")
	default:
		return false
	}
	return true
}

// readCombine returns the name for the fused score, if there is one.
func (h *Hybrid) readCombine(a *args) (as string) {
	if !a.accept("COMBINE") {
		return ""
	}
	if h.linear = a.accept("LINEAR"); !h.linear && !a.accept("RRF") {
		a.refuse("COMBINE")
	}
	for options := a.counted("COMBINE"); options.more(); {
		switch {
		case options.accept("WINDOW"):
			h.window = options.count("WINDOW")
		case options.accept("YIELD_SCORE_AS"):
			as = options.next("YIELD_SCORE_AS")
		case !h.linear && options.accept("CONSTANT"):
			h.constant = options.number("CONSTANT")
		case h.linear && options.accept("ALPHA"):
			h.weights[textSide] = options.number("ALPHA")
		case h.linear && options.accept("BETA"):
			h.weights[vectorSide] = options.number("BETA")
		default:
			options.refuse("COMBINE")
		}
	}
	return a.alias("YIELD_SCORE_AS", as)
}

func (p *planner) subquery(src string) *query.Query {
	q := must(query.Parse(p.def, src, p.options))
	if len(q.Distances) > 0 {
		query.Fail("Vector expressions are not allowed in the SEARCH and FILTER of FT.HYBRID")
	}
	return q
}

const distanceName = "__distance"

func (p *planner) vectorQuery(v *vectorClause) *query.Query {
	if name, isParam := strings.CutPrefix(v.Vector, "$"); isParam {
		field := p.def.Field(v.field)
		if blob, ok := p.options.Params[name]; ok {
			v.Vector = blob
		} else if field < 0 || len(v.Vector) != p.def.Fields[field].Vector.Bytes() { // a blob may begin with $ too
			query.Fail("No such parameter `%.64s`", name)
		}
	}
	q := p.subquery(v.filter)
	if v.isRange {
		check(q.AddVectorRange(v.field, v.Vector, v.radius, v.epsilon, distanceName))
	} else {
		check(q.AddKNN(v.field, v.KNN, distanceName))
	}
	return q
}

// Fuse combines the results of the two searches, each in its order, and runs the pipeline.
func (h *Hybrid) Fuse(text, vector []Input, limits Limits) (rows [][]Pair, total int, err error) {
	var fused []Input
	byKey := map[string]int{}
	for side, inputs := range [...][]Input{textSide: text, vectorSide: vector} {
		for rank, in := range inputs {
			own := in.Hit.Score
			if side == vectorSide {
				own = h.similarity(in.Hit.Distances[0])
			}
			i, ok := byKey[in.Hit.Key]
			if !ok {
				in.Hit.Score, in.Hit.Distances = 0, []float64{math.NaN(), math.NaN()}
				i, byKey[in.Hit.Key] = len(fused), len(fused)
				fused = append(fused, in)
			}
			hit := &fused[i].Hit
			if hit.Distances[side] = own; h.linear {
				hit.Score += float64(h.weights[side] * own)
			} else {
				hit.Score += 1 / (h.constant + float64(rank+1))
			}
		}
	}
	slices.SortFunc(fused, func(a, b Input) int {
		return cmp.Or(cmp.Compare(b.Hit.Score, a.Hit.Score), strings.Compare(a.Hit.Key, b.Hit.Key))
	})
	return h.Run(fused, limits)
}

// similarity turns a distance into a score that is 1 for equal unit vectors and falls towards 0.
func (h *Hybrid) similarity(distance float64) float64 {
	if h.metric == schema.L2 {
		return 1 / (1 + distance)
	}
	return 1 - float64(distance/2)
}
