package rdb

import (
	"math"

	"github.com/skeindb/skein/internal/data/ds"
)

// Value is one value body, read on demand. Depending on its Kind a caller uses
//
//	string                 Str, once
//	list set zset hash     Next until it says false, then Err; the elements come
//	                       one after another however they are packed
//	stream                 Stream, once
//	module                 ItemUint, ItemDouble and ItemString, if a type knows its id
//	other                  ReadLen, ReadString, ReadDouble and ReadMs, as its format says
//
// A caller that can use the packed forms unchanged tries Listpack, Intset or Node first.
// A collection without elements is not an error here: a file may contain one, and its key
// is then left out; a DUMP payload may not.
//
// Whoever builds the value must check that members are different and that packed sorted
// sets are sorted.
type Value struct {
	s    *source
	typ  Type
	info typeInfo

	begun   bool
	done    bool
	left    uint64 // plain items or nodes that have not been read yet
	baseTTL int64  // type 24: the start of the periods after which its fields expire
	lastTTL int64  // type 25: fields are ordered by their time

	blob   []byte // the packed elements being read: a view of the source's window
	inBlob bool
	module uint64 // id of a module's type, once the value is begun
	idAt   int64  // where that id is in the input
	single bool   // blob is one element of a list, not a packed node
	at     int    // position in blob, except for a listpack
	lp     ds.LPIter

	templated Type       // the type in the input, for a hash with a template
	names     fieldNames // that have not been read yet

	first []byte   // copy of the first half of a pair
	value []byte   // copy of the second, if reading on may overwrite it
	textA [20]byte // integers as text
	textB [20]byte
}

// Elem is one element of a collection. Its slices are views, valid until the
// next method of the value.
type Elem struct {
	Str        []byte  // element, member or field
	Value      []byte  // of a hash
	Score      float64 // of a sorted set; not NaN
	ExpireAtMs int64   // of a hash field or a set member; 0 means never
}

func (v *Value) open(s *source, t Type) {
	*v = Value{s: s, typ: t, info: s.info(t), first: v.first[:0], value: v.value[:0]}
	if t.templated() {
		v.typ, v.templated = TypeHash, t
	}
}

// Type returns the type byte.
func (v *Value) Type() Type { return v.typ }

// Kind returns what the value is.
func (v *Value) Kind() Kind { return v.info.kind }

// Err returns the error that ended reading, of type *FormatError.
func (v *Value) Err() error { return v.s.err }

// Str returns a view of the value of a string.
func (v *Value) Str() ([]byte, error) {
	v.begun, v.done = true, true
	v.s.what = "string"
	p := v.s.str()
	return p, v.s.err
}

// begin reads what comes before the elements: a count, or the blob.
func (v *Value) begin() {
	if v.begun {
		return
	}
	v.begun = true
	s := v.s
	s.what = v.info.name
	if v.typ.beginsWithTime() {
		v.baseTTL = int64(s.u64())
		if s.err == nil && (v.baseTTL < 0 || v.baseTTL > maxFieldTTLMs) {
			s.corrupt("field expiry %d", v.baseTTL)
		}
	}
	switch v.info.form {
	case formPlain, formNodes:
		v.left = s.length()
	case formTemplate:
		v.beginTemplated()
	case formBlob:
		v.enter(s.str())
	}
}

// enter checks a blob and, if it is valid, prepares to read its elements.
func (v *Value) enter(blob []byte) {
	s := v.s
	if s.err != nil {
		return
	}
	if v.info.pack == packListpack {
		blob = s.listpack(blob)
	}
	v.blob, v.inBlob, v.single = blob, false, false
	var n int
	var err error
	switch v.info.pack {
	case packListpack:
		if err = ds.ValidateLP(blob); err == nil {
			n = ds.LP(blob).Count()
			v.lp = ds.LP(blob).Iter()
		}
	case packZiplist:
		n, err = ziplist(blob).validate()
		v.at = zlHeader
	case packZipmap:
		_, err = zipmap(blob).validate()
		v.at = zmHeader
	case packIntset:
		err = ds.ValidateIntset(blob)
		v.at = 0
	}
	if err != nil {
		s.corrupt("%v", err)
		return
	}
	if group := v.group(); n%group != 0 {
		s.corrupt("%d packed elements are not groups of %d", n, group)
		return
	}
	v.inBlob = true
}

// group returns how many packed elements make one element of the value.
func (v *Value) group() int {
	switch {
	case v.typ == TypeHashListpackTTL || v.typ == TypeHashListpackEx:
		return 3
	case v.info.kind == KindHash, v.info.kind == KindZSet, v.typ == TypeSetListpackEx:
		return 2
	}
	return 1
}

