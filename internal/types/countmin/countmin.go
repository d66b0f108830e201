// Package countmin is the count-min sketch of Redis 8: rows of counters, with one hash function for each row.
package countmin

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 11

const typeName = "CMSk-TYPE"

// The encodings in files and payloads.
const (
	encodingPlain    = 0 // width, depth, total, counters of 4 bytes
	encodingCellSize = 1 // Redis 8.12, only read: the size of a counter follows the total
)

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return prob.Info(TypeID, typeName, module.Layout[mem.Ref, Type]{}, encodingPlain, encodingCellSize)
}

var family = prob.NewFamily("cms")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := family.Spec
	merging := spec("cms.merge", -4, prob.Write, merge, "destination numkeys source... [WEIGHTS weight...]", "Sets a count-min sketch to the weighted sum of others.")
	merging.Keys = append(merging.Keys, command.KeyCount(2, command.RO|command.Access))
	return []*command.Spec{
		spec("cms.initbydim", 4, prob.Grow|prob.Fast, initByDim, "key width:integer depth:integer", "Creates a count-min sketch of a given size."),
		spec("cms.initbyprob", 4, prob.Grow|prob.Fast, initByProb, "key error:double probability:double", "Creates a count-min sketch of a given accuracy."),
		prob.Revealing(spec("cms.incrby", -4, prob.Grow, incrby, "key {items: item increment}...", "Increases the counts of items in a count-min sketch.")),
		spec("cms.query", -3, prob.Read, query, "key item...", "Estimates the counts of items in a count-min sketch."),
		spec("cms.info", 2, prob.Read|prob.Fast, info, "key", "Returns the size and the total count of a count-min sketch."),
		merging,
	}
}

const (
	errMissing = "CMS: key does not exist"
	errExists  = "CMS: key already exists"
)

// sketch is the inline value. Its only block has the counters, row by row.
type sketch struct {
	module.Blocks[mem.Ref]
	width, depth, total uint64
}

func validShape(width, depth uint64) bool {
	return width > 0 && depth > 0 && width <= prob.MaxBytes/4/depth
}

func (s *sketch) size() int { return int(4 * s.width * s.depth) }

func (s *sketch) counters(a ds.Arena) []uint32 {
	return module.AsSlice[uint32](a.At(s.All(a)[0], s.size()))
}

func (s *sketch) cell(item []byte, row uint64) int {
	return int(row*s.width + uint64(prob.Hash32(item, uint32(row)))%s.width)
}

// open returns the sketch in argument i, or nil after an error reply.
func open(c *command.Ctx, i int, o *store.Obj) *sketch {
	if !prob.Find(c, i, o, TypeID, errMissing) {
		return nil
	}
	return module.As[sketch](o.Bytes())
}

func initByDim(c *command.Ctx) {
	const badWidth, badDepth = "CMS: invalid width", "CMS: invalid depth"
	var width, depth int64
	if prob.CheckData(c, !c.Peek(1, c.Obj(0)), errExists) && prob.Int(c, 2, &width, badWidth) && prob.Check(c, width > 0, badWidth) &&
		prob.Int(c, 3, &depth, badDepth) && prob.Check(c, depth > 0, badDepth) {
		create(c, uint64(width), uint64(depth))
	}
}

func initByProb(c *command.Ctx) {
	const badError, badProb = "CMS: invalid overestimation value", "CMS: invalid prob value"
	var e, p float64
	if prob.CheckData(c, !c.Peek(1, c.Obj(0)), errExists) && prob.Float(c, 2, &e, badError) && prob.Check(c, e > 0 && e < 1, badError) &&
		prob.Float(c, 3, &p, badProb) && prob.Check(c, p > 0 && p < 1, badProb) {
		log := func(x float64) float32 { return float32(libm.Log10(float64(float32(x)))) } // Redis uses single precision
		create(c, uint64(min(math.Ceil(2/e), prob.MaxBytes)), uint64(min(math.Ceil(float64(log(p)/log(0.5))), prob.MaxBytes)))
	}
}

func create(c *command.Ctx, width, depth uint64) {
	size, o := int64(4*width*depth), c.Obj(0)
	if !prob.Check(c, validShape(width, depth), "CMS: Insufficient memory to create the key") || !c.ClaimSized(size) {
		return
	}
	s := prob.Create[sketch](c, o, TypeID)
	s.width, s.depth = width, depth
	s.Append(o.Arena(), s.AllocZero(o.Arena(), s.size()))
	c.Unclaim(size)
	prob.Done(c)
}

func incrby(c *command.Ctx) {
	o := c.Obj(0)
	if !prob.Arity(c, len(c.Argv)%2 == 0) {
		return
	}
	s := open(c, 1, o)
	if s == nil {
		return
	}
	var n int64
	for i := 3; i < len(c.Argv); i += 2 {
		if !prob.Int(c, i, &n, "CMS: Cannot parse number") || !prob.Check(c, n >= 0, "CMS: Number cannot be negative") {
			return
		}
	}
	a, rd := o.Arena(), module.ReaderOf(o)
	counters, ref := s.counters(a), s.All(a)[0]
	c.Array(len(c.Argv)/2 - 1)
	for i := 2; i < len(c.Argv); i += 2 {
		n, _ = command.ParseInt(c.Arg(i + 1))
		least := uint32(math.MaxUint32)
		for row := range s.depth {
			at := s.cell(c.Arg(i), row)
			rd.Changing(a, ref, 4*at, 4)
			counters[at] = uint32(min(uint64(counters[at])+uint64(n), math.MaxUint32))
			least = min(least, counters[at])
		}
		if s.total += uint64(n); least == math.MaxUint32 {
			c.Writer.Error("CMS: INCRBY overflow")
		} else {
			c.Int(int64(least))
		}
	}
	c.Changed(1, "")
}

