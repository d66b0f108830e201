package json

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxStoredDepth is how deeply arrays and objects may be nested in files and from primaries, which do not always
// keep their limit. For clients, json.max-path-limit applies.
const maxStoredDepth = 1024

// parser checks JSON text and makes it canonical. Most input is canonical already, so it copies
// nothing until it finds something to change.
type parser struct {
	valkey   bool       // numbers keep their text
	anyBytes bool       // strings need not be UTF-8, which Valkey never demands
	limit    int        // of depth
	floats   *precision // arrays of numbers are rounded to it, unless it is nil

	in      []byte
	out     []byte // the result for in[:from]
	from    int
	deepest int
	names   []uint64 // hashes of the names in the objects that are open
	fault   string
	faultAt int
}

const faultDepth = "recursion limit exceeded"

// parse returns the canonical form of text, which may be text itself or a buffer that the next call
// reuses, and its depth. If text is not valid it returns nil.
func (p *parser) parse(text []byte) (canonical []byte, depth int) {
	p.in, p.out, p.from, p.deepest, p.names = text, p.out[:0], 0, 0, p.names[:0]
	i := p.value(p.space(0), 0)
	if i >= 0 && p.space(i) < len(text) {
		i = p.fail(i, "trailing characters")
	}
	switch {
	case i < 0:
		return nil, 0
	case p.from == 0:
		return text, p.deepest
	}
	p.flush(len(text))
	return p.out, p.deepest
}

// errorReply describes why parse has failed.
func (p *parser) errorReply() string {
	switch {
	case p.valkey && p.fault == faultDepth:
		return errDepth.valkey
	case p.valkey:
		return "SYNTAXERR Failed to parse JSON string due to syntax error"
	}
	before := p.in[:min(p.faultAt+1, len(p.in))]
	return fmt.Sprintf("ERR %s at line %d column %d", p.fault, 1+bytes.Count(before, []byte{'\n'}), len(before)-1-bytes.LastIndexByte(before, '\n'))
}

func (p *parser) fail(i int, fault string) int {
	if p.fault, p.faultAt = fault, i; i >= len(p.in) {
		p.fault = "EOF while parsing a value"
	}
	return -1
}

// flush copies the input before position i to the output.
func (p *parser) flush(i int) { p.out, p.from = append(p.out, p.in[p.from:i]...), i }

// drop leaves in[i:end] out. The caller may append a replacement to the output.
func (p *parser) drop(i, end int) {
	p.flush(i)
	p.from = end
}

// outPos returns where position i of the input will be in the output.
func (p *parser) outPos(i int) int { return len(p.out) + i - p.from }

func (p *parser) at(i int) byte {
	if uint(i) < uint(len(p.in)) {
		return p.in[i]
	}
	return 0
}

// space skips white space.
func (p *parser) space(i int) int {
	if p.at(i) > ' ' {
		return i
	}
	return p.dropSpace(i)
}

func (p *parser) dropSpace(i int) int {
	end := i
	for c := p.at(end); c == ' ' || c == '\n' || c == '\t' || c == '\r'; c = p.at(end) {
		end++
	}
	if end > i {
		p.drop(i, end)
	}
	return end
}

// value reads the value at position i and returns the position after it, or -1. So do the next methods.
func (p *parser) value(i, depth int) int {
	switch p.at(i) {
	case '"':
		return p.string(i)
	case '{', '[':
		if p.deepest = max(p.deepest, depth+1); depth >= p.limit {
			return p.fail(i, faultDepth)
		}
		if p.in[i] == '{' {
			return p.object(i, depth+1)
		}
		return p.array(i, depth+1)
	case 't':
		return p.word(i, "true")
	case 'f':
		return p.word(i, "false")
	case 'n':
		return p.word(i, "null")
	}
	return p.number(i)
}

func (p *parser) word(i int, word string) int {
	if end := i + len(word); end <= len(p.in) && string(p.in[i:end]) == word {
		return end
	}
	return p.fail(i, "expected ident")
}

func (p *parser) array(i, depth int) int {
	start, numbers := p.outPos(i), p.floats != nil
	if i++; p.at(i) <= ' ' { // space is not inlined
		i = p.dropSpace(i)
	}
	if p.at(i) == ']' {
		return i + 1
	}
	for {
		numbers = numbers && kindOf(p.at(i)) == kindNumber
		if w := window(p.in, i); w == nil || w[0] != '"' {
			i = p.value(i, depth)
		} else if n := plainBytes(binary.LittleEndian.Uint64(w[1:])); w[n+1] == '"' {
			i += n + 2
		} else {
			i = p.stringFrom(i + 1 + n)
		}
		if i < 0 {
			return i
		}
		if p.at(i) <= ' ' {
			i = p.dropSpace(i)
		}
		switch p.at(i) {
		case ',':
			if i++; p.at(i) <= ' ' {
				i = p.dropSpace(i)
			}
		case ']':
			if numbers {
				return p.round(start, i+1)
			}
			return i + 1
		default:
			return p.fail(i, "expected `,` or `]`")
		}
	}
}

