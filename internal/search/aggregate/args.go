package aggregate

import (
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/search/query"
)

// args are the arguments that are left to read. Its methods end parsing with query.Fail, and take the name
// of the option for the message.
type args [][]byte

func (a *args) more() bool { return len(*a) > 0 }

func (a *args) accept(keyword string) bool {
	if !a.more() || !strings.EqualFold(string((*a)[0]), keyword) {
		return false
	}
	*a = (*a)[1:]
	return true
}

func (a *args) take(option string, n int) (first args) {
	if n > len(*a) {
		query.Fail("Bad arguments for %s: Expected an argument, but none provided", option)
	}
	first, *a = (*a)[:n], (*a)[n:]
	return first
}

func (a *args) next(option string) string { return string(a.take(option, 1)[0]) }

// counted reads a count and as many arguments.
func (a *args) counted(option string) args { return a.take(option, a.count(option)) }

func (a *args) count(option string) int {
	n, err := strconv.Atoi(a.next(option))
	if err != nil || n < 0 {
		query.Fail("Bad arguments for %s: Expected an integer that is not negative", option)
	}
	return min(n, math.MaxInt32)
}

func (a *args) number(option string) float64 {
	x, err := strconv.ParseFloat(a.next(option), 64)
	if err != nil || !(x >= 0) {
		query.Fail("Bad arguments for %s: Expected a number that is not negative", option)
	}
	return x
}

// property reads a name, with or without its @.
func (a *args) property(option string) string { return strings.TrimPrefix(a.next(option), "@") }

// alias reads a keyword and a name, if they come next.
func (a *args) alias(keyword, otherwise string) string {
	if a.accept(keyword) {
		return a.next(keyword)
	}
	return otherwise
}

func (a *args) refuse(option string) {
	query.Fail("Unknown argument `%.64s` for %s", a.next(option), option)
}

func check(err error) {
	if err != nil {
		query.Fail("%v", err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
