package timeseries

import (
	"bytes"
	"math"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/module"
)

// A series in the RDB format, with U for an integer item, D for a double and S for a string. A number in
// brackets is the first encoding that has an item.
//
//	S key, U retention, U chunk size, U options [1]
//	U last time, D last value, U samples [2], U duplicate policy [3], U has a source, if so S its key [2]
//	U and D of IGNORE [8], U labels, S name and S value of each
//	U rules, each: S target, U bucket length, U alignment [6], U aggregator, U open bucket, U valid [9], state
//	U chunks, each:
//	    uncompressed: U first time, U samples, U size, S
//	    compressed:   U size, U samples, U bits, U first value, U first time, U last time, U last delta,
//	                  U last value, U leading, U trailing, S
//
// Before encoding 2, the chunks are U samples, and U time and D value of each.
const (
	encoding = 9

	optionPlain      = 1
	optionCompressed = 2

	minChunkBytes = 48
	maxChunkBytes = 1 << 20
	// Redis lets a chunk outgrow its size when samples are inserted.
	maxStoredChunkBytes = 64 << 20
)

func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	s := view(w.Arena, v)
	last, _ := s.last()
	var total uint64
	for _, c := range s.chunks() {
		total += uint64(c.count)
	}
	w.ID(typeName, encoding)
	w.String(w.Options.Key)
	w.Uint(uint64(s.retention), uint64(s.chunkBytes), optionCompressed-flag(s.plain), uint64(last.time))
	w.Double(last.value)
	if !w.ForDigest {
		w.Uint(total)
	}
	source, rules := s.source(), s.allRules()
	if w.Options.Unlinked {
		source, rules = nil, nil
	}
	if w.Uint(uint64(s.duplicates), flag(source != nil)); source != nil {
		w.String(source)
	}
	w.Uint(uint64(s.ignoreTime))
	w.Double(s.ignoreValue)
	w.Uint(uint64(s.labels().count()))
	for name, value := range s.labels().all {
		w.String(name)
		w.String(value)
	}
	w.Uint(uint64(len(rules)))
	for i := range rules {
		r := &rules[i]
		w.String(s.target(r))
		w.Uint(uint64(r.length), uint64(r.align), uint64(r.sum.kind), uint64(r.open), flag(r.sum.valid))
		r.sum.write(w)
	}
	if !w.ForDigest {
		s.writeChunks(w)
		return
	}
	s.scan(0, math.MaxInt64, false, func(x sample) bool {
		w.Uint(uint64(x.time))
		w.Double(x.value)
		return true
	})
}

// writeChunks writes only the used part of each chunk. Redis needs at least one chunk, and none of size 0.
func (s *series) writeChunks(w *module.Writer) {
	all := s.chunks()
	if len(all) == 0 {
		all = []chunk{{cursor: cursor{leading: 32, trailing: 32}}}
	}
	w.Uint(uint64(len(all)))
	for _, c := range all {
		size := c.bytes()
		if size == 0 {
			size = minChunkBytes
		}
		if s.plain {
			w.Uint(uint64(c.first.time), uint64(c.count), uint64(size))
		} else {
			w.Uint(uint64(size), uint64(c.count), uint64(c.bits), math.Float64bits(c.first.value), uint64(c.first.time),
				uint64(c.time), uint64(c.delta), c.value, uint64(c.leading), uint64(c.trailing))
		}
		if c.bits == 0 {
			w.String(make([]byte, size))
		} else {
			w.Block(c.ref, size)
		}
	}
}

func (a *accumulator) write(w *module.Writer) {
	switch l := &a.line; a.kind {
	case aggMin, aggMax, aggRange:
		w.Double(a.portable(a.x), a.y)
	case aggAvg:
		w.Double(a.portable(a.x), float64(a.n))
		w.Uint(flag(a.mean))
	case aggFirst:
		w.Double(a.portable(a.x))
		w.Uint(flag(!a.valid))
	case aggStdP, aggStdS, aggVarP, aggVarS:
		w.Double(a.portable(a.x), a.y)
		w.Uint(a.n)
	case aggTWA:
		w.Double(a.portable(a.x))
		w.Uint(uint64(l.previous.time))
		w.Double(l.previous.value)
		w.Uint(l.entry, l.exit, l.first, l.last, flag(!l.continued), a.n, 0)
	default:
		w.Double(a.portable(a.x))
	}
}

// read is the reverse of write. It also clears valid if the state says so.
func (a *accumulator) read(v *rdb.Value) {
	since := v.ModuleEncoding()
	switch a.x = v.ItemDouble(); a.kind {
	case aggMin, aggMax, aggRange:
		if a.y = v.ItemDouble(); since < 6 {
			v.ItemString()
		}
	case aggAvg:
		n := v.ItemDouble()
		if !(n >= 0 && n < 1<<63) {
			v.Corrupt("average of %v samples", n)
		}
		a.n, a.mean = uint64(n), since >= 4 && v.ItemUint() != 0
		a.valid = a.valid && a.n > 0
	case aggFirst:
		if since >= 3 && v.ItemUint() != 0 {
			a.valid = false
		}
	case aggStdP, aggStdS, aggVarP, aggVarS:
		a.y, a.n = v.ItemDouble(), v.ItemUint()
		a.valid = a.valid && a.n > 0
	case aggTWA:
		a.line = line{previous: sample{int64(v.ItemUint()), v.ItemDouble()}, entry: v.ItemUint(), exit: v.ItemUint(),
			first: v.ItemUint(), last: v.ItemUint(), continued: v.ItemUint() == 0}
		a.n, _ = v.ItemUint(), v.ItemUint()
	default:
		if since >= 3 && since <= 6 {
			v.ItemUint()
		}
	}
}

