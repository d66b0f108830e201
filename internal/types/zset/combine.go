package zset

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/set"
)

func zsetOpSpecs() []*command.Spec {
	const (
		union = "O(N+M*log(M)), N being the number of members of all sets, M that of the result."
		inter = "O(N*K+M*log(M)), N being the number of members of the smallest set, K the number of sets, M that of members of the result."
		diff  = "O(N*K+M*log(M)), N being the number of members of the first set, K the number of sets, M that of members of the result."

		weights = " [WEIGHTS weight:integer...] [AGGREGATE <aggregate: SUM | MIN | MAX | COUNT@8.8.0>]"
		keys    = "numkeys key..."
		stored  = command.Write | command.DenyOOM
	)
	read := func() []command.KeySpec { return []command.KeySpec{command.KeyCount(1, command.RO|command.Access)} }
	write := func() []command.KeySpec {
		return []command.KeySpec{command.KeyAt(1, command.OW|command.Update), command.KeyCount(2, command.RO|command.Access)}
	}
	run := func(op zop, store bool) func(*command.Ctx) {
		return func(c *command.Ctx) { zsetOp(c, op, store) }
	}
	return []*command.Spec{
		{Name: "zunion", Group: zsetGroup, Since: "6.2.0", Arity: -3, Complexity: union,
			Summary: "Returns the union of sorted sets.", Syntax: keys + weights + " [WITHSCORES]",
			Flags: command.ReadOnly, Keys: read(), Run: run(zunion, false)},
		{Name: "zunionstore", Group: zsetGroup, Since: "2.0.0", Arity: -4, Complexity: union,
			Summary: "Stores the union of sorted sets.", Syntax: "destination " + keys + weights,
			Flags: stored, Keys: write(), Run: run(zunion, true)},
		{Name: "zinter", Group: zsetGroup, Since: "6.2.0", Arity: -3, Complexity: inter,
			Summary: "Returns the intersection of sorted sets.", Syntax: keys + weights + " [WITHSCORES]",
			Flags: command.ReadOnly, Keys: read(), Run: run(zinter, false)},
		{Name: "zinterstore", Group: zsetGroup, Since: "2.0.0", Arity: -4, Complexity: inter,
			Summary: "Stores the intersection of sorted sets.", Syntax: "destination " + keys + weights,
			Flags: stored, Keys: write(), Run: run(zinter, true)},
		{Name: "zintercard", Group: zsetGroup, Since: "7.0.0", Arity: -3,
			Complexity: "O(N*K), N being the number of members of the smallest set, K the number of sets.",
			Summary:    "Returns the size of the intersection of sorted sets.", Syntax: keys + " [LIMIT limit]",
			Flags: command.ReadOnly, Keys: read(), Run: run(zintercard, false)},
		{Name: "zdiff", Group: zsetGroup, Since: "6.2.0", Arity: -3, Complexity: diff,
			Summary: "Returns the members of the first sorted set that none of the others has.", Syntax: keys + " [WITHSCORES]",
			Flags: command.ReadOnly, Keys: read(), Run: run(zdiff, false)},
		{Name: "zdiffstore", Group: zsetGroup, Since: "6.2.0", Arity: -4, Complexity: diff,
			Summary: "Stores the members of the first sorted set that none of the others has.", Syntax: "destination " + keys,
			Flags: stored, Keys: write(), Run: run(zdiff, true)},
	}
}

// zop is an operation on several sets.
type zop uint8

const (
	zunion zop = iota
	zinter
	zintercard
	zdiff
)

// zsource is a set that an operation reads. It may be a plain set, whose members then have
// the score 1. Without a key it is empty.
type zsource struct {
	o      store.Obj
	weight float64
	counts bool // AGGREGATE COUNT: every score is taken as 1
}

func (s *zsource) len() int {
	if !s.o.Exists() {
		return 0
	}
	return s.o.Len()
}

// each visits the members, until visit returns false.
func (s *zsource) each(visit func(member ds.Elem, score float64) bool) {
	switch {
	case !s.o.Exists():
	case s.o.Type() == TypeID:
		zsetElems(&s.o, visit)
	default:
		set.Each(&s.o, func(e ds.Elem) bool { return visit(e, 1) })
	}
}

// weighted returns the score multiplied by the weight, which is NaN for infinity times 0.
func (s *zsource) weighted(score float64) float64 {
	if s.counts {
		return s.weight
	}
	return float64(s.weight * score)
}

func notNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// zaggregate combines two scores into one; the sum of opposite infinities is 0.
type zaggregate func(a, b float64) float64

func zsum(a, b float64) float64 { return notNaN(a + b) }