func query(c *command.Ctx) {
	s := open(c, 1, c.Obj(0))
	if s == nil {
		return
	}
	counters := s.counters(c.Obj(0).Arena())
	c.Array(len(c.Argv) - 2)
	for _, item := range c.Argv[2:] {
		least := uint32(math.MaxUint32)
		for row := range s.depth {
			least = min(least, counters[s.cell(item, row)])
		}
		c.Int(int64(least))
	}
}

func info(c *command.Ctx) {
	if s := open(c, 1, c.Obj(0)); s != nil {
		c.Map(3)
		prob.Field(c, "width", int64(s.width))
		prob.Field(c, "depth", int64(s.depth))
		prob.Field(c, "count", int64(s.total))
	}
}

func merge(c *command.Ctx) {
	var n int64
	o := c.Obj(0)
	s := open(c, 1, o)
	if s == nil || !prob.Int(c, 2, &n, "CMS: invalid numkeys") || !prob.Check(c, n > 0, "CMS: Number of keys must be positive") {
		return
	}
	weights, left := int64(prob.Option(c, 3, "weights")), int64(len(c.Argv)-3)
	if !prob.Check(c, weights > 0 || left == n, "CMS: wrong number of keys") ||
		!prob.Check(c, weights == 0 || weights-3 == n && left == 2*n+1, "CMS: wrong number of keys/weights") {
		return
	}
	type source struct {
		counters      []uint32
		total, weight int64
	}
	sources := make([]source, n)
	for i := range sources {
		weight := int64(1)
		if weights > 0 && !prob.Int(c, int(weights)+1+i, &weight, "CMS: invalid weight value") {
			return
		}
		from := open(c, 3+i, c.Obj(1))
		if from == nil || !prob.CheckData(c, from.width == s.width && from.depth == s.depth, "CMS: width/depth is not equal") {
			return
		}
		sources[i] = source{from.counters(c.Obj(1).Arena()), int64(from.total), weight}
	}
	fits := true
	sum := func(most int64, term func(*source) int64) (sum int64) {
		for i := range sources {
			x, w := term(&sources[i]), sources[i].weight
			high, low := bits.Mul64(uint64(x), uint64(max(w, -w)))
			next := sum + x*w
			fits, sum = fits && high == 0 && low <= math.MaxInt64 && (next >= sum) == (x*w >= 0), next
		}
		fits = fits && sum >= 0 && sum <= most
		return sum
	}
	counter := func(at int) int64 { return sum(math.MaxUint32, func(s *source) int64 { return int64(s.counters[at]) }) }
	a, total := o.Arena(), sum(math.MaxInt64, func(s *source) int64 { return s.total })
	counters := s.counters(a)
	for at := range counters {
		counter(at)
	}
	if !prob.CheckData(c, fits, "CMS: MERGE overflow") {
		return
	}
	module.ReaderOf(o).Changing(a, s.All(a)[0], 0, s.size())
	for at := range counters {
		counters[at] = uint32(counter(at))
	}
	s.total = uint64(total)
	prob.Done(c)
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	s := module.As[sketch](v)
	w.ID(typeName, encodingPlain)
	w.Uint(s.width, s.depth, s.total)
	w.Block(s.All(w.Arena)[0], s.size())
}

// readShape reads the items before the counters, and returns the size of a counter in the file.
func (s *sketch) readShape(v *rdb.Value) (cellBytes uint64) {
	s.width, s.depth, s.total = v.ItemUint(), v.ItemUint(), v.ItemUint()
	cellBytes = 4
	if v.ModuleEncoding() == encodingCellSize {
		cellBytes = v.ItemUint()
	}

	switch cellBytes {
	case 1, 2, 4:
	case 8:
		v.Refuse("count-min sketches with CELL_SIZE 8 are not supported. On the source server, rebuild the sketch with CELL_SIZE 4 or delete it")
	default:
		v.Corrupt("count-min sketch with counters of %d bytes", cellBytes)
	}
	return cellBytes
}

// read reads the shape into s, and returns the counters as the file has them.
func (s *sketch) read(v *rdb.Value) (cells []byte, cellBytes uint64) {
	cellBytes = s.readShape(v)
	cells = v.ItemString()
	if !validShape(s.width, s.depth) || uint64(len(cells)) != s.width*s.depth*cellBytes {
		v.Corrupt("count-min sketch of %d by %d in %d bytes", s.width, s.depth, len(cells))
	}
	return cells, cellBytes
}

// Decode implements rdb.Codec. It widens smaller counters to 4 bytes.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	s, a := module.Begin[sketch](b, TypeID), b.Arena()
	cells, cellBytes := s.read(v)
	if cellBytes == 4 {
		s.Append(a, s.Load(b, v, cells))
		return nil
	}

	b.Grown(v, s.size())
	fits := b.Claim(v, s.size())
	if !fits {
		return v.Err()
	}
	s.Append(a, s.AllocZero(a, s.size()))
	counters := s.counters(a)
	for i := range counters {
		if cellBytes == 1 {
			counters[i] = uint32(cells[i])
		} else {
			counters[i] = uint32(binary.LittleEndian.Uint16(cells[2*i:]))
		}
	}
	return nil
}

// Screen implements rdb.Screener.
func (Type) Screen(v *rdb.Value) { new(sketch).readShape(v) }

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { new(sketch).read(v) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