// Listpack returns the value as one valid listpack, laid out like types 16, 17 and 20, or
// like a list with a single packed node. It returns false if the value is not in that
// form. After a success the value counts as read. Call it before Next and Node.
func (v *Value) Listpack() (ds.LP, bool) {
	if v.begun || v.info.pack != packListpack || v.typ.HasElementTTLs() {
		return nil, false
	}
	v.begin()
	if v.info.form == formNodes {
		if v.left != 1 || !v.nextNode() || v.single {
			return nil, false
		}
	}
	if v.s.err != nil {
		return nil, false
	}
	v.inBlob, v.done = false, true
	return v.blob, true
}

// Intset returns the value as one valid intset, or false if it is not in that form. After
// a success the value counts as read. Call it before Next.
func (v *Value) Intset() (ds.Intset, bool) {
	if v.begun || v.info.pack != packIntset {
		return nil, false
	}
	v.begin()
	if v.s.err != nil {
		return nil, false
	}
	v.inBlob, v.done = false, true
	return v.blob, true
}

// Node returns the next node of a list of type 18: a valid listpack of elements or, if
// single, one element. ok is false for other types, at the end, and after an error. A
// node that Listpack has read but refused is returned as the next one.
func (v *Value) Node() (data []byte, single, ok bool) {
	if v.typ != TypeListQuicklist2 {
		return nil, false, false
	}
	v.begin()
	if !v.inBlob && !v.nextNode() {
		return nil, false, false
	}
	v.inBlob = false
	return v.blob, v.single, true
}

// nextNode reads the node after the current one.
func (v *Value) nextNode() bool {
	s := v.s
	if v.left == 0 || s.err != nil {
		v.done = true
		return false
	}
	v.left--
	s.what = "list node"
	if v.typ == TypeListQuicklist2 {
		switch c := s.length(); {
		case s.err != nil:
			return false
		case c == NodeSingle:
			v.blob, v.inBlob, v.single, v.at = s.str(), true, true, 0
			if len(v.blob) == 0 {
				s.corrupt("a node for a big element, which is empty")
			}
			return s.err == nil
		case c != NodePacked:
			s.corrupt("node container %d", c)
			return false
		}
	}
	v.enter(s.str())
	return s.err == nil
}

// Containers of a list node in type 18.
const (
	NodeSingle = 1
	NodePacked = 2
)

// Next reads the next element into e. It returns false at the end and after an error; Err
// tells which.
func (v *Value) Next(e *Elem) bool {
	v.begin()
	for v.s.err == nil && !v.done {
		if v.inBlob {
			if v.unpack(e) {
				return v.s.err == nil
			}
			v.inBlob = false
			v.done = v.info.form == formBlob
			continue
		}
		switch v.info.form {
		case formTemplate:
			return v.nextTemplated(e)
		case formNodes:
			v.nextNode()
		case formPlain:
			if v.left == 0 || v.info.kind == KindString {
				v.done = true
				break
			}
			v.left--
			v.plain(e)
			return v.s.err == nil
		default:
			v.done = true
		}
	}
	return false
}

// plain reads an element of a type that is not packed.
func (v *Value) plain(e *Elem) {
	s := v.s
	*e = Elem{}
	switch v.typ {
	case TypeList, TypeSet:
		e.Str = s.str()
	case TypeZSet, TypeZSetText:
		e.Str = v.keep(s.str())
		if v.typ == TypeZSet {
			e.Score = s.double()
		} else {
			e.Score = s.textDouble()
		}
	case TypeSetTTL:
		e.ExpireAtMs = v.elementTime()
		e.Str = s.str()
	case TypeHashTTL, TypeHashTTLAbs:
		e.ExpireAtMs = v.elementTime()
		fallthrough
	case TypeHash:
		e.Str = v.keep(s.str())
		e.Value = s.str()
	case TypeHashValkey:
		e.Str = v.keep(s.str())
		e.Value = s.str()
		if s.w-s.r < 8 { // the window is about to move
			v.value = append(v.value[:0], e.Value...)
			e.Value = v.value
		}
		switch at := int64(s.u64()); {
		case at < ValkeyNever:
			s.corrupt("field expiry %d", at)
		case at != ValkeyNever: // clients may set any time there, also a past one
			e.ExpireAtMs = min(max(at, 1), maxFieldTTLMs)
		}
	}
}

