package cuckoo

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

var family = prob.NewFamily("cuckoo")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	const insertSyntax = "key [CAPACITY capacity:integer] [NOCREATE] ITEMS item..."
	spec := family.Spec
	return []*command.Spec{
		spec("cf.reserve", -3, prob.Grow|prob.Fast, reserve, "key capacity:integer [BUCKETSIZE bucketsize:integer] [MAXITERATIONS maxiterations:integer] [EXPANSION expansion:integer]",
			"Creates a cuckoo filter."),
		spec("cf.add", 3, prob.Grow, func(c *command.Ctx) { add(c, defaults(c), 2) }, "key item", "Adds an item to a cuckoo filter."),
		spec("cf.addnx", 3, prob.Grow, func(c *command.Ctx) { add(c, defaults(c), 2) }, "key item", "Adds an item to a cuckoo filter unless it seems to be there."),
		spec("cf.insert", -4, prob.Grow, insert, insertSyntax, "Adds items to a cuckoo filter."),
		spec("cf.insertnx", -4, prob.Grow, insert, insertSyntax, "Adds the items to a cuckoo filter that do not seem to be there."),
		spec("cf.exists", 3, prob.Read, exists, "key item", "Returns whether an item may be in a cuckoo filter."),
		spec("cf.mexists", -3, prob.Read, func(c *command.Ctx) { c.Array(len(c.Argv) - 2); exists(c) }, "key item...", "Returns whether items may be in a cuckoo filter."),
		spec("cf.count", 3, prob.Read, func(c *command.Ctx) { c.Int(int64(count(c, c.Find(1, c.Obj(0)), c.Arg(2)))) }, "key item", "Estimates how often an item is in a cuckoo filter."),
		spec("cf.del", 3, prob.Write, del, "key item", "Deletes one occurrence of an item from a cuckoo filter."),
		spec("cf.compact", 2, prob.Write, compact, "key", "Moves the items of a cuckoo filter into fewer layers."),
		spec("cf.info", 2, prob.Read|prob.Fast, info, "key", "Returns the parameters and the size of a cuckoo filter."),
		spec("cf.debug", 2, prob.Read, debug, "key", "Describes a cuckoo filter in one line."),
		spec("cf.scandump", 3, prob.Read, scandump, "key iterator:integer", "Returns a cuckoo filter in chunks."),
		spec("cf.loadchunk", 4, prob.Grow, loadchunk, "key iterator:integer data", "Restores a chunk that CF.SCANDUMP has returned."),
	}
}

const (
	errNotFound = "ERR not found"
	errExists   = "ERR item exists"
	errPosition = "Invalid position"

	maxCapacity = 1 << 30
)

// options say how a filter is created.
type options struct {
	capacity, bucketSize, iterations, expansion int64
	noCreate                                    bool
}

func defaults(c *command.Ctx) options {
	m := &c.Limits().Modules
	return options{capacity: max(m.CuckooCapacity, 2*m.CuckooBucketSize), bucketSize: m.CuckooBucketSize, iterations: m.CuckooIterations, expansion: m.CuckooExpansion}
}

// create makes the first key, and passes that on with all options, because a replica may have other defaults.
func (opt *options) create(c *command.Ctx) bool {
	if !create(c, opt.params()) {
		return false
	}
	words := fmt.Appendf(nil, "%d BUCKETSIZE %d MAXITERATIONS %d EXPANSION %d", opt.capacity, opt.bucketSize, opt.iterations, opt.expansion)
	c.PropagateWith(bytes.Fields(words), []byte("CF.RESERVE"), c.Arg(1))
	return true
}

// powerOfTwo rounds n up. 0 stays 0.
func powerOfTwo(n int64) uint64 { return 1 << bits.Len64(uint64(n-1)) }

func (opt *options) params() params {
	return params{Layers: 1, Buckets: powerOfTwo(opt.capacity / opt.bucketSize), BucketSize: uint16(opt.bucketSize),
		Iterations: uint16(opt.iterations), Expansion: uint16(powerOfTwo(opt.expansion))}
}

// create makes the first key, with empty layers.
func create(c *command.Ctx, p params) bool {
	var size int64
	ok := p.valid()
	for i, buckets := uint64(0), p.Buckets; ok && i < p.Layers; i, buckets = i+1, buckets*uint64(p.Expansion) {
		ok, size = p.fits(buckets), size+int64(buckets)*int64(p.BucketSize)+command.ElementBytes
	}
	if !prob.Check(c, ok, "Couldn't create filter!") || !c.ClaimSized(size) {
		return false
	}
	f := prob.Create[filter](c, c.Obj(0), TypeID)
	f.params = p
	for buckets := p.Buckets; f.Len() < int(p.Layers); buckets *= uint64(p.Expansion) {
		f.addLayer(c.Obj(0).Arena(), buckets)
	}
	c.Unclaim(size)
	return true
}

