package lua

import (
	"math"
	"unsafe"
)

// Value is a Lua value in two words, so that numbers, booleans and existing strings need
// no allocation:
//
//	number    p = &numMark, n = the bits of the float64
//	string    p = its bytes, n = length<<kindBits | kindString
//	others    p = the object or nil, n = kind
//
// The zero Value is nil.
type Value struct {
	p unsafe.Pointer
	n uint64
}

type kind = uint64

const (
	kindNil kind = iota // nil and false are the two values that count as false
	kindFalse
	kindTrue
	kindString
	kindTable
	kindFunction
	kindThread
	kindData  // an object of the Go program
	kindLight // a mark that is equal only to itself
	kindCell  // a register with a variable that closures share; scripts never see it

	kindBits = 4
	kindMask = 1<<kindBits - 1
)

var numMark [16]byte

// The values of kinds that have only a few.
var (
	Nil   = Value{}
	False = Value{n: kindFalse}
	True  = Value{n: kindTrue}
	Null  = Value{n: kindLight} // what cjson and other libraries use for a missing value
)

// Number returns a number as a value.
func Number(f float64) Value { return Value{unsafe.Pointer(&numMark), math.Float64bits(f)} }

// Int returns an integer as a value.
func Int(i int) Value { return Number(float64(i)) }

// Bool returns a boolean as a value.
func Bool(b bool) Value {
	if b {
		return True
	}
	return False
}

// String returns a string as a value, which shares the bytes.
func String(s string) Value {
	return Value{unsafe.Pointer(unsafe.StringData(s)), uint64(len(s))<<kindBits | kindString}
}

// Bytes returns b as a string value. b must never change again.
func Bytes(b []byte) Value {
	return Value{unsafe.Pointer(unsafe.SliceData(b)), uint64(len(b))<<kindBits | kindString}
}

func tableValue(t *Table) Value       { return Value{unsafe.Pointer(t), kindTable} }
func functionValue(f *Function) Value { return Value{unsafe.Pointer(f), kindFunction} }
func threadValue(t *Thread) Value     { return Value{unsafe.Pointer(t), kindThread} }

func (v Value) isNumber() bool  { return v.p == unsafe.Pointer(&numMark) }
func (v Value) number() float64 { return math.Float64frombits(v.n) }

func (v Value) kind() kind {
	if v.isNumber() {
		return kindMask
	}
	return v.n & kindMask
}

func (v Value) isString() bool { return v.n&kindMask == kindString && !v.isNumber() }
func (v Value) str() string    { return unsafe.String((*byte)(v.p), int(v.n>>kindBits)) }
func (v Value) truth() bool    { return v.n > kindFalse || v.p != nil }

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.p == nil && v.n == kindNil }

// IsNull reports whether v is Null.
func (v Value) IsNull() bool { return v.p == nil && v.n == kindLight }

// Number returns the number v; ok is false if v is not one.
func (v Value) Number() (f float64, ok bool) {
	if v.isNumber() {
		return v.number(), true
	}
	return 0, false
}

// Str returns the string v; ok is false if v is not one.
func (v Value) Str() (s string, ok bool) {
	if v.isString() {
		return v.str(), true
	}
	return "", false
}

// Bool returns the boolean v; ok is false if v is not one.
func (v Value) Bool() (b, ok bool) {
	return v == True, v == True || v == False
}

// Table returns the table v, or nil if v is not one.
func (v Value) Table() *Table {
	if v.n == kindTable && !v.isNumber() {
		return (*Table)(v.p)
	}
	return nil
}

// Function returns the function v, or nil if v is not one.
func (v Value) Function() *Function {
	if v.n == kindFunction && !v.isNumber() {
		return (*Function)(v.p)
	}
	return nil
}

func (v Value) thread() *Thread {
	if v.n == kindThread && !v.isNumber() {
		return (*Thread)(v.p)
	}
	return nil
}

// TypeName returns what type(v) returns.
func (v Value) TypeName() string {
	switch v.kind() {
	case kindMask:
		return "number"
	case kindNil:
		return "nil"
	case kindFalse, kindTrue:
		return "boolean"
	case kindString:
		return "string"
	case kindTable:
		return "table"
	case kindFunction:
		return "function"
	case kindThread:
		return "thread"
	}
	return "userdata"
}

// equal reports whether a == b, without metamethods.
func equal(a, b Value) bool {
	switch {
	case a.isNumber():
		return b.isNumber() && a.number() == b.number()
	case a == b:
		return true
	case a.n != b.n || a.n&kindMask != kindString || b.isNumber():
		return false
	}
	return a.str() == b.str()
}

// hashString returns the same hash as Redis's version of Lua, since it decides the order
// of tables with string keys. The original Lua 5.1 skips some bytes of strings longer
// than 31.
func hashString(s string) uint32 {
	h := uint32(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(s[i])
	}
	return h
}

// hash returns the hash of a key, which must not be nil or NaN.
func (v Value) hash() uint32 {
	if v.isNumber() {
		if v.number() == 0 { // -0 is the same key as 0
			return 0
		}
		return uint32(v.n) + uint32(v.n>>32)
	}
	switch v.n & kindMask {
	case kindFalse:
		return 0
	case kindTrue:
		return 1
	case kindString:
		return hashString(v.str())
	case kindTable:
		return (*Table)(v.p).id * 0x9e3779b9
	case kindFunction:
		return (*Function)(v.p).id * 0x9e3779b9
	}
	return uint32(v.n)
}
