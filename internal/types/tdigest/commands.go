package tdigest

import (
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

var family = prob.NewFamily("tdigest")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := family.Spec
	merging := spec("tdigest.merge", -4, prob.Grow, merge, "destination numkeys source... [COMPRESSION compression:integer] [OVERRIDE]", "Merges t-digests into one.")
	merging.Keys = append(merging.Keys, command.KeyCount(2, command.RO|command.Access))
	return []*command.Spec{
		spec("tdigest.create", -2, prob.Grow|prob.Fast, create, "key [COMPRESSION compression:integer]", "Creates a t-digest."),
		spec("tdigest.reset", 2, prob.Grow|prob.Fast, reset, "key", "Empties a t-digest."),
		spec("tdigest.add", -3, prob.Grow, add, "key value:double...", "Adds values to a t-digest."),
		spec("tdigest.min", 2, prob.Read|prob.Fast, extreme, "key", "Returns the least value of a t-digest."),
		spec("tdigest.max", 2, prob.Read|prob.Fast, extreme, "key", "Returns the greatest value of a t-digest."),
		spec("tdigest.quantile", -3, prob.Read|command.ReplicatedRead, quantile, "key quantile:double...", "Estimates the values at quantiles."),
		spec("tdigest.cdf", -3, prob.Read, cdf, "key value:double...", "Estimates the shares of values that are below the given ones."),
		spec("tdigest.rank", -3, prob.Read, func(c *command.Ctx) { rank(c, false) }, "key value:double...", "Estimates the ranks of values, from the least."),
		spec("tdigest.revrank", -3, prob.Read, func(c *command.Ctx) { rank(c, true) }, "key value:double...", "Estimates the ranks of values, from the greatest."),
		spec("tdigest.byrank", -3, prob.Read, func(c *command.Ctx) { byRank(c, false) }, "key rank:integer...", "Estimates the values at ranks, from the least."),
		spec("tdigest.byrevrank", -3, prob.Read, func(c *command.Ctx) { byRank(c, true) }, "key rank:integer...", "Estimates the values at ranks, from the greatest."),
		spec("tdigest.trimmed_mean", 4, prob.Read, trimmedMean, "key low:double high:double", "Estimates the mean of the values between two quantiles."),
		spec("tdigest.info", 2, prob.Read|prob.Fast, info, "key", "Returns the parameters and the size of a t-digest."),
		merging,
	}
}

const (
	prefix     = "ERR T-Digest: "
	errMissing = prefix + "key does not exist"
	errKeyword = prefix + "wrong keyword"
)

func digestOf(o *store.Obj) digest {
	d := module.As[header](o.Bytes()).open(o.Arena())
	d.out = module.RestOf[centroidStream](module.ReaderOf(o))
	return d
}

func shrink(o *store.Obj) { module.As[header](o.Bytes()).shrink(o.Arena()) }

func find(c *command.Ctx) bool { return prob.Find(c, 1, c.Obj(0), TypeID, errMissing) }

// merged returns the digest of the first key for a query. A replica merges a copy, and its own digest when
// the primary tells it to. Any query does that, also in Redis.
func merged(c *command.Ctx) digest {
	o := c.Obj(0)
	d := digestOf(o)
	if d.unmerged == 0 {
		return d
	}
	if c.Expire == command.ExpireHide {
		d = d.clone()
		d.merge()
		return d
	}

	c.DB.Write(o)
	c.Propagate([]byte("TDIGEST.QUANTILE"), c.Arg(1), []byte("0"))
	return mergeStored(o)
}

// mergeStored empties the buffer of a key's digest.
func mergeStored(o *store.Obj) digest {
	d := digestOf(o)
	d.merge()
	shrink(o)
	return digestOf(o)
}

func parseCompression(c *command.Ctx, i int, n *int64) bool {
	return prob.Int(c, i, n, prefix+"error parsing compression parameter") &&
		prob.Check(c, *n > 0, prefix+"compression parameter needs to be a positive integer") && prob.Check(c, *n <= maxCompression, prefix+"allocation failed")
}