func handleOf(c *command.Ctx) handle {
	o := c.Obj(0)
	return handle{module.As[filter](o.Bytes()), o.Arena(), module.ReaderOf(o)}
}

func reserve(c *command.Ctx) {
	opt, o := defaults(c), c.Obj(0)
	option := func(word, name string, n *int64, least, most int64) bool {
		i := prob.Option(c, 3, word)
		return i == 0 || prob.Check(c, i+1 < len(c.Argv), "Couldn't parse "+name) && prob.Int(c, i+1, n, "Couldn't parse "+name) &&
			prob.Check(c, least <= *n && *n <= most, fmt.Sprintf("%s: value must be in the range [%d, %d]", name, least, most))
	}
	if !prob.Arity(c, len(c.Argv)%2 == 1) || !prob.Int(c, 2, &opt.capacity, "Bad capacity") ||
		!option("maxiterations", "MAXITERATIONS", &opt.iterations, 1, 65535) || !option("bucketsize", "BUCKETSIZE", &opt.bucketSize, 1, 255) ||
		!option("expansion", "EXPANSION", &opt.expansion, 0, 32768) ||
		!prob.Check(c, opt.capacity >= 2*opt.bucketSize && opt.capacity <= maxCapacity, "Capacity must be in the range [2 * BUCKETSIZE, 1073741824]") {
		return
	}
	if found := c.Peek(1, o); c.Typed(o, TypeID) && prob.CheckData(c, !found, errExists) && opt.create(c) {
		prob.Done(c)
	}
}

func insert(c *command.Ctx) {
	opt := defaults(c)
	for i, ok := 2, true; ok && prob.Arity(c, i+1 < len(c.Argv)); i++ {
		switch arg := c.Arg(i); {
		case command.Word(arg, "items"):
			add(c, opt, i+1)
			return
		case command.Word(arg, "capacity"):
			i++
			ok = prob.Int(c, i, &opt.capacity, "Bad capacity") &&
				prob.Check(c, opt.capacity >= 2*opt.bucketSize && opt.capacity <= maxCapacity, "Capacity must be in the range [cf-bucket-size * 2, 1073741824]")
		case command.Word(arg, "nocreate"):
			opt.noCreate = true
		default:
			ok = prob.Check(c, false, "Unknown argument received")
		}
	}
}

// add adds the arguments from first on, for CF.ADD, CF.INSERT and their NX forms.
func add(c *command.Ctx, opt options, first int) {
	o, list, nx := c.Obj(0), first > 2, c.Spec.Name == "cf.addnx" || c.Spec.Name == "cf.insertnx"
	changed := !c.FindWrite(1, o)
	created := changed
	if !c.Typed(o, TypeID) || created && (!prob.CheckData(c, !opt.noCreate, errNotFound) || !opt.create(c)) {
		return
	}
	f, start, i := handleOf(c), c.Defer(), first
	if !created && c.Priority() != store.Replaying && !prob.CheckData(c, int64(f.Len()) < c.Limits().Modules.CuckooMaxLayers, "Maximum expansions reached") {
		return
	}
	for ; i < len(c.Argv); i++ {
		fp, hash := fingerprint(c.Arg(i))
		result := int64(1)
		if nx && f.count(fp, hash) > 0 {
			result = 0
		} else if !f.insert(fp, hash) {
			buckets := f.All(f.a)[f.Len()-1].buckets * uint64(f.Expansion)
			if size := int64(buckets) * int64(f.BucketSize); !f.fits(buckets) || f.Len() == 1<<16-1 {
				result = -1
			} else if c.ClaimSized(size) {
				f.addLayer(f.a, buckets)
				c.Unclaim(size)
				f.insert(fp, hash)
			} else {
				break
			}
		}
		if result == 1 {
			f.Items, changed = f.Items+1, true
		}
		switch {
		case result < 0 && !list:
			c.Mismatch("Filter is full")
		case list && (nx || !c.RESP3()):
			c.Int(result)
		default:
			c.Bool(result == 1)
		}
	}
	if changed {
		c.Changed(1, "")
	}
	if changed && i > first && (created || i < len(c.Argv)) { // a replica may have room for the layer that was refused here
		c.Propagate(c.Argv[:i]...)
	}
	if list {
		c.Failed = false
		c.EndArray(start, min(i+1, len(c.Argv))-first)
	}
}

// count takes a key of another type for an empty filter, as Redis does.
func count(c *command.Ctx, found bool, item []byte) int {
	if !found || c.Obj(0).Type() != TypeID {
		return 0
	}
	f := handleOf(c)
	return f.count(fingerprint(item))
}

