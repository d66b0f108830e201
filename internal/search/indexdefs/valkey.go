package indexdefs

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/skeindb/skein/internal/search/schema"
)

// readValkey reads the definitions of valkey-search: the oldest version that can read them, a count, and that many
// sections. A section is a protobuf message, followed by supplements with the index's content. Those are skipped.
func readValkey(in *items, encoding int) (found Set, err error) {
	if encoding != 1 {
		return nil, fmt.Errorf("the definitions of valkey-search have encoding %d, and only 1 is known", encoding)
	}
	in.bits()
	for range in.count() {
		section := in.message(next[string](in))
		if len(section.strings[3]) > 0 {
			if r := valkeyIndex(section.child(3)); in.err == nil {
				found = append(found, r)
			}
		}
		for n := section.numbers[2]; n > 0 && in.err == nil; n-- {
			next[string](in) // the header
			for next[string](in) != "" {
			}
		}
	}
	return found, in.err
}

func valkeyIndex(m message) *Record {
	x := &schema.Index{Name: m.text(1), Prefixes: m.strings[2], JSON: m.numbers[3] == 2, Language: "english", Score: 1, StopWords: m.strings[11]}
	for _, attribute := range m.strings[6] {
		f := valkeyField(m.in.message(attribute))
		x.Fields, x.CustomStopWords = append(x.Fields, f), x.CustomStopWords || f.Type == schema.Text
	}
	return &Record{Def: x, DB: m.number(8)}
}

func valkeyField(attribute message) schema.Field {
	f := schema.Field{Name: attribute.text(1), Path: attribute.text(2)}
	switch kind := attribute.child(3); {
	case kind.has(1):
		m, v := kind.child(1), &f.Vector
		if m.has(6) {
			*v = schema.DefaultHNSW()
			hnsw := m.child(6)
			v.M, v.EFConstruction, v.EFRuntime = cmp.Or(hnsw.number(1), v.M), cmp.Or(hnsw.number(2), v.EFConstruction), cmp.Or(hnsw.number(3), v.EFRuntime)
		}
		if f.Type, v.Dim, v.Metric = schema.Vector, m.number(1), schema.Metric(m.number(3)-1); v.Metric > schema.Cosine {
			m.in.fail(errDamaged)
		}
		if m.number(4) > 1 {
			m.in.fail(schema.Unsupported("An element type other than FLOAT32 in a file of Valkey"))
		}
	case kind.has(2):
		f.Type = schema.Numeric
	case kind.has(3):
		m := kind.child(3)
		f.Type, f.Separator, f.CaseSensitive = schema.Tag, (m.text(1) + ",")[0], m.number(2) != 0
	case kind.has(4):
		m := kind.child(4)
		f.Type, f.SuffixTrie, f.NoStem, f.Weight = schema.Text, m.number(1) != 0, m.number(2) != 0, cmp.Or(math.Float64frombits(m.numbers[3]), 1)
	default:
		kind.in.fail(errDamaged)
	}
	return f
}

// message is a protobuf message, by the numbers of its fields.
type message struct {
	in      *items // takes errors
	numbers map[uint64]uint64
	strings map[uint64][]string
}

func (m message) has(field uint64) bool      { return len(m.strings[field]) > 0 }
func (m message) number(field uint64) int    { return int(min(m.numbers[field], math.MaxInt32)) }
func (m message) text(field uint64) string   { return cmp.Or(m.strings[field]...) }
func (m message) child(field uint64) message { return m.in.message(m.text(field)) }

func (in *items) message(encoded string) message {
	m, b := message{in, map[uint64]uint64{}, map[uint64][]string{}}, []byte(encoded)
	take := func(n uint64) (taken []byte) {
		if n > uint64(len(b)) {
			in.fail(errDamaged)
			return make([]byte, 8)
		}
		taken, b = b[:n], b[n:]
		return taken
	}
	varint := func() uint64 {
		v, n := binary.Uvarint(b)
		take(uint64(cmp.Or(n, -1)))
		return v
	}
	for len(b) > 0 && in.err == nil {
		tag := varint()
		switch field := tag >> 3; tag & 7 {
		case 0:
			m.numbers[field] = varint()
		case 1:
			m.numbers[field] = binary.LittleEndian.Uint64(take(8))
		case 2:
			m.strings[field] = append(m.strings[field], string(take(varint())))
		case 5:
			m.numbers[field] = math.Float64bits(float64(math.Float32frombits(binary.LittleEndian.Uint32(take(4)))))
		default:
			in.fail(errDamaged)
		}
	}
	return m
}
