package explorer

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
)

// showVector returns the first elements of a vector, and its length.
func showVector(dimensions int, element func(i int) string) string {
	const shown = 4
	var parts []string
	for i := range min(dimensions, shown) {
		parts = append(parts, element(i))
	}
	if dimensions > shown {
		parts = append(parts, fmt.Sprintf("… (%d dimensions)", dimensions))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

type elementType struct {
	bytes int
	read  func([]byte) float64
}

// elementTypes are the types of VECTOR fields.
var elementTypes = map[string]elementType{
	"FLOAT64":  {8, func(b []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(b)) }},
	"FLOAT32":  {4, func(b []byte) float64 { return fromBits(binary.LittleEndian.Uint32(b)) }},
	"BFLOAT16": {2, func(b []byte) float64 { return fromBits(uint32(binary.LittleEndian.Uint16(b)) << 16) }},
	"FLOAT16": {2, func(b []byte) float64 {
		const scale = 0x1p112 // the difference between the exponent biases of float32 and float16
		half := uint32(binary.LittleEndian.Uint16(b))
		return fromBits(half&0x8000<<16|half&0x7fff<<13) * scale
	}},
	"INT8":  {1, func(b []byte) float64 { return float64(int8(b[0])) }},
	"UINT8": {1, func(b []byte) float64 { return float64(b[0]) }},
}

func fromBits(bits uint32) float64 { return float64(math.Float32frombits(bits)) }

// vectorFields are the fields of a hash that an index takes for vectors.
type vectorFields map[string]vectorField

type vectorField struct {
	elementType
	dimensions int
}

// add takes the fields from a reply to FT.INFO.
func (all vectorFields) add(info map[string]resp.Reply) {
	for _, attribute := range info["attributes"].Elems {
		f := prompt.Fields(attribute)
		if t, ok := elementTypes[f["data_type"].Text()]; ok {
			all[f["identifier"].Text()] = vectorField{t, int(f["dim"].Int)}
		}
	}
}

// vectorsOfKey asks the first few indexes. It finds nothing if the server or the user lacks the commands.
func (l *link) vectorsOfKey(key string) vectorFields {
	const asked = 32
	all := vectorFields{}
	names, _ := l.do("FT._LIST")
	for _, name := range names.Elems[:min(len(names.Elems), asked)] {
		v, err := l.do("FT.INFO", name.Text())
		if err != nil {
			break
		}
		info := prompt.Fields(v)
		if slices.ContainsFunc(texts(prompt.Fields(info["index_definition"])["prefixes"]), func(p string) bool { return strings.HasPrefix(key, p) }) {
			all.add(info)
		}
	}
	return all
}

// abridge replaces the vectors in a flat list of fields and values with their first numbers.
func (all vectorFields) abridge(pairs []resp.Reply) {
	for i := 1; i < len(pairs); i += 2 {
		data := pairs[i].Str
		if f, ok := all[pairs[i-1].Text()]; ok && len(data) == f.dimensions*f.bytes {
			pairs[i].Str = []byte(showVector(f.dimensions, func(j int) string { return strconv.FormatFloat(f.read(data[j*f.bytes:]), 'g', 4, 64) }))
		}
	}
}

var longJSONVector = regexp.MustCompile(`\[(?:[-+.0-9eE]+,){16,}[-+.0-9eE]+\]`)

// abridgeOthers does the same for long arrays of numbers in JSON, and replaces long binary values with their size.
func abridgeOthers(pairs []resp.Reply) {
	const shortBinary = 32
	for i := 1; i < len(pairs); i += 2 {
		if data := pairs[i].Str; len(data) > shortBinary && isBinary(data) {
			pairs[i].Str = fmt.Appendf(nil, "(%d bytes of binary data)", len(data))
		} else {
			pairs[i].Str = longJSONVector.ReplaceAllFunc(data, func(array []byte) []byte {
				numbers := strings.Split(string(array[1:len(array)-1]), ",")
				return []byte(showVector(len(numbers), func(j int) string { return numbers[j] }))
			})
		}
	}
}

func isBinary(data []byte) bool { return !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 }
