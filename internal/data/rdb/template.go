package rdb

import (
	"bytes"
	"encoding/binary"
	"sync"

	"github.com/skeindb/skein/internal/data/ds"
)

// Redis 8.10 can keep the field names of a hash in a template that many hashes share. Such hashes are read as plain ones,
// and never written:
//
//	opHashTemplate               len(id) names
//	typeTemplateListpackByID     str(listpack: the id, then the values)
//	typeTemplateStringsByID      len(id) and str(value) for each name
//	typeTemplateListpack         fields str(listpack: an id without meaning, then the values)
//	typeTemplateStrings          fields and str(value) for each name
//
//	names  = len(n) and n times str(name)
//	fields = len(0) str(listpack of the names), or len(1) names
//
// Files have the templates before the keys, and the types with an id. DUMP payloads have the other two.
// Source: the description and the source code of Redis's pull request 15364.

// templateVersion is the first version with templates.
const templateVersion = 15

// templates maps the ids in a file to fieldNames. The workers of a load read it while the reader may add to it.
// A sync.Map would be compiled again in every package that imports this one.
type templates struct {
	mu   sync.RWMutex
	byID map[uint64]fieldNames
}

// add defines a template, unless its id has one already, and returns the template of the id.
func (t *templates) add(id uint64, names fieldNames) fieldNames {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, defined := t.byID[id]; defined {
		return old
	}
	t.byID[id] = names
	return names
}

func (t *templates) get(id uint64) (fieldNames, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	names, ok := t.byID[id]
	return names, ok
}

// fieldNames is the names of a template, each after its length as a varint.
type fieldNames struct {
	packed []byte
	n      uint64
}

func (f *fieldNames) add(name []byte) {
	f.packed, f.n = append(binary.AppendUvarint(f.packed, uint64(len(name))), name...), f.n+1
}

// take removes the first name.
func (f *fieldNames) take() []byte {
	size, at := binary.Uvarint(f.packed)
	name := f.packed[at:][:size]
	f.packed, f.n = f.packed[at+len(name):], f.n-1
	return name
}

// allowTemplates is called with the version of the input. In others, the same numbers are unused or have other meanings.
func (s *source) allowTemplates(version int) {
	if version >= templateVersion && version < valkeyFrom {
		s.templates = &templates{byID: map[uint64]fieldNames{}}
	}
}

// defineTemplate reads what follows opHashTemplate. Salvage may read a record twice.
func (s *source) defineTemplate() {
	s.what = "hash template"
	id, names := s.length(), s.fieldNames()
	if s.err != nil {
		return
	}
	first := s.templates.add(id, names)
	if !bytes.Equal(first.packed, names.packed) {
		s.corrupt("two templates have the id %d", id)
	}
}

func (s *source) fieldNames() (names fieldNames) {
	for n := s.length(); n > 0 && s.err == nil; n-- {
		names.add(s.str())
	}
	return names
}

func (s *source) template(id uint64) fieldNames {
	if names, ok := s.templates.get(id); ok {
		return names
	}
	s.corrupt("hash template %d is not defined", id)
	return fieldNames{}
}

// beginTemplated reads what comes before the values, and sets v.names.
func (v *Value) beginTemplated() {
	s := v.s
	switch v.templated {
	case typeTemplateListpack, typeTemplateStrings:
		v.readFields()
	case typeTemplateStringsByID:
		v.names = s.template(s.length())
	}
	if v.templated == typeTemplateListpack || v.templated == typeTemplateListpackByID {
		count := v.openListpack()
		if count == 0 || !v.lp.Next() || !v.lp.Elem().IsInt {
			s.corrupt("the values do not begin with the id of a template")
		} else if v.templated == typeTemplateListpackByID {
			v.names = s.template(uint64(v.lp.Elem().Int))
		}
		if uint64(count) != v.names.n+1 {
			s.corrupt("%d values for %d fields", count-1, v.names.n)
		}
	}
	if v.left = v.names.n; v.left == 0 {
		s.corrupt("a hash template without fields")
	}
}

func (v *Value) readFields() {
	const packed, plain = 0, 1
	switch format := v.s.length(); format {
	case packed:
		for n := v.openListpack(); n > 0 && v.lp.Next(); n-- {
			v.names.add(v.lp.Elem().Text(v.textA[:0]))
		}
	case plain:
		v.names = v.s.fieldNames()
	default:
		v.s.corrupt("field names in the unknown format %d", format)
	}
}

// openListpack reads a listpack, points v.lp at it, and returns its number of elements. It returns 0 after an error.
func (v *Value) openListpack() int {
	blob := v.s.listpack(v.s.str())
	if err := ds.ValidateLP(blob); err != nil {
		v.s.corrupt("%v", err)
		return 0
	}
	v.lp = ds.LP(blob).Iter()
	return ds.LP(blob).Count()
}

// nextTemplated is Next for a hash with a template.
func (v *Value) nextTemplated(e *Elem) bool {
	if v.left == 0 || v.s.err != nil {
		v.done = true
		return false
	}
	*e, v.left = Elem{Str: v.names.take()}, v.left-1
	if v.templated == typeTemplateStrings || v.templated == typeTemplateStringsByID {
		e.Value = v.s.str()
	} else if v.lp.Next() {
		e.Value = v.lp.Elem().Text(v.textB[:0])
	}
	return v.s.err == nil
}

// plainBody reads a hash with a template, and returns it as a body of TypeHash.
func (v *Value) plainBody() ([]byte, error) {
	v.begin()
	body := AppendLen(nil, v.left)
	for e := (Elem{}); v.Next(&e); {
		body = AppendString(AppendString(body, e.Str, false), e.Value, false)
	}
	return body, v.s.err
}
