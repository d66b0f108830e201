package expr

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values. A Missing one is left out of replies, while Null is shown.
const (
	Missing Kind = iota
	Null
	Number
	String
	List
)

// A Value is a cell of a row, or the result of an expression.
type Value struct {
	Kind Kind
	Num  float64
	Str  string // of a Number: how its document spells it, if it is from one
	List []Value
}

var null = Value{Kind: Null}

// Num returns a number.
func Num(x float64) Value { return Value{Kind: Number, Num: x} }

// SpeltNum returns a number that replies show as it is written, because it may have more digits than they usually do.
func SpeltNum(text string) Value {
	x, _ := strconv.ParseFloat(text, 64)
	return Value{Kind: Number, Num: x, Str: text}
}

// is reports whether a function may take v for a kind. A number from a document also serves as its text.
func (v Value) is(k Kind) bool { return v.Kind == k || k == String && v.Str != "" }

// identity returns the text that tells v from other values. Only very large numbers need one.
func (v Value) identity() string {
	if v.Kind == Number && math.Abs(v.Num) < 1<<53 {
		return ""
	}
	return v.String()
}

// Str returns a string.
func Str(s string) Value { return Value{Kind: String, Str: s} }

func boolean(b bool) Value {
	if b {
		return Num(1)
	}
	return Num(0)
}

// IsNull reports whether v is Null or Missing.
func (v Value) IsNull() bool { return v.Kind <= Null }

// True reports whether v is neither null, zero nor empty.
func (v Value) True() bool { return v.Num != 0 || v.Kind == String && v.Str != "" || len(v.List) > 0 }

// Float returns a number, or the number that a string spells. The empty string is 0.
func (v Value) Float() (_ float64, ok bool) {
	if v.Kind != String || v.Str == "" {
		return v.Num, v.Kind == Number || v.Kind == String
	}
	x, err := strconv.ParseFloat(v.Str, 64)
	return x, err == nil && !strings.Contains(v.Str, "_")
}

// String returns a number or a string as it stands in replies, and "" for other kinds.
func (v Value) String() string {
	if v.Kind == Number && v.Str == "" {
		return FormatNumber(v.Num)
	}
	return v.Str
}

// FormatNumber writes integers in full, and other numbers with 12 significant digits.
func FormatNumber(x float64) string {
	switch {
	case x == math.Trunc(x) && math.Abs(x) < 1<<63:
		return strconv.FormatInt(int64(x), 10)
	case math.IsInf(x, 1):
		return "inf"
	}
	return strings.ToLower(strconv.FormatFloat(x, 'g', 12, 64))
}

// Compare orders any two values for sorting: by kind, then by content.
func Compare(a, b Value) int {
	return cmp.Or(cmp.Compare(max(a.Kind, Null), max(b.Kind, Null)), cmp.Compare(a.Num, b.Num), strings.Compare(a.identity(), b.identity()),
		slices.CompareFunc(a.List, b.List, Compare))
}

// AppendKey appends bytes that are the same just for equal values. No key is a prefix of another.
func (v Value) AppendKey(dst []byte) []byte {
	dst = append(dst, byte(max(v.Kind, Null)))
	if v.Kind == Number {
		return append(append(strconv.AppendFloat(dst, v.Num+0, 'b', -1, 64), v.identity()...), 0) // adding 0 turns -0 into 0
	}
	dst = append(binary.AppendUvarint(dst, uint64(len(v.Str)+len(v.List))), v.Str...)
	for _, e := range v.List {
		dst = e.AppendKey(dst)
	}
	return dst
}

// Bytes returns about how much memory v takes.
func (v Value) Bytes() int {
	n := 56 + len(v.Str)
	for _, e := range v.List {
		n += e.Bytes()
	}
	return n
}