// put stores a copy of d under the first key.
func put(c *command.Ctx, d digest) {
	o := c.Obj(0)
	if !o.Exists() {
		prob.Create[header](c, o, TypeID)
	} else {
		old := digestOf(o)
		old.out.changing(old.nodes)
	}
	module.As[header](o.Bytes()).set(o.Arena(), d, len(d.nodes))
	prob.Done(c)
}

func create(c *command.Ctx) {
	o, compression := c.Obj(0), int64(100)
	if found := c.Peek(1, o); !prob.Arity(c, len(c.Argv) == 2 || len(c.Argv) == 4) || !c.Typed(o, TypeID) || !prob.CheckData(c, !found, prefix+"key already exists") ||
		len(c.Argv) == 4 && !(prob.Check(c, command.Word(c.Arg(2), "compression"), errKeyword) && parseCompression(c, 3, &compression)) {
		return
	}
	if s := newState(compression); c.ClaimSized(s.size()) {
		put(c, digest{state: &s})
		c.Unclaim(s.size())
	}
}

func reset(c *command.Ctx) {
	if find(c) {
		d := digestOf(c.Obj(0))
		d.out.changing(d.nodes)
		*d.state = newState(d.compression)
		shrink(c.Obj(0))
		prob.Done(c)
	}
}

// check reports whether the first key is a t-digest, and all other arguments are numbers within a range.
func check(c *command.Ctx, bad string, least, most float64, outside string) bool {
	ok := find(c)
	for i := 2; ok && i < len(c.Argv); i++ {
		var x float64
		ok = prob.Float(c, i, &x, bad) && prob.Check(c, least <= x && x <= most, outside)
	}
	return ok
}

func number(arg []byte) float64 {
	x, _ := command.ParseFloat(arg)
	return x
}

func add(c *command.Ctx) {
	if !check(c, prefix+"error parsing val parameter", -math.MaxFloat64, math.MaxFloat64, prefix+"val parameter needs to be a finite number") {
		return
	}
	o := c.Obj(0)
	d := digestOf(o)
	if most := min(len(d.nodes)+len(c.Argv)-2, int(d.capacity())); most > cap(d.nodes) {
		size := int64(d.sizeFor(most))
		if !c.Claim(size) {
			return
		}
		module.As[header](o.Bytes()).set(o.Arena(), d, most)
		c.Unclaim(size)
		d = digestOf(o)
	}

	merges := d.merges
	for _, arg := range c.Argv[2:] {
		d.add(centroid{number(arg), 1})
	}
	d.fitBuffer()
	if d.merges != merges {
		shrink(o)
	}
	prob.Done(c)
}

func extreme(c *command.Ctx) {
	if !find(c) {
		return
	}
	switch d := digestOf(c.Obj(0)); {
	case len(d.nodes) == 0:
		c.Double(math.NaN())
	case c.Spec.Name == "tdigest.min":
		c.Double(d.min)
	default:
		c.Double(d.max)
	}
}

// each calls reply for each argument after the key.
func each(c *command.Ctx, reply func(d *digest, x float64)) {
	d := merged(c)
	c.Array(len(c.Argv) - 2)
	for _, arg := range c.Argv[2:] {
		reply(&d, number(arg))
	}
}

func quantile(c *command.Ctx) {
	if check(c, prefix+"error parsing quantile", 0, 1, prefix+"quantile should be in [0,1]") {
		each(c, func(d *digest, q float64) { c.Double(d.quantile(q)) })
	}
}

func cdf(c *command.Ctx) {
	if check(c, prefix+"error parsing cdf", math.Inf(-1), math.Inf(1), "") {
		each(c, func(d *digest, x float64) { c.Double(d.cdf(x)) })
	}
}

func rank(c *command.Ctx, reverse bool) {
	if !check(c, prefix+"error parsing value", math.Inf(-1), math.Inf(1), "") {
		return
	}
	each(c, func(d *digest, x float64) {
		switch total := d.weight; {
		case len(d.nodes) == 0:
			c.Int(-2)
		case x < d.min && !reverse || x > d.max && reverse:
			c.Int(-1)
		case x < d.min || x > d.max:
			c.Int(int64(total))
		case reverse:
			c.Int(int64(total - math.Round(d.cdf(x)*total)))
		default:
			c.Int(int64(math.Ceil(float64(d.cdf(x)*total) - 0.5)))
		}
	})
}