// elementTime reads what AppendElementTime has written, or the absolute time of TypeHashTTLAbs.
func (v *Value) elementTime() (at int64) {
	switch t := v.s.length(); {
	case t == 0:
	case t > maxFieldTTLMs+1:
		v.s.corrupt("field expiry %d", t)
	case v.typ == TypeHashTTLAbs:
		at = int64(t)
	default:
		at = v.baseTTL + int64(t) - 1
	}
	if at > maxFieldTTLMs {
		v.s.corrupt("field expiry %d", at)
	}
	return at
}

// ValkeyNever is the time of a field that does not expire, in TypeHashValkey.
const ValkeyNever = -1

// keep copies the first half of a pair, which reading the second may overwrite.
func (v *Value) keep(p []byte) []byte {
	v.first = append(v.first[:0], p...)
	return v.first
}

// unpack reads the next element of the blob. It returns false at its end.
func (v *Value) unpack(e *Elem) bool {
	*e = Elem{}
	if v.single {
		e.Str = v.blob
		v.at++
		return v.at == 1
	}
	if v.info.pack == packZipmap {
		var ok bool
		e.Str, e.Value, v.at, ok = zipmap(v.blob).next(v.at)
		return ok
	}
	x, ok := v.packed()
	if !ok {
		return false
	}
	e.Str = x.Text(v.textA[:0])
	switch v.info.kind {
	case KindZSet:
		x, _ = v.packed()
		if e.Score, ok = x.Float(); !ok {
			v.s.corrupt("score %q", x.Str)
		}
	case KindHash:
		x, _ = v.packed()
		e.Value = x.Text(v.textB[:0])
		if v.group() == 3 {
			x, _ = v.packed()
			v.fieldTTL(&x, e)
		}
	case KindSet:
		if v.typ == TypeSetListpackEx {
			x, _ = v.packed()
			v.fieldTTL(&x, e)
		}
	}
	return true
}

// fieldTTL reads the time of a packed field or member. Fields with a time come first, in the
// order of their times.
func (v *Value) fieldTTL(x *ds.Elem, e *Elem) {
	t, ok := x.AsInt()
	if !ok || t < 0 || t > maxFieldTTLMs {
		v.s.corrupt("field expiry %q", x.Text(nil))
		return
	}
	e.ExpireAtMs = t
	if t == 0 {
		t = math.MaxInt64
	}
	if t < v.lastTTL {
		v.s.corrupt("field expiries out of order")
	}
	v.lastTTL = t
}

// packed returns the next element of a listpack, ziplist or intset.
func (v *Value) packed() (x ds.Elem, ok bool) {
	switch v.info.pack {
	case packListpack:
		if ok = v.lp.Next(); ok {
			x = v.lp.Elem()
		}
	case packZiplist:
		x, v.at, ok = ziplist(v.blob).next(v.at)
	case packIntset:
		if ok = v.at < ds.Intset(v.blob).Len(); ok {
			x = ds.Elem{Int: ds.Intset(v.blob).At(v.at), IsInt: true}
			v.at++
		}
	}
	return x, ok
}

// skip skips what has not been read. If nothing has been read yet, the value is not
// checked either.
func (v *Value) skip() {
	s := v.s
	if v.done || s.err != nil {
		return
	}
	v.done = true
	if !v.begun && v.info.form == formBlob {
		if v.typ.beginsWithTime() {
			s.u64()
		}
		s.skipString()
		return
	}
	switch v.info.form {
	case formTemplate:
		v.begin()
		for e := (Elem{}); v.nextTemplated(&e); {
		}
	case formStream:
		readStream(s, v.typ, nil, nil)
	case formCodec:
		codecOf(s.types, v.typ).Check(v)
	case formModule:
		v.beginModule()
		s.skipModule()
	case formNodes:
		v.begin()
		for ; v.left > 0 && s.err == nil; v.left-- {
			if v.typ == TypeListQuicklist2 {
				s.length()
			}
			s.skipString()
		}
	case formPlain:
		if v.info.kind == KindString {
			s.what = "string"
			s.skipString()
			return
		}
		v.begin()
		for ; v.left > 0 && s.err == nil; v.left-- {
			v.skipPlain()
		}
	}
}

func (v *Value) skipPlain() {
	s := v.s
	switch v.typ {
	case TypeList, TypeSet:
		s.skipString()
	case TypeZSet:
		s.skipString()
		s.take(8)
	case TypeZSetText:
		s.skipString()
		s.textDouble()
	case TypeSetTTL:
		s.length()
		s.skipString()
	case TypeHashTTL, TypeHashTTLAbs:
		s.length()
		fallthrough
	case TypeHash:
		s.skipString()
		s.skipString()
	case TypeHashValkey:
		s.skipString()
		s.skipString()
		s.take(8)
	}
}
