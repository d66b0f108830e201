// Package timeseries is the time series of Redis 8: samples in compressed chunks, with a retention period,
// labels by which series are found, and compaction rules that write aggregates into other series.
//
// Read series.go (the value), chunk.go and samples.go (its samples), aggregate.go and query.go (reading
// ranges), rules.go, labels.go, and rdb.go. The commands are in commands.go, write.go, read.go, join.go, follow.go and search.go.
package timeseries

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 15

const typeName = "TSDB-TYPE"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: typeName, DigestID: module.DigestID, Layouts: []store.Layout{layout{}},
		ModuleEncodings: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}}
}

// header begins the inline value:
//
//	| header | labels | key of the source | rules | keys of their targets |
type header struct {
	module.Blocks[chunk]
	settings
	// previous is the last chunk's cursor before its last sample, so that TS.INCRBY can replace that sample
	// without reading the chunk. Its count is 0 if it is not known.
	previous                       cursor
	labelBytes, sourceBytes, rules uint32
	hasSource                      bool
}

// settings are the options of TS.CREATE, without the labels.
type settings struct {
	retention, ignoreTime int64
	ignoreValue           float64
	chunkBytes            uint32
	duplicates            policy
	plain                 bool // not compressed
}

// maxMetadata bounds the labels of a series, and its rules.
const maxMetadata = 1 << 30

// series is a handle on a value. It is valid until the value's record changes.
type series struct {
	*header
	v  []byte
	a  ds.Arena
	rd *module.Reader // set only for changes
}

func view(a ds.Arena, v []byte) series { return series{header: module.As[header](v), v: v, a: a} }

func open(o *store.Obj) series { return view(o.Arena(), o.Bytes()) }

// edit is open for a value that the caller has prepared for a write.
func edit(o *store.Obj) series {
	s := open(o)
	s.rd = module.ReaderOf(o)
	return s
}

func (s *series) labels() labels { return s.v[module.SizeOf[header]():][:s.labelBytes] }

// source returns the key whose rule writes to s, or nil. That key may be gone.
func (s *series) source() []byte {
	if !s.hasSource {
		return nil
	}
	return s.v[module.SizeOf[header]()+int(s.labelBytes):][:s.sourceBytes]
}

func (s *series) allRules() []rule {
	start := module.SizeOf[header]() + int(s.labelBytes+s.sourceBytes)
	return module.AsSlice[rule](s.v[start:][:int(s.rules)*module.SizeOf[rule]()])
}

func (s *series) target(r *rule) []byte { return s.v[r.targetAt:][:r.targetBytes] }

// metadata is a copy of what follows the header, in a form that can be changed.
type metadata struct {
	labels labels
	source []byte // nil for none
	rules  []namedRule
}

type namedRule struct {
	rule
	target []byte
}

func (s *series) metadata() metadata {
	m := metadata{labels: bytes.Clone(s.labels()), source: bytes.Clone(s.source())}
	for _, r := range s.allRules() {
		m.rules = append(m.rules, namedRule{r, bytes.Clone(s.target(&r))})
	}
	return m
}

func (m *metadata) ruleFor(target []byte) int {
	return slices.IndexFunc(m.rules, func(r namedRule) bool { return bytes.Equal(r.target, target) })
}

// size returns the length of an inline value with m.
func (m *metadata) size() int {
	n := module.SizeOf[header]() + len(m.labels) + len(m.source)
	for _, r := range m.rules {
		n += module.SizeOf[rule]() + len(r.target)
	}
	return n
}

// put writes m into an inline value of m.size bytes.
func (m *metadata) put(v []byte) {
	s, at := view(ds.Arena{}, v), module.SizeOf[header]()
	s.labelBytes, s.sourceBytes, s.rules, s.hasSource = uint32(len(m.labels)), uint32(len(m.source)), uint32(len(m.rules)), m.source != nil
	at += copy(v[at:], m.labels)
	at += copy(v[at:], m.source) + len(m.rules)*module.SizeOf[rule]()
	for i, r := range m.rules {
		r.targetAt, r.targetBytes = uint32(at), uint32(len(r.target))
		s.allRules()[i] = r.rule
		at += copy(v[at:], r.target)
	}
}

// store replaces the metadata of a value that the caller has prepared for a write.
func (m *metadata) store(o *store.Obj) {
	o.Unindex()
	m.put(o.Resize(m.size()))
	o.Index()
}

// layout is the only layout of time series. It implements store.IndexedLayout.
type layout struct{ module.Layout[chunk, Type] }

// Copy leaves out the rules and the source, as Redis does.
func (l layout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, limits *store.Limits) {
	l.Layout.Copy(to, dst, a, v, limits)
	h := module.As[header](dst)
	h.sourceBytes, h.rules, h.hasSource = 0, 0, false
}

func (layout) Tags(v []byte, visit func(tag uint64)) {
	s := view(ds.Arena{}, v)
	for name, value := range s.labels().all {
		visit(tagOf(name, value))
	}
}

func (layout) Link(v []byte, i int) (key []byte, ok bool) {
	s := view(ds.Arena{}, v)
	if i < int(s.rules) {
		return s.target(&s.allRules()[i]), true
	}
	return s.source(), i == int(s.rules) && s.hasSource
}
