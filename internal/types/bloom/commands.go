package bloom

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

var family = prob.NewFamily("bloom")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := family.Spec
	return []*command.Spec{
		spec("bf.reserve", -4, prob.Grow|prob.Fast, reserve, "key error-rate:double capacity:integer [EXPANSION expansion:integer] [NONSCALING]", "Creates a Bloom filter."),
		spec("bf.add", 3, prob.Grow, func(c *command.Ctx) { add(c, nil, c.Argv[2:], false) }, "key item", "Adds an item to a Bloom filter."),
		spec("bf.madd", -3, prob.Grow, func(c *command.Ctx) { add(c, nil, c.Argv[2:], true) }, "key item...", "Adds items to a Bloom filter."),
		spec("bf.insert", -4, prob.Grow, insert, "key [CAPACITY capacity:integer] [ERROR error:double] [EXPANSION expansion:integer] [NOCREATE] [NONSCALING] ITEMS item...",
			"Adds items to a Bloom filter, and creates it with the given options."),
		spec("bf.exists", 3, prob.Read, exists, "key item", "Returns whether an item may have been added to a Bloom filter."),
		spec("bf.mexists", -3, prob.Read, func(c *command.Ctx) { c.Array(len(c.Argv) - 2); exists(c) }, "key item...", "Returns whether items may have been added to a Bloom filter."),
		spec("bf.card", 2, prob.Read|prob.Fast, card, "key", "Returns the number of items that were added to a Bloom filter."),
		spec("bf.info", -2, prob.Read|prob.Fast, info, "key [field: CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]", "Returns the parameters and the size of a Bloom filter."),
		spec("bf.debug", 2, prob.Read, debug, "key", "Describes the layers of a Bloom filter."),
		spec("bf.scandump", 3, prob.Read, scandump, "key iterator:integer", "Returns a Bloom filter in chunks."),
		spec("bf.loadchunk", 4, prob.Grow, loadchunk, "key iterator:integer data", "Restores a chunk that BF.SCANDUMP has returned."),
	}
}

const (
	errNotFound = "ERR not found"
	errBadData  = "ERR received bad data"

	maxCapacity  = 1 << 30
	maxExpansion = 32768
	maxRate      = 0.25

	unusedExpansion = 2 // stored in a NONSCALING filter, whatever the settings are
)

// options say how a filter is created.
type options struct {
	rate                 float64
	capacity, expansion  int64
	nonScaling, noCreate bool
}

func defaults(c *command.Ctx) options {
	m := &c.Limits().Modules
	return options{rate: m.BloomErrorRate, capacity: m.BloomCapacity, expansion: m.BloomExpansion}
}

// propagate passes on the creation of a filter with all options, because a replica may have other defaults.
func (opt *options) propagate(c *command.Ctx) {
	words := fmt.Appendf(nil, "%v %d EXPANSION %d", opt.rate, opt.capacity, opt.expansion)
	if opt.nonScaling {
		words = fmt.Appendf(nil, "%v %d NONSCALING", opt.rate, opt.capacity)
	}
	c.PropagateWith(bytes.Fields(words), []byte("BF.RESERVE"), c.Arg(1))
}

func create(c *command.Ctx, o *store.Obj, opt *options) bool {
	rate, flags := min(opt.rate, maxRate), uint32(notRounded|hash64)
	if opt.nonScaling || opt.expansion == 0 {
		flags |= nonScaling
	} else {
		rate /= 2
	}
	l, ok := newLayer(uint64(opt.capacity), rate, flags)
	if !prob.Check(c, ok, "ERR could not create filter") || !c.ClaimSized(int64(l.Bytes)) {
		return false
	}
	f := prob.Create[filter](c, o, TypeID)
	if f.options, f.expansion = flags, uint32(opt.expansion); opt.nonScaling {
		f.expansion = unusedExpansion
	}
	opt.propagate(c)
	f.addLayer(o.Arena(), l)
	c.Unclaim(int64(l.Bytes))
	return true
}

