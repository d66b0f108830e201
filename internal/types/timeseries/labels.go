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
	values [][]byte // sorted; nil: any
	has    bool
}

// selects reports whether t names the values that a series must have one of, so that the index can find the series.
func (t *term) selects() bool { return t.has && t.values != nil }

func (t *term) holds(l labels) bool {
	for name, value := range l.all {
		if !bytes.Equal(name, t.name) {
			continue
		}
		if _, listed := slices.BinarySearchFunc(t.values, value, bytes.Compare); listed || t.values == nil {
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
	return f.normalised(), ""
}

// normalised sorts the values of each term, and joins the terms that exclude values of one label. So a long filter costs
// little more for each series than a short one.
func (f filter) normalised() (joined filter) {
	excluding := map[string]int{}
	for _, t := range f {
		if !t.has && t.values != nil {
			if i, ok := excluding[string(t.name)]; ok {
				joined[i].values = append(joined[i].values, t.values...)
				continue
			}
			excluding[string(t.name)] = len(joined)
		}
		joined = append(joined, t)
	}
	for i, t := range joined {
		slices.SortFunc(t.values, bytes.Compare)
		joined[i].values = slices.CompactFunc(t.values, bytes.Equal)
	}
	return joined
}

// tags returns the tags of each term that the index can find series by.
func (f filter) tags() (groups [][]uint64) {
	for _, t := range f {
		if t.selects() {
			tags := make([]uint64, len(t.values))
			for i, value := range t.values {
				tags[i] = tagOf(t.name, value)
			}
			groups = append(groups, tags)
		}
	}
	return groups
}

func (f filter) matches(o *store.Obj) bool {
	if o.Type() != TypeID {
		return false
	}
	s := open(o)
	return !slices.ContainsFunc(f, func(t term) bool { return !t.holds(s.labels()) })
}