// round rounds the array of numbers that begins at start in the output and ends at end in the input.
func (p *parser) round(start, end int) int {
	p.flush(end)
	list := bytes.Clone(p.out[start+1 : len(p.out)-1])
	p.out = p.out[:start+1]
	for text := range bytes.SplitSeq(list, []byte{','}) {
		var ok bool
		if p.out, ok = p.floats.append(p.out, parseNumber(text).f); !ok {
			return p.fail(end-1, "value out of range for "+strings.ToUpper(p.floats.name))
		}
		p.out = append(p.out, ',')
	}
	p.out[len(p.out)-1] = ']'
	return end
}

func (p *parser) object(i, depth int) int {
	start, first := p.outPos(i), len(p.names)
	if i++; p.at(i) <= ' ' {
		i = p.dropSpace(i)
	}
	if p.at(i) == '}' {
		return i + 1
	}
	// Most of the time goes here, so short names and strings, small numbers and missing spaces need no calls.
	var seen, twice uint64 // a bit for each name's hash
	for in := p.in; ; {
		hash := uint64(0)
		if w := window(in, i); w != nil && w[0] == '"' {
			x := binary.LittleEndian.Uint64(w[1:])
			if n := plainBytes(x); n < 8 && w[n+1] == '"' && w[n+2] == ':' {
				hash, i = hashShort(x&(1<<(8*n)-1)), i+n+3
			}
		}
		if hash == 0 {
			if i, hash = p.name(i); i < 0 {
				return i
			}
		}
		p.names, seen, twice = append(p.names, hash), seen|1<<(hash>>58), twice|seen&(1<<(hash>>58))
		switch w := window(in, i); {
		case w != nil && w[0] == '"':
			if n := plainBytes(binary.LittleEndian.Uint64(w[1:])); w[n+1] == '"' {
				i += n + 2
			} else {
				i = p.stringFrom(i + 1 + n)
			}
		case w != nil && w[0]-'0' <= 9:
			if n := shortNumber(w); n > 0 {
				i += n
			} else {
				i = p.number(i)
			}
		case w != nil && w[0] > ' ':
			i = p.value(i, depth)
		default:
			i = p.value(p.space(i), depth)
		}
		if i < 0 {
			return i
		} else if i+1 < len(in) && in[i] == ',' && in[i+1] == '"' {
			i++
			continue
		}
		if p.at(i) <= ' ' {
			i = p.dropSpace(i)
		}
		switch p.at(i) {
		case ',':
			i = p.space(i + 1)
		case '}':
			if twice != 0 && hasDuplicate(p.names[first:]) {
				p.flush(i + 1)
				p.out = append(p.out[:start], withoutDuplicates(p.out[start:])...)
			}
			p.names = p.names[:first]
			return i + 1
		default:
			return p.fail(i, "expected `,` or `}`")
		}
	}
}

// name reads the name of a member and the colon. It also returns the name's hash.
func (p *parser) name(i int) (end int, hash uint64) {
	if p.at(i) != '"' {
		return p.fail(i, "key must be a string"), 0
	}
	start, startOut := i, p.outPos(i)
	if i = p.string(i); i < 0 {
		return i, 0
	}
	if p.from <= start {
		hash = hashName(p.in[start:i])
	} else {
		p.flush(i)
		hash = hashName(p.out[startOut:])
	}
	if i = p.space(i); p.at(i) != ':' {
		return p.fail(i, "expected `:`"), 0
	}
	return i + 1, hash
}

// window returns the 16 bytes from position i, or nil near the end.
func window(in []byte, i int) *[16]byte {
	if i+16 > len(in) {
		return nil
	}
	return (*[16]byte)(in[i:])
}

// plainBytes returns how many of the eight bytes of x come before the first that needs attention in a string:
// a quote, a backslash, a control character, or one that is not ASCII.
func plainBytes(x uint64) int {
	// Flipping bit 1 makes the quote a space and keeps the control characters below it.
	return bits.TrailingZeros64((((x^2*ones)-'!'*ones)|((x^'\\'*ones)-ones)|x)&highs) >> 3
}

// shortNumber returns the length of the number that w begins with, if that is unsigned, short and canonical. Otherwise it returns 0.
func shortNumber(w *[16]byte) int {
	n := 1
	for n < 7 && w[n]-'0' <= 9 && w[0] != '0' {
		n++
	}
	if point := n; w[n] == '.' && w[0] != '0' {
		for n++; n < 15 && w[n]-'0' <= 9; {
			n++
		}
		if n == point+1 || w[n-1] == '0' {
			return 0
		}
	}
	if w[n] != ',' && w[n] != '}' {
		return 0
	}
	return n
}

const hashPrime = 0x9e3779b97f4a7c15

// hashShort is hashName for the bytes of a name that has fewer than eight. It is never 0.
func hashShort(x uint64) uint64 { return (x + 1) * hashPrime }

