package expr

import (
	"math"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/text"
)

type function struct {
	least, most int    // arguments
	kinds       []Kind // that the first arguments must have
	run         func(args []Value) Value
}

const anyKind = Missing

var onlyStrings = []Kind{String, String, String}

var functions = map[string]function{
	"exists":    {1, 1, nil, func(a []Value) Value { return boolean(!a[0].IsNull()) }},
	"case":      {least: 3, most: 3}, // see parser.call
	"to_number": {1, 1, nil, func(a []Value) Value { return Num(number(a[0])) }},
	"to_str":    {1, 1, nil, func(a []Value) Value { return Str(a[0].String()) }},

	"abs":   ofNumber(math.Abs),
	"ceil":  ofNumber(math.Ceil),
	"floor": ofNumber(math.Floor),
	"exp":   ofNumber(libm.Exp),
	"log":   ofNumber(libm.Log),
	"log2":  ofNumber(libm.Log2),
	"sqrt":  ofNumber(math.Sqrt),

	"lower":      ofString(text.Lower),
	"upper":      ofString(strings.ToUpper),
	"strlen":     {1, 1, onlyStrings, func(a []Value) Value { return Num(float64(len(a[0].Str))) }},
	"startswith": {2, 2, onlyStrings, func(a []Value) Value { return boolean(strings.HasPrefix(a[0].Str, a[1].Str)) }},
	"contains":   {2, 2, onlyStrings, contains},
	"substr":     {3, 3, []Kind{String, Number, Number}, substr},
	"format":     {1, maxOperands, []Kind{String}, format},
	"split":      {1, 3, onlyStrings, split},

	"timefmt":     {1, 2, []Kind{anyKind, String}, formatTime},
	"parsetime":   {2, 2, onlyStrings, parseTime},
	"minute":      ofTime(func(t time.Time) int { return secondsOf(t.Truncate(time.Minute)) }),
	"hour":        ofTime(func(t time.Time) int { return secondsOf(t.Truncate(time.Hour)) }),
	"day":         ofTime(func(t time.Time) int { return secondsOf(t.Truncate(24 * time.Hour)) }),
	"month":       ofTime(func(t time.Time) int { return secondsOf(time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC)) }),
	"dayofweek":   ofTime(func(t time.Time) int { return int(t.Weekday()) }),
	"dayofmonth":  ofTime(time.Time.Day),
	"dayofyear":   ofTime(func(t time.Time) int { return t.YearDay() - 1 }),
	"monthofyear": ofTime(func(t time.Time) int { return int(t.Month()) - 1 }),
	"year":        ofTime(time.Time.Year),

	"geodistance": {2, 4, nil, geoDistance},
}

func ofNumber(f func(float64) float64) function {
	return function{1, 1, nil, func(a []Value) Value {
		if x, ok := a[0].Float(); ok {
			return Num(f(x))
		}
		return Num(math.NaN())
	}}
}

func ofString(f func(string) string) function {
	return function{1, 1, nil, func(a []Value) Value {
		if !a[0].is(String) {
			return null
		}
		return Str(f(a[0].Str))
	}}
}

// contains counts occurrences, also those that overlap. It is the algorithm of Knuth, Morris and Pratt,
// because searching again from each occurrence could take quadratic time.
func contains(a []Value) Value {
	s, part := a[0].Str, a[1].Str
	if part == "" || len(part) > len(s) {
		return Num(float64(max(len(s)-len(part)+1, 0)))
	}
	border := make([]int32, len(part)+1)
	extend := func(n int32, c byte) int32 {
		for n > 0 && (int(n) == len(part) || part[n] != c) {
			n = border[n]
		}
		if part[n] == c {
			n++
		}
		return n
	}
	for i := 1; i < len(part); i++ {
		border[i+1] = extend(border[i], part[i])
	}
	count, matched := 0.0, int32(0)
	for i := range len(s) {
		if matched = extend(matched, s[i]); int(matched) == len(part) {
			count++
		}
	}
	return Num(count)
}

// substr counts bytes. A negative offset or length counts from the end.
func substr(a []Value) Value {
	position := func(s string, x float64) int {
		n := float64(len(s))
		if x = math.Trunc(x); x < 0 {
			x += n
		}
		if x >= 0 {
			return int(min(x, n))
		}
		return 0
	}
	if a[1].Num < -float64(len(a[0].Str)) {
		return Str("")
	}
	rest := a[0].Str[position(a[0].Str, a[1].Num):]
	return Str(rest[:position(rest, a[2].Num)])
}

func checkSize(n int) {
	if n > maxStringBytes {
		query.Fail("Expression uses a value of more than %d bytes", maxStringBytes)
	}
}

func format(a []Value) Value {
	var out []byte
	for f, args := a[0].Str, a[1:]; f != ""; f = f[1:] {
		if f[0] != '%' {
			out = append(out, f[0])
			continue
		}
		switch f = f[1:]; {
		case strings.HasPrefix(f, "%"):
			out = append(out, '%')
		case !strings.HasPrefix(f, "s"):
			query.Fail("Unknown format specifier passed")
		case len(args) == 0:
			query.Fail("Not enough arguments for format")
		case args[0].IsNull():
			out, args = append(out, "(null)"...), args[1:]
		default:
			out, args = append(out, args[0].String()...), args[1:]
		}
		checkSize(len(out))
	}
	return Str(string(out))
}

func stringOr(a []Value, i int, otherwise string) string {
	if i < len(a) {
		return a[i].Str
	}
	return otherwise
}

func split(a []Value) Value {
	separators, padding, list := stringOr(a, 1, ","), stringOr(a, 2, " "), Value{Kind: List}
	if len(separators)+len(padding) > query.MaxPatternBytes {
		query.Fail("split takes at most %d characters to split at and to strip", query.MaxPatternBytes)
	}
	for s := range strings.FieldsFuncSeq(a[0].Str, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if s = strings.Trim(s, padding); s != "" {
			list.List = append(list.List, Str(s))
			checkSize(len(list.List) * null.Bytes())
		}
	}
	return list
}

// geoDistance takes two points, each as "lon,lat" or as two numbers, and returns meters.
func geoDistance(a []Value) Value {
	var c []float64
	for _, v := range a {
		if lon, lat, ok := query.ParsePoint(v.Str); ok {
			c = append(c, lon, lat)
		} else if x, ok := v.Float(); ok {
			c = append(c, x)
		}
	}
	if len(c) != 4 {
		return Num(math.NaN())
	}
	return Num(math.Round(100*query.Meters(c[0], c[1], c[2], c[3])) / 100)
}