func byRank(c *command.Ctx, reverse bool) {
	ok := find(c)
	for i := 2; ok && i < len(c.Argv); i++ {
		var n int64
		ok = prob.Int(c, i, &n, prefix+"error parsing rank") && prob.Check(c, n >= 0, prefix+"rank needs to be non negative")
	}
	if !ok {
		return
	}
	each(c, func(d *digest, rank float64) {
		total, first, beyond, from := d.weight, d.min, math.Inf(1), rank
		if reverse {
			first, beyond, from = d.max, -beyond, total-rank-1
		}
		switch {
		case len(d.nodes) == 0:
			c.Double(math.NaN())
		case rank == 0:
			c.Double(first)
		case rank >= total:
			c.Double(beyond)
		default:
			c.Double(d.quantile(from / total))
		}
	})
}

func trimmedMean(c *command.Ctx) {
	var low, high float64
	if find(c) && prob.Float(c, 2, &low, prefix+"error parsing low_cut_percentile") && prob.Float(c, 3, &high, prefix+"error parsing high_cut_percentile") &&
		prob.Check(c, min(low, high) >= 0 && max(low, high) <= 1, prefix+"low_cut_percentile and high_cut_percentile should be in [0,1]") &&
		prob.Check(c, low < high, prefix+"low_cut_percentile should be lower than high_cut_percentile") {
		d := merged(c)
		c.Double(d.trimmedMean(low, high))
	}
}

func info(c *command.Ctx) {
	if !find(c) {
		return
	}
	d := digestOf(c.Obj(0))
	c.Map(9)
	prob.Field(c, "Compression", d.compression)
	prob.Field(c, "Capacity", d.capacity())
	prob.Field(c, "Merged nodes", d.merged)
	prob.Field(c, "Unmerged nodes", d.unmerged)
	prob.Field(c, "Merged weight", int64(d.weight-d.unmergedWeight))
	prob.Field(c, "Unmerged weight", int64(d.unmergedWeight))
	prob.Field(c, "Observations", int64(d.weight))
	prob.Field(c, "Total compressions", d.merges)
	prob.Field(c, "Memory usage", 80+d.size()) // as Redis reports it
}

func merge(c *command.Ctx) {
	var n, compression, largest int64
	to, from, override := c.Obj(0), c.Obj(1), false
	if c.FindWrite(1, to); !c.Typed(to, TypeID) || !prob.Int(c, 2, &n, prefix+"error parsing numkeys") ||
		!prob.Check(c, n > 0, prefix+"numkeys needs to be a positive integer") || !prob.Arity(c, n <= int64(len(c.Argv)-3)) {
		return
	}
	for i := 3 + int(n); i < len(c.Argv); i++ {
		if command.Word(c.Arg(i), "override") {
			override = true
		} else if i++; !prob.Check(c, command.Word(c.Arg(i-1), "compression"), errKeyword) || !prob.Arity(c, i < len(c.Argv)) || !parseCompression(c, i, &compression) {
			return
		}
	}
	var sources []int // positions of keys
	total := 0.0
	for i := 3; i < 3+int(n); i++ {
		if !prob.Find(c, i, from, TypeID, errMissing) {
			return
		}
		d := digestOf(from)
		sources, largest, total = append(sources, i), max(largest, d.compression), total+d.weight
	}
	if to.Exists() && !override {
		d := digestOf(to)
		sources, largest, total = append([]int{1}, sources...), d.compression, total+d.weight
	}
	if compression == 0 {
		compression = largest
	}
	s := newState(compression)
	if !prob.CheckData(c, total < 1<<63, prefix+"overflow detected") || !c.ClaimSized(s.size()) {
		return
	}
	sum := digest{state: &s}
	for _, i := range sources {
		c.FindWrite(i, from)
		d := mergeStored(from)
		sum.merge()
		for _, node := range d.nodes {
			sum.add(node)
		}
	}
	sum.fitBuffer()
	put(c, sum)
	c.Unclaim(s.size())
}