func readTime(v *rdb.Value) int64 {
	n := v.ItemUint()
	if n > math.MaxInt64 {
		v.Corrupt("time series with the time %d", n)
	}
	return int64(n)
}

// readHead reads everything before the samples.
func readHead(v *rdb.Value) (set settings, m metadata) {
	since := v.ModuleEncoding()
	v.ItemString()
	set.retention = readTime(v)
	size := min(v.ItemUint(), maxChunkBytes)
	if since < 2 {
		size *= plainBits / 8
	}
	set.chunkBytes = uint32(min(max(size, minChunkBytes), maxChunkBytes) &^ 7)
	set.plain = since < 1 || v.ItemUint()&optionPlain != 0
	if since >= 2 {
		v.ItemUint() // the last sample and the number of samples follow from the chunks
		v.ItemDouble()
		if v.ItemUint(); since >= 3 {
			p := v.ItemUint()
			if set.duplicates = policy(p); p > uint64(keepSum) {
				v.Corrupt("time series with the duplicate policy %d", p)
			}
		}
		if v.ItemUint() != 0 {
			m.source = append([]byte{}, v.ItemString()...)
		}
	}
	if since >= 8 {
		set.ignoreTime, set.ignoreValue = readTime(v), v.ItemDouble()
	}
	for n := v.ItemUint(); n > 0 && v.Err() == nil; n-- {
		m.labels = appendField(m.labels, v.ItemString())
		m.labels = appendField(m.labels, v.ItemString())
	}
	targets := map[string]bool{}
	for n := v.ItemUint(); n > 0 && v.Err() == nil; n-- {
		r := readRule(v)
		if targets[string(r.target)] {
			v.Corrupt("time series with two rules for one key")
		}
		m.rules, targets[string(r.target)] = append(m.rules, r), true
	}
	if m.size() > 2*maxMetadata {
		v.Corrupt("time series with %d bytes of labels and rules", m.size())
	}
	return set, m
}

// RuleTargets returns the keys that the compaction rules of a value in RDB form write to. A value
// that is not a time series has none.
func RuleTargets(t rdb.Type, body []byte) (keys [][]byte) {
	if rdb.ModuleType(t, body) != typeName {
		return nil
	}
	_, m := readHead(rdb.ModuleValue(body))
	for _, r := range m.rules {
		keys = append(keys, r.target)
	}
	return keys
}

func readRule(v *rdb.Value) namedRule {
	r := namedRule{target: bytes.Clone(v.ItemString())}
	if r.length = readTime(v); v.ModuleEncoding() >= 6 {
		r.align = readTime(v)
	}
	kind := v.ItemUint()
	if r.open = int64(v.ItemUint()); r.length == 0 || r.open < -1 || kind == 0 || kind > uint64(aggCountAll) {
		v.Corrupt("compaction rule with the aggregator %d and a bucket of %d ms at %d", kind, r.length, r.open)
	}
	if r.sum.kind, r.sum.valid = aggregator(kind), r.open >= 0; v.ModuleEncoding() >= 9 {
		r.sum.valid = v.ItemUint() != 0
	}
	r.sum.read(v)
	return r
}

// readChunks passes each chunk that has samples to keep, with its stream. It decodes every sample, because
// commands rely on their order and on the cursor after the last one.
func readChunks(v *rdb.Value, set settings, keep func(c chunk, stream []byte)) {
	newest := int64(-1)
	inOrder := func(x sample) {
		if x.time <= newest {
			v.Corrupt("time series with the time %d after %d", x.time, newest)
		}
		newest = x.time
	}
	if v.ModuleEncoding() < 2 {
		e := encoder{plain: set.plain}
		for n := v.ItemUint(); n > 0 && v.Err() == nil; n-- {
			x := sample{readTime(v), v.ItemDouble()}
			inOrder(x)
			if e.add(x); n == 1 || len(e.stream) >= int(set.chunkBytes) {
				keep(e.chunk, e.stream)
				e = encoder{plain: set.plain}
			}
		}
		return
	}
	for n := v.ItemUint(); n > 0 && v.Err() == nil; n-- {
		d, count := readChunk(v, set.plain)
		var c chunk
		for uint64(d.count) < count && v.Err() == nil {
			x := d.next()
			if inOrder(x); d.count == 1 {
				c.first = x
			}
			if d.bytes() > len(d.stream) {
				v.Corrupt("time series with a chunk of %d samples in %d bytes", count, len(d.stream))
			}
		}
		if c.cursor = d.cursor; count > 0 && v.Err() == nil {
			keep(c, d.stream[:c.bytes()])
		}
	}
}

func readChunk(v *rdb.Value, plain bool) (d decoder, count uint64) {
	v.ItemUint()
	count, d.plain = v.ItemUint(), plain
	if v.ItemUint(); !plain {
		d.first = sample{value: math.Float64frombits(v.ItemUint()), time: readTime(v)}
		for range 5 { // the cursor
			v.ItemUint()
		}
	}
	if d.stream = v.ItemString(); len(d.stream) > maxStoredChunkBytes {
		v.Corrupt("time series with a chunk of %d bytes", len(d.stream))
	}
	d.stream = d.stream[:len(d.stream)&^7]
	return d, count
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	set, m := readHead(v)
	if v.Err() != nil {
		return nil
	}
	inline := b.Header(module.FirstLayout(TypeID), m.size())
	clear(inline)
	m.put(inline)
	s := view(b.Arena(), inline)
	s.settings = set
	readChunks(v, set, func(c chunk, stream []byte) {
		if c.ref = s.Load(b, v, stream); v.Err() == nil {
			s.Append(s.a, c)
		}
	})
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	set, _ := readHead(v)
	readChunks(v, set, func(chunk, []byte) {})
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
