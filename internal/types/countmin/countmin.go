// Package countmin is the count-min sketch of Redis 8: rows of counters, with one hash function for each row.
package countmin

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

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
	encodingCellSize = 1 // Redis 8.12: the size of a counter follows the total
)

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	info := prob.Info(TypeID, typeName, module.Layout[mem.Ref, Type]{}, encodingPlain, encodingCellSize)
	info.Layouts = append(info.Layouts, sizedLayout{})
	return info
}

// sizedLayout is that of a sketch whose counters do not have defaultCellBytes, so that only newer servers can hold it.
type sizedLayout struct{ module.Layout[mem.Ref, Type] }

const sized = store.LayoutID(TypeID*store.LayoutsPerType) + 1

func (sizedLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: sized, Encoding: "raw", OwnsMemory: true, RDBVersion: rdb.NoEvictVersion}
}

var family = prob.NewFamily("cms")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := family.Spec
	merging := spec("cms.merge", -4, prob.Write, merge, "destination numkeys source... [WEIGHTS weight...]", "Sets a count-min sketch to the weighted sum of others.")
	merging.Keys = append(merging.Keys, command.KeyCount(2, command.RO|command.Access))
	return []*command.Spec{
		spec("cms.initbydim", -4, prob.Grow|prob.Fast, initByDim, "key width:integer depth:integer [CELL_SIZE bytes:integer]", "Creates a count-min sketch of a given size."),
		spec("cms.initbyprob", -4, prob.Grow|prob.Fast, initByProb, "key error:double probability:double [CELL_SIZE bytes:integer]", "Creates a count-min sketch of a given accuracy."),
		prob.Revealing(spec("cms.incrby", -4, prob.Grow, incrby, "key {items: item increment}...", "Increases or decreases the counts of items in a count-min sketch.")),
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
	width, depth, total, cellBytes uint64
}

const defaultCellBytes = 4

func validCellBytes(n uint64) bool { return n == 1 || n == 2 || n == 4 || n == 8 }

func validShape(width, depth, cellBytes uint64) bool {
	return width > 0 && depth > 0 && width <= prob.MaxBytes/cellBytes/depth
}

func (s *sketch) size() int { return int(s.cellBytes * s.width * s.depth) }

func (s *sketch) counters(a ds.Arena) counters {
	return counters{a.At(s.All(a)[0], s.size()), int(s.cellBytes)}
}

// counters are unsigned and little endian.
type counters struct {
	b    []byte
	size int // of each
}

func (c counters) len() int { return len(c.b) / c.size }

// most returns the highest count.
func (c counters) most() int64 {
	return int64(min(uint64(math.MaxUint64)>>(64-8*c.size), math.MaxInt64))
}

func (c counters) get(i int) int64 {
	switch c.size {
	case 4:
		return int64(binary.LittleEndian.Uint32(c.b[4*i:]))
	case 2:
		return int64(binary.LittleEndian.Uint16(c.b[2*i:]))
	case 1:
		return int64(c.b[i])
	}
	return int64(min(binary.LittleEndian.Uint64(c.b[8*i:]), math.MaxInt64))
}

func (c counters) set(i int, n int64) {
	switch c.size {
	case 4:
		binary.LittleEndian.PutUint32(c.b[4*i:], uint32(n))
	case 2:
		binary.LittleEndian.PutUint16(c.b[2*i:], uint16(n))
	case 1:
		c.b[i] = byte(n)
	default:
		binary.LittleEndian.PutUint64(c.b[8*i:], uint64(n))
	}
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

// readCellBytes reads the option of the commands that create a sketch. It returns 0 after an error reply.
func readCellBytes(c *command.Ctx) uint64 {
	const badSize = "CMS: CELL_SIZE must be 1, 2, 4 or 8"
	if len(c.Argv) == 4 {
		return defaultCellBytes
	}
	var n int64
	named := prob.Arity(c, len(c.Argv) == 6) && prob.Check(c, command.Word(c.Arg(4), "cell_size"), "CMS: unknown argument")
	if !named || !prob.Int(c, 5, &n, badSize) || !prob.Check(c, validCellBytes(uint64(n)), badSize) {
		return 0
	}
	return uint64(n)
}

func create(c *command.Ctx, width, depth uint64) {
	cellBytes := readCellBytes(c)
	size, o := int64(cellBytes*width*depth), c.Obj(0)
	if cellBytes == 0 || !prob.Check(c, validShape(width, depth, cellBytes), "CMS: Insufficient memory to create the key") || !c.ClaimSized(size) {
		return
	}

	s := prob.Create[sketch](c, o, TypeID)
	s.width, s.depth, s.cellBytes = width, depth, cellBytes
	s.Append(o.Arena(), s.AllocZero(o.Arena(), s.size()))
	if cellBytes != defaultCellBytes {
		o.SetLayout(sized)
		c.Env.NewerWrites.Raise()
	} else if len(c.Argv) > 4 {
		c.Propagate(c.Argv[:4]...) // older replicas lack the option
	}
	c.Unclaim(size)
	prob.Done(c)
}

const (
	errOverflow  = "CMS: INCRBY overflow"
	errUnderflow = "CMS: INCRBY underflow"
)

// skippingVersion is Redis 8.12, which logs the items that it has skipped. Skein reports an older version, and does not log them.
const skippingVersion = 0x080c00

const errSourceInDoubt = "CMS: INCRBY overflow, whose effect depends on the primary's release, which only a full sync tells"

// incrby skips an item that would take a counter or the total out of range, and logs only the others. Servers before
// Redis 8.12 and Skein 0.11.0 let counters of 4 bytes stop at their highest count instead. They log the same bytes as
// Redis 8.12, also for creating the sketch, so only command.Source tells what a log or a primary means by such an item.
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
		if !prob.Int(c, i, &n, "CMS: Cannot parse number") || !prob.Check(c, n != math.MinInt64, "CMS: invalid increment") {
			return
		}
	}

	a, rd := o.Arena(), module.ReaderOf(o)
	counters, ref := s.counters(a), s.All(a)[0]
	bySource := c.Expire == command.ExpireIgnore && s.cellBytes == defaultCellBytes
	var room [16]int
	var applied [][]byte // nil until an item is skipped
	c.Array(len(c.Argv)/2 - 1)
	for i := 2; i < len(c.Argv); i += 2 {
		n, _ = command.ParseInt(c.Arg(i + 1))
		cells := s.cells(room[:0], c.Arg(i))
		text := s.outOfRange(counters, cells, n)
		mayStop := text != "" && n >= 0 && bySource
		inDoubt := mayStop && c.Env.Source.InDoubt.Load()
		stops := mayStop && !inDoubt && c.Env.Source.Get().Version < skippingVersion
		if text != "" && !stops {
			if inDoubt {
				c.Error(errSourceInDoubt)
			} else {
				c.Writer.Error(text)
			}
			if applied == nil {
				applied = slices.Clone(c.Argv[:i])
			}
			continue
		}

		least := counters.most()
		for _, at := range cells {
			rd.Changing(a, ref, counters.size*at, counters.size)
			count := counters.get(at)
			count += min(n, counters.most()-count)
			counters.set(at, count)
			least = min(least, count)
		}
		s.total += uint64(n)
		if n < 0 {
			c.Env.NewerWrites.Raise()
		}
		c.Int(least)
		if applied != nil {
			applied = append(applied, c.Argv[i:i+2]...)
		}
	}

	switch {
	case applied == nil:
		c.Changed(1, "")
	case len(applied) > 2:
		c.Changed(1, "")
		c.Propagate(applied...)
	}
}

