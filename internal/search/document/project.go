package document

import (
	"bytes"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/internal/types/json"
)

// A Projection says what a query needs of each document.
type Projection struct {
	Paths []string // fields of a hash, or JSONPaths
	All   bool
	// Arrays makes a JSONPath yield an array of all its values instead of the first, as in dialect 3.
	Arrays bool
	Single int  // so many of the first paths yield the first value all the same
	Typed  bool // numbers and booleans in JSON yield numbers instead of strings
}

// A Row is a copy of what a Projection selects.
type Row struct {
	Values []expr.Value // for each path a string, a number, null or nothing
	All    []string     // names and values in turn
	Err    error        // why a path could not be followed
}

// Empty reports whether p selects nothing.
func (p *Projection) Empty() bool { return len(p.Paths) == 0 && !p.All }

// Read returns the row of the hash or JSON document that o is on. It stops early if that exceeds maxBytes.
func (p *Projection) Read(o *store.Obj, nowMs, maxBytes int64) Row {
	r := newReader(o, nowMs)
	defer r.close()
	read := r.first
	r.typed = p.Typed
	if p.Arrays && o.Type() == json.TypeID {
		read = r.array
	}
	row := Row{Values: make([]expr.Value, len(p.Paths))}
	for i := 0; i < len(p.Paths) && maxBytes >= 0; i++ {
		if i < p.Single {
			row.Values[i] = r.first(p.Paths[i])
		} else {
			row.Values[i] = read(p.Paths[i])
		}
		maxBytes -= int64(len(row.Values[i].Str))
	}
	switch {
	case !p.All:
	case o.Type() == json.TypeID:
		row.All = []string{"$", read("$").String()}
	default:
		var digits [20]byte
		row.All = make([]string, 0, 2*o.Len())
		hash.Each(&r.clock, o, func(field, value ds.Elem) bool {
			row.All = append(row.All, string(field.Text(digits[:])))
			row.All = append(row.All, string(value.Text(digits[:])))
			return true
		})
	}
	row.Err = r.err
	return row
}

// Bytes estimates the memory that r takes.
func (r *Row) Bytes() int64 {
	n := 64 + 56*len(r.Values) + 16*len(r.All)
	for i := range r.Values {
		n += len(r.Values[i].Str)
	}
	for _, s := range r.All {
		n += len(s)
	}
	return int64(n)
}

// first returns the first value at a path, as replies show it.
func (r *reader) first(path string) expr.Value {
	values := r.values(path)
	if len(values) == 0 {
		return expr.Value{}
	}
	text := values[0]
	if r.o.Type() == json.TypeID {
		switch values[0][0] {
		case '"':
			return expr.Str(string(json.Unquote(values[0])))
		case 't':
			text = []byte("1")
		case 'f':
			text = []byte("0")
		case 'n':
			return expr.Value{Kind: expr.Null}
		}
		if r.typed && text[0] != '[' && text[0] != '{' {
			return expr.SpeltNum(string(text))
		}
	}
	return expr.Str(string(text))
}

func (r *reader) array(path string) expr.Value {
	values := r.values(path)
	if len(values) == 0 {
		return expr.Value{}
	}
	return expr.Str("[" + string(bytes.Join(values, []byte{','})) + "]")
}
