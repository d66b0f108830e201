package stats

import (
	"strconv"
)

// Unit is what a number measures.
type Unit uint8

// The units.
const (
	NoUnit Unit = iota // a count, a ratio or a flag
	UnitBytes
	UnitSeconds
	UnitMillis
	UnitMicros
	UnitPercent // printed with a percent sign
)

// Value is a number with its unit, a state, or a text. The zero Value is the empty text.
type Value struct {
	Unit     Unit
	form     form
	decimals uint8
	n        int64
	f        float64
	text     string
}

type form uint8

const (
	formText form = iota
	formInt
	formUint
	formFloat
	formState // text for INFO, n for /metrics
)

type integer interface {
	~int | ~int32 | ~int64 | ~uint32
}

// Int returns a number without a unit.
func Int[T integer](n T) Value { return Value{form: formInt, n: int64(n)} }

// Uint returns a number that may need all 64 bits, such as an epoch.
func Uint[T ~uint64](n T) Value { return Value{form: formUint, n: int64(n)} }

// Bytes returns a size.
func Bytes[T integer](n T) Value { return Value{Unit: UnitBytes, form: formInt, n: int64(n)} }

// Seconds returns a duration, or a Unix time, in seconds.
func Seconds[T integer](n T) Value { return Value{Unit: UnitSeconds, form: formInt, n: int64(n)} }

// Millis returns a duration in milliseconds.
func Millis(n int64) Value { return Value{Unit: UnitMillis, form: formInt, n: n} }

// Micros returns a duration, or a Unix time, in microseconds.
func Micros(n int64) Value { return Value{Unit: UnitMicros, form: formInt, n: n} }

// Float returns a number that is printed with a fixed number of decimals.
func Float(f float64, decimals uint8) Value { return Value{form: formFloat, f: f, decimals: decimals} }

// In returns v with the unit u. It does not convert the number.
func (v Value) In(u Unit) Value {
	v.Unit = u
	return v
}

// Flag returns 1 or 0.
func Flag(on bool) Value {
	if on {
		return Int(1)
	}
	return Int(0)
}

// State returns a value that INFO prints as a word, and /metrics as 1 (good) or 0.
func State(good bool, goodWord, badWord string) Value {
	if good {
		return Value{form: formState, n: 1, text: goodWord}
	}
	return Value{form: formState, text: badWord}
}

// String returns a text.
func String(text string) Value { return Value{text: text} }

// Int returns the number of an integer, a flag or a state.
func (v Value) Int() int64 { return v.n }

// Seconds converts an integer duration to seconds.
func (v Value) Seconds() float64 {
	switch v.Unit {
	case UnitMillis:
		return float64(v.n) / 1e3
	case UnitMicros:
		return float64(v.n) / 1e6
	}
	return float64(v.n)
}

// Append appends v as INFO prints it.
func (v Value) Append(b []byte) []byte {
	if v.form == formText || v.form == formState {
		return append(b, v.text...)
	}
	if b = v.AppendNumber(b); v.Unit == UnitPercent {
		b = append(b, '%')
	}
	return b
}

// AppendNumber appends v as /metrics prints it. A text counts as 0.
func (v Value) AppendNumber(b []byte) []byte {
	switch v.form {
	case formFloat:
		return strconv.AppendFloat(b, v.f, 'f', int(v.decimals), 64)
	case formUint:
		return strconv.AppendUint(b, uint64(v.n), 10)
	}
	return strconv.AppendInt(b, v.n, 10)
}

// String returns v as INFO prints it.
func (v Value) String() string { return string(v.Append(nil)) }

// Human returns a size in the readable form of INFO, such as "1.50M".
func Human(n int64) string {
	var room [24]byte
	return string(appendHuman(room[:0], n))
}

func appendHuman(b []byte, n int64) []byte {
	if n < 1<<10 {
		return append(strconv.AppendInt(b, n, 10), 'B')
	}
	f, unit := float64(n)/(1<<10), "KMGT"
	for f >= 1<<10 && len(unit) > 1 {
		f, unit = f/(1<<10), unit[1:]
	}
	return append(strconv.AppendFloat(b, f, 'f', 2, 64), unit[0])
}
