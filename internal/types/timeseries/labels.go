package timeseries

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/data/store"
)

// labels are names and values in turn, each after its length as a varint.
type labels []byte

func (l labels) with(name, value []byte) labels { return appendField(appendField(l, name), value) }

func appendField(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

// cutField is the reverse of appendField. ok is false if b has no whole field.
func cutField(b []byte) (field, rest []byte, ok bool) {
	n, at := binary.Uvarint(b)
	if at <= 0 || n > uint64(len(b)-at) {
		return nil, nil, false
	}
	return b[at : at+int(n)], b[at+int(n):], true
}

func (l labels) all(yield func(name, value []byte) bool) {
	for {
		name, rest, _ := cutField(l)
		value, rest, ok := cutField(rest)
		if l = rest; !ok || !yield(name, value) {
			return
		}
	}
}

func (l labels) count() (n int) {
	for range l.all {
		n++
	}
	return n
}

// tagOf returns the hash under which the store's index has a label.
func tagOf(name, value []byte) uint64 {
	return bits.RotateLeft64(store.Hash(name), 21) + store.Hash(value)
}

// term is one condition on the labels of a series:
//
//	name=value   name=(a,b)    it has the label with one of the values
//	name!=value  name!=(a,b)   it does not
//	name=                      it has no label of that name
//	name!=                     it has one
type term struct {
	name   []byte
	values [][]byte // nil: any
	has    bool
}

// selects reports whether t names the values that a series must have one of, so that the index can find the series.
func (t *term) selects() bool { return t.has && t.values != nil }

func (t *term) holds(l labels) bool {
	for name, value := range l.all {
		if bytes.Equal(name, t.name) && (t.values == nil || slices.ContainsFunc(t.values, func(v []byte) bool { return bytes.Equal(v, value) })) {
			return t.has
		}
	}
	return !t.has
}

func parseTerm(text []byte) (t term, ok bool) {
	name, value, negated := bytes.Cut(text, []byte("!="))
	if !negated {
		if name, value, ok = bytes.Cut(text, []byte("=")); !ok {
			return t, false
		}
	}
	t = term{name: name, has: !negated}
	switch list, isList := bytes.CutPrefix(value, []byte("(")); {
	case len(value) == 0:
		t.has = negated
	case !isList:
		t.values = [][]byte{value}
	case string(list) == ")":
		t.values = [][]byte{}
	default:
		if list, ok = bytes.CutSuffix(list, []byte(")")); !ok {
			return t, false
		}
		t.values = bytes.Split(list, []byte(","))
	}
	return t, len(name) > 0 && !slices.ContainsFunc(t.values, func(v []byte) bool { return len(v) == 0 })
}

// filter is terms that must all hold.
type filter []term

func parseFilter(args [][]byte) (f filter, errText string) {
	for _, arg := range args {
		t, ok := parseTerm(arg)
		if !ok {
			return nil, "ERR TSDB: failed parsing labels"
		}
		f = append(f, t)
	}
	if !slices.ContainsFunc(f, func(t term) bool { return t.selects() }) {
		return nil, "ERR TSDB: please provide at least one matcher"
	}
	return f, ""
}

// each visits the series of db that match, some perhaps twice. It reads only those that the most selective term finds.
func (f filter) each(db *store.DB, visit func(o *store.Obj)) {
	var best *term
	var fewest int
	for i, t := range f {
		n := 0
		for _, value := range t.values {
			n += db.Tagged(tagOf(t.name, value))
		}
		if t.selects() && (best == nil || n < fewest) {
			best, fewest = &f[i], n
		}
	}
	seen := map[uint64]bool{}
	for _, value := range best.values {
		tag := tagOf(best.name, value)
		if seen[tag] {
			continue
		}
		seen[tag] = true
		db.EachTagged(tag, func(o *store.Obj) {
			if o.Type() != TypeID {
				return
			}
			if s := open(o); !slices.ContainsFunc(f, func(t term) bool { return !t.holds(s.labels()) }) {
				visit(o)
			}
		})
	}
}