// cells appends the places of an item's counters.
func (s *sketch) cells(dst []int, item []byte) []int {
	for row := range s.depth {
		dst = append(dst, s.cell(item, row))
	}
	return dst
}

// outOfRange returns the error for adding n to some counters and to the total, or "".
func (s *sketch) outOfRange(counters counters, cells []int, n int64) string {
	fits := func(count, most int64) bool { return n <= most-count && n >= -count }
	ok := fits(int64(min(s.total, math.MaxInt64)), math.MaxInt64)
	for _, at := range cells {
		ok = ok && fits(counters.get(at), counters.most())
	}

	switch {
	case ok:
		return ""
	case n < 0:
		return errUnderflow
	}
	return errOverflow
}

func query(c *command.Ctx) {
	s := open(c, 1, c.Obj(0))
	if s == nil {
		return
	}
	counters := s.counters(c.Obj(0).Arena())
	c.Array(len(c.Argv) - 2)
	for _, item := range c.Argv[2:] {
		least := counters.most()
		for row := range s.depth {
			least = min(least, counters.get(s.cell(item, row)))
		}
		c.Int(least)
	}
}

func info(c *command.Ctx) {
	if s := open(c, 1, c.Obj(0)); s != nil {
		// Clients of older servers fail on a field that they do not know.
		showsSize := s.cellBytes != defaultCellBytes
		c.Map(3 + int(command.BoolInt(showsSize)))
		prob.Field(c, "width", int64(s.width))
		prob.Field(c, "depth", int64(s.depth))
		prob.Field(c, "count", int64(s.total))
		if showsSize {
			prob.Field(c, "cell_size", int64(s.cellBytes))
		}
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
		counters      counters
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
		if !prob.CheckData(c, from.cellBytes == s.cellBytes, "CMS: cell size is not equal") {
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
	a, total := o.Arena(), sum(math.MaxInt64, func(s *source) int64 { return s.total })
	counters := s.counters(a)
	counter := func(at int) int64 { return sum(counters.most(), func(s *source) int64 { return s.counters.get(at) }) }
	for at := range counters.len() {
		counter(at)
	}
	if !prob.CheckData(c, fits, "CMS: MERGE overflow") {
		return
	}
	module.ReaderOf(o).Changing(a, s.All(a)[0], 0, s.size())
	for at := range counters.len() {
		counters.set(at, counter(at))
	}
	s.total = uint64(total)
	prob.Done(c)
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	s := module.As[sketch](v)
	if s.cellBytes == defaultCellBytes {
		w.ID(typeName, encodingPlain)
		w.Uint(s.width, s.depth, s.total)
	} else {
		w.ID(typeName, encodingCellSize)
		w.Uint(s.width, s.depth, s.total, s.cellBytes)
	}
	w.Block(s.All(w.Arena)[0], s.size())
}

// read reads the shape into s, and returns the counters.
func (s *sketch) read(v *rdb.Value) (cells []byte) {
	s.width, s.depth, s.total, s.cellBytes = v.ItemUint(), v.ItemUint(), v.ItemUint(), defaultCellBytes
	if v.ModuleEncoding() == encodingCellSize {
		s.cellBytes = v.ItemUint()
	}

	cells = v.ItemString()
	if !validCellBytes(s.cellBytes) || !validShape(s.width, s.depth, s.cellBytes) || len(cells) != s.size() {
		v.Corrupt("count-min sketch of %d by %d counters of %d bytes in %d bytes", s.width, s.depth, s.cellBytes, len(cells))
	}
	return cells
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	s := module.Begin[sketch](b, TypeID)
	cells := s.read(v)
	s.Append(b.Arena(), s.Load(b, v, cells))
	if s.cellBytes != defaultCellBytes {
		b.Set(sized, b.Inline())
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { new(sketch).read(v) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