func reserve(c *command.Ctx) {
	opt, o := defaults(c), c.Obj(0)
	if !prob.Arity(c, len(c.Argv) <= 7) || !prob.Float(c, 2, &opt.rate, "ERR bad error rate") ||
		!prob.Check(c, opt.rate > 0 && opt.rate < 1, "ERR error rate must be in the range (0.000000, 1.000000)") ||
		!prob.Int(c, 3, &opt.capacity, "ERR bad capacity") ||
		!prob.Check(c, opt.capacity >= 1 && opt.capacity <= maxCapacity, "ERR capacity must be in the range [1, 1073741824]") {
		return
	}
	opt.nonScaling = prob.Option(c, 4, "nonscaling") > 0
	if i := prob.Option(c, 4, "expansion"); i > 0 && (!prob.Check(c, i+1 < len(c.Argv), "ERR no expansion") ||
		!prob.Int(c, i+1, &opt.expansion, "ERR bad expansion") ||
		!prob.Check(c, opt.expansion == 0 || !opt.nonScaling, "Nonscaling filters cannot expand") ||
		!prob.Check(c, opt.expansion >= 0 && opt.expansion <= maxExpansion, "ERR expansion must be in the range [0, 32768]")) {
		return
	}
	if found := c.Peek(1, o); c.Typed(o, TypeID) && prob.CheckData(c, !found, "ERR item exists") && create(c, o, &opt) {
		prob.Done(c)
	}
}

func insert(c *command.Ctx) {
	opt := defaults(c)
	for i, ok := 2, true; ok && prob.Arity(c, i+1 < len(c.Argv)); i++ {
		switch arg := c.Arg(i); {
		case command.Word(arg, "items"):
			add(c, &opt, c.Argv[i+1:], true)
			return
		case command.Word(arg, "error"):
			i++
			ok = prob.Float(c, i, &opt.rate, "Bad error rate") && prob.Check(c, opt.rate > 0 && opt.rate < 1, "Bad error rate")
		case command.Word(arg, "capacity"):
			i++
			ok = prob.Int(c, i, &opt.capacity, "Bad capacity") && prob.Check(c, opt.capacity >= 1 && opt.capacity <= maxCapacity, "Bad capacity")
		case command.Word(arg, "expansion"):
			i++
			ok = prob.Int(c, i, &opt.expansion, "Bad expansion") && prob.Check(c, opt.expansion >= 0 && opt.expansion <= maxExpansion, "Bad expansion")
		case command.Word(arg, "nocreate"):
			opt.noCreate = true
		case command.Word(arg, "nonscaling"):
			opt.nonScaling = true
		default:
			ok = prob.Check(c, false, "Unknown argument received")
		}
	}
}

// add adds the last arguments. opt is nil for the defaults. In a list of replies, an error is the last element.
func add(c *command.Ctx, opt *options, items [][]byte, list bool) {
	o := c.Obj(0)
	changed := !c.FindWrite(1, o)
	created := changed
	if created && opt == nil {
		standard := defaults(c)
		opt = &standard
	}
	if !c.Typed(o, TypeID) || created && (!prob.CheckData(c, !opt.noCreate, errNotFound) || !create(c, o, opt)) {
		return
	}
	f, a, rd, start, done := module.As[filter](o.Bytes()), o.Arena(), module.ReaderOf(o), c.Defer(), 0
	for _, item := range items {
		first, step := f.hash(item)
		isNew := !f.has(a, first, step)
		if isNew {
			if last := &f.All(a)[f.Len()-1]; last.Items >= last.Capacity && !grow(c, o, f, last) {
				break
			}
			f.All(a)[f.Len()-1].set(a, rd, first, step)
			f.items, changed = f.items+1, true
		}
		c.Bool(isNew)
		done++
	}
	if changed {
		c.Changed(1, "")
	}
	if changed && done > 0 && (created || done < len(items)) { // a replica may have room for the layer that was refused here
		c.Propagate(c.Argv[:len(c.Argv)-len(items)+done]...)
	}
	if list {
		c.Failed = false
		c.EndArray(start, min(done+1, len(items)))
	}
}

func grow(c *command.Ctx, o *store.Obj, f *filter, last *layer) bool {
	if !prob.CheckData(c, f.options&nonScaling == 0, "ERR non scaling filter is full") {
		return false
	}
	l, ok := newLayer(last.Capacity*uint64(f.expansion), last.Rate/2, f.options)
	if !prob.CheckData(c, ok && f.Len() < maxLayers, "ERR problem inserting into filter") || !c.ClaimSized(int64(l.Bytes)) {
		return false
	}
	f.addLayer(o.Arena(), l)
	c.Unclaim(int64(l.Bytes))
	return true
}

// exists takes a key of another type for an empty filter, as Redis does.
func exists(c *command.Ctx) {
	o := c.Obj(0)
	found := c.Find(1, o) && o.Type() == TypeID
	for _, item := range c.Argv[2:] {
		if !found {
			c.Bool(false)
			continue
		}
		f := module.As[filter](o.Bytes())
		first, step := f.hash(item)
		c.Bool(f.has(o.Arena(), first, step))
	}
}

func card(c *command.Ctx) {
	if o := c.Obj(0); !c.Find(1, o) {
		c.Int(0)
	} else if c.Typed(o, TypeID) {
		c.Int(int64(module.As[filter](o.Bytes()).items))
	}
}