// zmin and zmax keep the earlier of 0 and -0, as Redis does.
func zmin(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func zmax(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

func zsetOp(c *command.Ctx, op zop, stored bool) {
	at := 1
	if stored {
		at = 2
	}
	n, ok := command.ParseInt(c.Argv[at])
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
		return
	case n < 1:
		c.Error("ERR at least 1 input key is needed for '" + c.Spec.Full + "' command")
		return
	case n > int64(len(c.Argv)-at-1):
		c.Error(command.ErrSyntax)
		return
	}
	sources := make([]zsource, n)
	for i := range sources {
		s := &sources[i]
		s.weight = 1
		if c.Find(at+1+i, &s.o) && s.o.Type() != TypeID && s.o.Type() != set.TypeID {
			c.Mismatch(command.ErrWrongType)
			return
		}
		if s.o.Exists() && s.o.FieldsExpire() {
			c.Mismatch("ERR operation not supported on a set with member expirations")
			return
		}
	}

	aggregate, scores, limit := zaggregate(zsum), false, int64(0)
	counts := false
	combines := op == zunion || op == zinter
	a := c.ArgsFrom(at + 1 + int(n))
	for a.More() {
		switch {
		case combines && a.Left() > int(n) && a.Is("weights"):
			for i := range sources {
				w, ok := command.ParseFloat(a.Next())
				if !ok {
					a.Fail("ERR weight value is not a float")
				}
				sources[i].weight = w
			}
		case combines && a.Left() > 1 && a.Is("aggregate"):
			counts = a.Is("count")
			switch {
			case counts, a.Is("sum"):
				aggregate = zsum
			case a.Is("min"):
				aggregate = zmin
			case a.Is("max"):
				aggregate = zmax
			default:
				a.Syntax()
			}
		case !stored && op != zintercard && a.Is("withscores"):
			scores = true
		case op == zintercard && a.Left() > 1 && a.Is("limit"):
			if limit = a.IntOr("ERR LIMIT can't be negative"); limit < 0 {
				a.Fail("ERR LIMIT can't be negative")
			}
		default:
			a.Syntax()
		}
	}
	if !a.Done() {
		return
	}

	for i := range sources {
		sources[i].counts = counts
	}

	var r zsetResult
	switch op {
	case zunion:
		zsetUnion(&r, sources, aggregate)
	case zdiff:
		zsetDiff(&r, sources)
	case zinter:
		zsetInter(sources, aggregate, func(e ds.Elem, score float64) bool {
			r.add(e, score)
			return true
		})
	case zintercard:
		common := int64(0)
		zsetInter(sources, aggregate, func(ds.Elem, float64) bool {
			common++
			return common != limit
		})
		c.Int(common)
		return
	}
	slices.SortFunc(r.entries, func(a, b zentry) int {
		switch {
		case a.score < b.score:
			return -1
		case a.score > b.score:
			return 1
		}
		return bytes.Compare(a.member, b.member)
	})
	if stored && namesCount(c.Argv[at+1+int(n):]) { // older servers do not know the option
		r.storeAsZadds(c, 1, c.Spec.Name)
		return
	}
	if stored {
		r.store(c, 1, c.Spec.Name)
		return
	}
	zsetReplyHeader(c, len(r.entries), scores, c.RESP3())
	for _, e := range r.entries {
		zsetReplyMember(c, ds.Elem{Str: e.member}, e.score, scores, c.RESP3())
	}
}

// namesCount reports whether options have AGGREGATE COUNT, even if a later AGGREGATE replaces it.
func namesCount(options [][]byte) bool {
	return slices.ContainsFunc(options, func(arg []byte) bool { return command.Word(arg, "count") })
}

// bySize sorts sources by their number of members. The order matters, because sums of
// scores depend on the order in which they are added.
func bySize(sources []zsource) {
	slices.SortStableFunc(sources, func(a, b zsource) int { return cmp.Compare(a.len(), b.len()) })
}

// zplaces finds members of a result by their text: a table of 1 + the index of an entry, 0
// where there is none.
type zplaces struct {
	entry []int32
	mask  uint64
}

func newZPlaces(n int) zplaces {
	size := 1 << bits.Len(uint(2*n))
	return zplaces{make([]int32, size), uint64(size - 1)}
}

// find returns where in the table text is or belongs.
func (t *zplaces) find(entries []zentry, text []byte) *int32 {
	i := ds.Hash(text) & t.mask
	for ; t.entry[i] != 0; i = (i + 1) & t.mask {
		if string(entries[t.entry[i]-1].member) == string(text) {
			break
		}
	}
	return &t.entry[i]
}

func zsetUnion(r *zsetResult, sources []zsource, aggregate zaggregate) {
	bySize(sources)
	largest, all := 0, 0
	for i := range sources {
		n := sources[i].len()
		largest = max(largest, n)
		all += n
	}
	r.entries = make([]zentry, 0, largest)
	places := newZPlaces(all)
	var tmp [20]byte
	for i := range sources {
		s := &sources[i]
		s.each(func(e ds.Elem, score float64) bool {
			score = notNaN(s.weighted(score))
			at := places.find(r.entries, e.Text(tmp[:]))
			if *at != 0 {
				old := &r.entries[*at-1]
				old.score = aggregate(old.score, score)
				return true
			}
			r.add(e, score)
			*at = int32(len(r.entries))
			return true
		})
	}
}

func zsetInter(sources []zsource, aggregate zaggregate, visit func(e ds.Elem, score float64) bool) {
	bySize(sources)
	first, others := &sources[0], sources[1:]
	if !first.o.Exists() {
		return
	}
	var room [4]finder
	finders := zfinders(&room, others, first.len())
	first.each(func(e ds.Elem, score float64) bool {
		score = notNaN(first.weighted(score))
		for i := range finders {
			other, ok := finders[i].score(e)
			if !ok {
				return true
			}
			score = aggregate(score, others[i].weighted(other)) // as in Redis, a NaN makes a sum 0, and MIN and MAX ignore it
		}
		return visit(e, score)
	})
	freeFinders(finders)
}

func zsetDiff(r *zsetResult, sources []zsource) {
	others := slices.DeleteFunc(sources[1:], func(s zsource) bool { return !s.o.Exists() })
	var room [4]finder
	finders := zfinders(&room, others, sources[0].len())
	sources[0].each(func(e ds.Elem, score float64) bool {
		if !anyHas(finders, e) {
			r.add(e, score)
		}
		return true
	})
	freeFinders(finders)
}