func exists(c *command.Ctx) {
	found := c.Find(1, c.Obj(0))
	for _, item := range c.Argv[2:] {
		c.Bool(count(c, found, item) > 0)
	}
}

func del(c *command.Ctx) {
	if o := c.Obj(0); !prob.CheckData(c, c.FindWrite(1, o) && o.Type() == TypeID, "Not found") {
		return
	}
	f := handleOf(c)
	fp, hash := fingerprint(c.Arg(2))
	found := f.replace(fp, hash, fp, 0)
	if found {
		f.Items, f.Deletes = f.Items-1, f.Deletes+1
		if f.Len() > 1 && float64(f.Deletes) > float64(f.Items)*0.1 {
			f.compact(false)
		}
		c.Changed(1, "")
	}
	c.Bool(found)
}

func compact(c *command.Ctx) {
	if o := c.Obj(0); prob.CheckData(c, c.FindWrite(1, o) && o.Type() == TypeID, "Cuckoo filter was not found") {
		f := handleOf(c)
		f.compact(true)
		prob.Done(c)
	}
}

func info(c *command.Ctx) {
	if !prob.Find(c, 1, c.Obj(0), TypeID, errNotFound) {
		return
	}
	f, size := handleOf(c), 40 // the size is the one that Redis reports
	for _, l := range f.All(f.a) {
		size += 16 + len(f.bytes(l))
	}
	c.Map(8)
	prob.Field(c, "Size", int64(size))
	prob.Field(c, "Number of buckets", int64(f.Buckets))
	prob.Field(c, "Number of filters", int64(f.Len()))
	prob.Field(c, "Number of items inserted", int64(f.Items))
	prob.Field(c, "Number of items deleted", int64(f.Deletes))
	prob.Field(c, "Bucket size", int64(f.BucketSize))
	prob.Field(c, "Expansion rate", int64(f.Expansion))
	prob.Field(c, "Max iterations", int64(f.Iterations))
}

func debug(c *command.Ctx) {
	if prob.Find(c, 1, c.Obj(0), TypeID, errNotFound) {
		f := handleOf(c)
		c.BulkString(fmt.Sprintf("bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d",
			f.BucketSize, f.Buckets, f.Items, f.Deletes, f.Len(), f.Iterations, f.Expansion))
	}
}

// locate returns the layer that has an offset into all layers, and the offset within it.
func (f *handle) locate(offset int64) (_ layer, at int, ok bool) {
	for _, l := range f.All(f.a) {
		if offset < int64(len(f.bytes(l))) {
			return l, int(offset), offset >= 0
		}
		offset -= int64(len(f.bytes(l)))
	}
	return layer{}, 0, false
}

// scandump has as its cursor 1 plus the offset after the chunk.
func scandump(c *command.Ctx) {
	var cursor int64
	if !prob.Int(c, 2, &cursor, errPosition) || !prob.Check(c, cursor >= 0, errPosition) || !prob.Find(c, 1, c.Obj(0), TypeID, errNotFound) {
		return
	}
	f := handleOf(c)
	c.Array(2)
	switch l, at, ok := f.locate(cursor - 1); {
	case f.Items == 0 || cursor > 0 && !ok:
		c.Int(0)
		c.Null()
	case cursor == 0:
		p := f.params
		p.Layers = uint64(f.Len())
		header, _ := binary.Append(nil, binary.LittleEndian, p)
		c.Int(1)
		c.Bulk(header)
	default:
		chunk := f.bytes(l)[at:]
		chunk = chunk[:min(len(chunk), prob.ChunkBytes)]
		c.Int(cursor + int64(len(chunk)))
		c.Bulk(chunk)
	}
}

func loadchunk(c *command.Ctx) {
	var cursor int64
	o, chunk := c.Obj(0), c.Arg(3)
	if !prob.Int(c, 2, &cursor, errPosition) || !prob.Check(c, cursor > 0, errPosition) {
		return
	}
	if cursor == 1 {
		var p params
		n, err := binary.Decode(chunk, binary.LittleEndian, &p)
		if found := c.Peek(1, o); c.Typed(o, TypeID) && prob.CheckData(c, !found, errExists) && prob.Check(c, err == nil && n == len(chunk), "Invalid header") && create(c, p) {
			prob.Done(c)
		}
		return
	}
	if !prob.Find(c, 1, o, TypeID, errNotFound) {
		return
	}
	f := handleOf(c)
	if l, at, ok := f.locate(cursor - 1 - int64(len(chunk))); prob.CheckData(c, ok && len(chunk) > 0 && at+len(chunk) <= len(f.bytes(l)), "Couldn't load chunk!") {
		f.rd.Changing(f.a, l.ref, at, len(chunk))
		copy(f.bytes(l)[at:], chunk)
		prob.Done(c)
	}
}