// open returns the filter of the first key, or nil after an error reply.
func open(c *command.Ctx) (*filter, []layer) {
	o := c.Obj(0)
	if !prob.Find(c, 1, o, TypeID, errNotFound) {
		return nil, nil
	}
	f := module.As[filter](o.Bytes())
	return f, f.All(o.Arena())
}

func info(c *command.Ctx) {
	if !prob.Arity(c, len(c.Argv) <= 3) {
		return
	}
	f, layers := open(c)
	if f == nil {
		return
	}
	capacity, size := uint64(0), uint64(32) // the size is the one that Redis reports
	for _, l := range layers {
		capacity, size = capacity+l.Capacity, size+64+l.Bytes
	}
	type field struct {
		option, name string
		value        uint64
	}
	fields := []field{{"capacity", "Capacity", capacity}, {"size", "Size", size}, {"filters", "Number of filters", uint64(len(layers))},
		{"items", "Number of items inserted", f.items}, {"expansion", "Expansion rate", uint64(f.expansion)}}
	if len(c.Argv) == 3 {
		fields = slices.DeleteFunc(fields, func(x field) bool { return !command.Word(c.Arg(2), x.option) })
	}
	if !prob.Check(c, len(fields) > 0, "Invalid information value") {
		return
	}
	named := len(fields) > 1 || c.RESP3()
	if named {
		c.Map(len(fields))
	} else {
		c.Array(1)
	}
	for _, x := range fields {
		if named {
			c.Simple(x.name)
		}
		if x.option == "expansion" && f.options&nonScaling != 0 {
			c.Null()
		} else {
			c.Int(int64(x.value))
		}
	}
}

func debug(c *command.Ctx) {
	f, layers := open(c)
	if f == nil {
		return
	}
	c.Array(1 + len(layers))
	c.BulkString(fmt.Sprint("size:", f.items))
	for _, l := range layers {
		c.BulkString(fmt.Sprintf("bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.Bytes, l.Bits, l.Hashes, 32+32*command.BoolInt(f.options&hash64 != 0), l.Capacity, l.Items, l.Rate))
	}
}

// locate returns the layer that has an offset into all bitmaps, and the offset within it, or nil.
func locate(layers []layer, offset int64) (*layer, int) {
	for i := 0; i < len(layers) && offset >= 0; i++ {
		if offset < int64(layers[i].Bytes) {
			return &layers[i], int(offset)
		}
		offset -= int64(layers[i].Bytes)
	}
	return nil, 0
}

// scandump has as its cursor 1 plus the offset after the chunk.
func scandump(c *command.Ctx) {
	var cursor int64
	f, layers := open(c)
	if f == nil || !prob.Int(c, 2, &cursor, "Second argument must be numeric") {
		return
	}
	var chunk []byte
	a, next := c.Obj(0).Arena(), int64(0)
	if cursor == 0 {
		chunk, next = f.dump(a), 1
	} else if l, at := locate(layers, cursor-1); l != nil {
		chunk = a.At(l.ref, min(int(l.Bytes), at+prob.ChunkBytes))[at:]
		next = cursor + int64(len(chunk))
	}
	c.Array(2)
	c.Int(next)
	c.Bulk(chunk)
}

func loadchunk(c *command.Ctx) {
	var cursor int64
	o, chunk := c.Obj(0), c.Arg(3)
	if !prob.Int(c, 2, &cursor, "ERR Second argument must be numeric") {
		return
	}
	if cursor == 1 && !c.Peek(1, o) {
		h, layers, size, ok := parseDump(chunk)
		if !prob.Check(c, ok, errBadData) || !c.ClaimSized(size) {
			return
		}
		f := prob.Create[filter](c, o, TypeID)
		f.items, f.options, f.expansion = h.Items, h.Options, h.Expansion
		for _, l := range layers {
			f.addLayer(o.Arena(), l)
		}
		c.Unclaim(size)
		prob.Done(c)
		return
	}
	f, layers := open(c)
	if f == nil || !prob.Check(c, cursor > 0 && cursor >= int64(len(chunk)), errBadData) {
		return
	}
	l, at := locate(layers, cursor-1-int64(len(chunk)))
	if prob.CheckData(c, l != nil, "ERR invalid offset - no link found") && prob.CheckData(c, at+len(chunk) <= int(l.Bytes), "ERR invalid chunk - Too big for current filter") {
		module.ReaderOf(o).Changing(o.Arena(), l.ref, at, len(chunk))
		copy(o.Arena().At(l.ref, int(l.Bytes))[at:], chunk)
		prob.Done(c)
	}
}
