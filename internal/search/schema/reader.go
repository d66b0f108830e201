package schema

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Error is an error whose text is a whole error reply. Clients compare some of these texts, so they are those of Redis.
type Error string

func (e Error) Error() string { return string(e) }

// Errorf formats an Error.
func Errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Unsupported returns the error for a feature that Skein does not have.
func Unsupported(feature string) error { return Errorf("ERR %s is not supported", feature) }

// Reader reads the arguments of a search command. It keeps the first error, and returns zero values after it.
type Reader struct {
	Args   [][]byte // those that are left
	Err    error
	option string
}

// More reports whether there are arguments left and no error.
func (r *Reader) More() bool { return r.Err == nil && len(r.Args) > 0 }

// Is takes the next argument if it is this keyword.
func (r *Reader) Is(keyword string) bool {
	if !r.More() || len(r.Args[0]) != len(keyword) || !strings.EqualFold(string(r.Args[0]), keyword) {
		return false
	}
	r.Args, r.option = r.Args[1:], keyword
	return true
}

// Fail records err, unless there is an error already.
func (r *Reader) Fail(err error) {
	if r.Err == nil {
		r.Err = err
	}
}

// Bad fails because of the value of the last keyword.
func (r *Reader) Bad(why string) { r.Fail(Errorf("Bad arguments for %s: %s", r.option, why)) }

// Unknown fails because the next argument is no keyword.
func (r *Reader) Unknown() { r.Fail(Errorf("Unknown argument `%.100s`", r.Text())) }

// Text takes the next argument.
func (r *Reader) Text() string {
	if !r.More() {
		r.Bad("Expected an argument, but none provided")
		return ""
	}
	text := string(r.Args[0])
	r.Args = r.Args[1:]
	return text
}

// Int takes an integer from least to most.
func (r *Reader) Int(least, most int) int {
	n, err := strconv.Atoi(r.Text())
	if !r.check(err, n >= least && n <= most) {
		return 0
	}
	return n
}

// Float takes a number from least to most.
func (r *Reader) Float(least, most float64) float64 {
	f, err := strconv.ParseFloat(r.Text(), 64)
	if !r.check(err, f >= least && f <= most) {
		return 0
	}
	return f
}

func (r *Reader) check(err error, inRange bool) bool {
	if err != nil {
		r.Bad("Could not convert argument to expected type")
	} else if !inRange {
		r.Bad("Value is outside acceptable bounds")
	}
	return r.Err == nil
}

// List takes a count and that many arguments.
func (r *Reader) List() (list []string) {
	for n := r.Int(0, math.MaxInt); n > 0 && r.Err == nil; n-- {
		list = append(list, r.Text())
	}
	return list
}

// Bytes converts strings to the arguments of a command.
func Bytes(args ...string) [][]byte {
	out := make([][]byte, len(args))
	for i, a := range args {
		out[i] = []byte(a)
	}
	return out
}
