package lua

import (
	"strconv"
	"unsafe"
)

// These functions are for libraries outside this package.

// ParseNumber parses a number as tonumber does.
func ParseNumber(s string) (float64, bool) { return parseNumber(s) }

// ToNumber converts a value as arithmetic does.
func ToNumber(v Value) (float64, bool) { return toNumber(v) }

// FormatNumber formats a number like C's "%.<precision>g".
func FormatNumber(f float64, precision int) string {
	if precision == 14 || f != f || f-f != 0 {
		return numberText(f)
	}
	return strconv.FormatFloat(f, 'g', precision, 64)
}

// Shared returns the bytes of a string, which must not be changed.
func (v Value) Shared() []byte { return unsafe.Slice((*byte)(v.p), int(v.n>>kindBits)) }

// Fill replaces the content of a table by a list of n values, which the caller sets.
func (t *Table) Fill(n int) []Value {
	clear(t.arr)
	t.nodes, t.spare, t.meta, t.lacks = nil, 0, nil, 0
	if cap(t.arr) < n {
		t.arr = make([]Value, n, 2*n)
	}
	t.arr = t.arr[:n]
	return t.arr
}

// Empty removes all items and pairs of a table, and releases their memory.
func (t *Table) Empty() {
	t.arr = nil
	t.Fill(0)
}

// Pass must be called in long loops of a GoFunc, so that the script can be stopped there.
func (t *Thread) Pass() { t.pass() }

// Grow must be called before a GoFunc takes memory for values of the script.
func (t *Thread) Grow(bytes int) { t.st.grow(bytes) }

// Most raises an error if there are more than n arguments.
func (t *Thread) Most(args []Value, n int) {
	if len(args) > n {
		t.ArgError(n+1, "found too many arguments")
	}
}