// hashName is a quick hash of a quoted name. A collision only costs time in proportion to the text.
func hashName(b []byte) uint64 {
	if len(b) < 10 {
		var x uint64
		for _, c := range slices.Backward(b[1 : len(b)-1]) {
			x = x<<8 | uint64(c)
		}
		return hashShort(x)
	}
	h := uint64(len(b))
	for i := 0; i+8 < len(b); i += 8 {
		h = bits.RotateLeft64((h^binary.LittleEndian.Uint64(b[i:]))*hashPrime, 29)
	}
	return (h ^ binary.LittleEndian.Uint64(b[len(b)-8:])) * hashPrime
}

// hasDuplicate may reorder hashes.
func hasDuplicate(hashes []uint64) bool {
	if len(hashes) > 64 {
		slices.Sort(hashes)
		return len(slices.Compact(hashes)) < len(hashes)
	}
	var seen [4]uint64
	for i, h := range hashes {
		word, bit := &seen[h>>62], uint64(1)<<(h>>56&63)
		if *word&bit != 0 && slices.Contains(hashes[:i], h) {
			return true
		}
		*word |= bit
	}
	return false
}

// withoutDuplicates returns an object in which each name has its first position and its last value.
func withoutDuplicates(object []byte) []byte {
	d, places := flatDoc(object), map[string]int{}
	var members [][]byte
	for n := range d.children(node{}) {
		member := object[n.member:d.end(n)]
		if i, ok := places[string(d.name(n))]; ok {
			members[i] = member
		} else {
			places[string(d.name(n))], members = len(members), append(members, member)
		}
	}
	return slices.Concat([]byte{'{'}, bytes.Join(members, []byte{','}), []byte{'}'})
}

func (p *parser) string(i int) int { return p.stringFrom(i + 1) }

// stringFrom reads the rest of a string.
func (p *parser) stringFrom(i int) int {
	for in := p.in; ; {
		for ; i+8 <= len(in); i += 8 {
			if n := plainBytes(binary.LittleEndian.Uint64(in[i:])); n < 8 {
				i += n
				break
			}
		}
		switch c := p.at(i); {
		case c == '"':
			return i + 1
		case c == '\\':
			if i = p.escape(i); i < 0 {
				return i
			}
		case c < ' ':
			return p.fail(i, "control character found while parsing a string")
		case c < utf8.RuneSelf || p.valkey || p.anyBytes:
			i++
		default:
			for p.at(i) >= utf8.RuneSelf {
				_, n := utf8.DecodeRune(in[i:])
				if n == 1 {
					return p.fail(i, "invalid unicode code point")
				}
				i += n
			}
		}
	}
}

func (p *parser) escape(i int) int {
	switch c := p.at(i + 1); {
	case strings.IndexByte(escapeLetters, c) >= 0:
		return i + 2
	case c == '/':
		p.drop(i, i+1)
		return i + 2
	}
	r, end := p.codeUnit(i), i+6
	if utf16.IsSurrogate(r) {
		if r, end = utf16.DecodeRune(r, p.codeUnit(end)), end+6; r == utf8.RuneError {
			r = -1
		}
	}
	if r < 0 {
		return p.fail(i+1, "invalid escape")
	}
	var text [utf8.UTFMax]byte
	p.drop(i, end)
	p.out = appendEscaped(p.out, utf8.AppendRune(text[:0], r), p.valkey)
	return end
}

// codeUnit returns the value of the \u escape at position i, or -1.
func (p *parser) codeUnit(i int) rune {
	if i+6 > len(p.in) || p.in[i] != '\\' || p.in[i+1] != 'u' {
		return -1
	}
	n, err := strconv.ParseUint(string(p.in[i+2:i+6]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}

func (p *parser) digits(i int) int {
	for i < len(p.in) && p.in[i]-'0' <= 9 {
		i++
	}
	return i
}

func (p *parser) number(start int) int {
	first := start
	if p.at(first) == '-' {
		first++
	}
	point := p.digits(first)
	if point == first {
		return p.fail(first, "expected value")
	} else if p.in[first] == '0' && point > first+1 {
		return p.fail(first+1, "invalid number")
	}
	fraction := point
	if p.at(point) == '.' {
		if fraction = p.digits(point + 1); fraction == point+1 {
			return p.fail(fraction, "invalid number")
		}
	}
	end := fraction
	if p.at(end)|0x20 == 'e' {
		digit := end + 1
		if c := p.at(digit); c == '+' || c == '-' {
			digit++
		}
		if end = p.digits(digit); end == digit {
			return p.fail(end, "invalid number")
		}
	}
	text := p.in[start:end]
	switch {
	case string(text) == "-0":
		if p.drop(start, end); p.valkey {
			p.out = append(p.out, '0')
		} else {
			p.out = append(p.out, "-0.0"...)
		}
		return end
	case end == point && (end-first <= 18 || parseNumber(text).integer):
		return end
	case end == fraction && end > point && end-first <= 16 && (p.in[end-1] != '0' || end == point+2) && !bytes.HasPrefix(p.in[first:end], []byte("0.00000")):
		return end // up to 15 digits are always the shortest form
	}
	f, _ := strconv.ParseFloat(string(text), 64)
	if math.IsInf(f, 0) {
		return p.fail(end-1, "number out of range")
	}
	if !p.valkey {
		p.drop(start, end)
		p.out = appendFloat(p.out, f, 64)
	}
	return end
}
