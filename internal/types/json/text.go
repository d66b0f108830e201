package json

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
)

// The functions in this file work on canonical text, which the parser has produced: valid JSON without
// white space, in which strings escape only what they must and no object has a name twice.

// kind is the type of a value.
type kind uint8

const (
	kindNull kind = iota
	kindBool
	kindNumber
	kindString
	kindArray
	kindObject
)

var kindNames = [...]string{"null", "boolean", "number", "string", "array", "object"}

// kindOf returns the kind of the value that begins with c.
func kindOf(c byte) kind {
	switch c {
	case 'n':
		return kindNull
	case 't', 'f':
		return kindBool
	case '"':
		return kindString
	case '[':
		return kindArray
	case '{':
		return kindObject
	}
	return kindNumber
}

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// zeroBytes has the high bit of x's first zero byte set, and of none before it.
func zeroBytes(x uint64) uint64 { return (x - ones) &^ x & highs }

// stringEnd returns the position after the string whose opening quote is b[i].
func stringEnd(b []byte, i int) int {
	for i++; ; i++ {
		for ; i+8 <= len(b); i += 8 {
			x := binary.LittleEndian.Uint64(b[i:])
			if m := zeroBytes(x^'"'*ones) | zeroBytes(x^'\\'*ones); m != 0 {
				i += bits.TrailingZeros64(m) / 8
				break
			}
		}
		switch b[i] {
		case '"':
			return i + 1
		case '\\':
			i++
		}
	}
}

// appendEscaped appends s as it stands between the quotes of a string.
func appendEscaped(dst, s []byte, valkey bool) []byte {
	hex := "0123456789abcdef"
	if valkey {
		hex = "0123456789ABCDEF"
	}
	for _, c := range s {
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if i := bytes.IndexByte([]byte(escapedBytes), c); i >= 0 {
			dst = append(dst, '\\', escapeLetters[i])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	return dst
}

const (
	escapeLetters = `"\bfnrt`
	escapedBytes  = "\"\\\b\f\n\r\t"
)

func appendQuoted(dst, s []byte, valkey bool) []byte {
	return append(appendEscaped(append(dst, '"'), s, valkey), '"')
}

// unquote returns the content of a string. It is a view of text unless that has escapes.
func unquote(text []byte) []byte {
	text = text[1 : len(text)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '\\' {
			if i++; text[i] == 'u' {
				n, _ := strconv.ParseUint(string(text[i+1:i+5]), 16, 8)
				c, i = byte(n), i+4
			} else {
				c = escapedBytes[bytes.IndexByte([]byte(escapeLetters), text[i])]
			}
		}
		out = append(out, c)
	}
	return out
}

// contentBytes returns the length of a string's content, given the text between its quotes.
func contentBytes(escaped []byte) (n int) {
	for {
		i := bytes.IndexByte(escaped, '\\')
		if i < 0 {
			return n + len(escaped)
		}
		if n += i + 1; escaped[i+1] == 'u' {
			i += 4
		}
		escaped = escaped[i+2:]
	}
}

// measure returns how deeply a value's arrays and objects are nested, and how many values they hold.
func measure(text []byte) (depth, values int) {
	for i, level := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = stringEnd(text, i) - 1
		case '[', '{':
			if level++; !isCloser(text[i+1]) {
				values++
			}
			depth = max(depth, level)
		case ']', '}':
			level--
		case ',':
			values++
		}
	}
	return depth, values
}

func isCloser(c byte) bool { return c == ']' || c == '}' }

// equal compares two values. The order of members does not matter.
func equal(a, b []byte, numbers numberRule) bool {
	k := kindOf(a[0])
	switch {
	case bytes.Equal(a, b):
		return true
	case k != kindOf(b[0]):
		return false
	case k == kindNumber:
		x, y := numbers.parse(a), numbers.parse(b)
		return x.compare(y) == 0 && (numbers != byValueAndKind || x.integer == y.integer)
	case k < kindArray, numbers == byValueAndKind && len(b) > 2*len(a): // only -0.0 is longer than a value of its kind that it equals
		return false
	}
	da, db := flatDoc(a), flatDoc(b)
	count, _ := db.count(node{})
	if n, _ := da.count(node{}); n != count {
		return false
	}
	var members []int32 // where those of b begin, in the order of their names
	name := func(pos int32) []byte { return b[pos:stringEnd(b, int(pos))] }
	if k == kindObject {
		members = make([]int32, 0, count)
		for n := range db.children(node{}) {
			members = append(members, int32(n.member))
		}
		slices.SortFunc(members, func(x, y int32) int { return bytes.Compare(name(x), name(y)) })
	}
	other, _ := db.element(node{}, 0)
	for n := range da.children(node{}) {
		if k == kindObject {
			i, ok := slices.BinarySearchFunc(members, da.name(n), func(pos int32, want []byte) int { return bytes.Compare(name(pos), want) })
			if !ok {
				return false
			}
			other = db.child(int(members[i]), 1, true)
		}
		if !equal(da.value(n), db.value(other), numbers) {
			return false
		}
		if k == kindArray {
			other, _ = db.next(other)
		}
	}
	return true
}

// style is the white space of JSON.GET.
type style struct{ indent, newline, space []byte }

func (s *style) plain() bool { return len(s.indent)+len(s.newline)+len(s.space) == 0 }

// length returns the length of text with white space. It stops counting beyond maxDocument.
func (s *style) length(text []byte) int {
	n, level := len(text), 0
	for i := 0; i < len(text) && n <= maxDocument; i++ {
		switch text[i] {
		case '"':
			i = stringEnd(text, i) - 1
			continue
		case '[', '{':
			if isCloser(text[i+1]) {
				i++
				continue
			}
			level++
		case ']', '}':
			level--
		case ',':
		case ':':
			n += len(s.space)
			continue
		default:
			continue
		}
		n += len(s.newline) + level*len(s.indent)
	}
	return n
}

// append appends text with white space.
func (s *style) append(out, text []byte) []byte {
	level := 0
	line := func() {
		out = append(out, s.newline...)
		for range level {
			out = append(out, s.indent...)
		}
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case '"':
			end := stringEnd(text, i)
			out, i = append(out, text[i:end]...), end-1
		case '[', '{':
			if out = append(out, c); isCloser(text[i+1]) {
				i++
				out = append(out, text[i])
			} else {
				level++
				line()
			}
		case ']', '}':
			level--
			line()
			out = append(out, c)
		case ',':
			out = append(out, c)
			line()
		case ':':
			out = append(append(out, c), s.space...)
		default:
			out = append(out, c)
		}
	}
	return out
}
