package expr

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Times are seconds since 1970, in UTC. Formats are those of strftime(3) in the C locale.

func timeOf(v Value) (_ time.Time, ok bool) {
	x, ok := v.Float()
	return time.Unix(int64(x), 0).UTC(), ok && math.Abs(x) < 1<<55
}

func secondsOf(t time.Time) int { return int(t.Unix()) }

func ofTime(f func(time.Time) int) function {
	return function{1, 1, nil, func(a []Value) Value {
		t, ok := timeOf(a[0])
		if x, _ := a[0].Float(); !ok || x < 0 {
			return null
		}
		return Num(float64(f(t)))
	}}
}

var shorthands = strings.NewReplacer("%%", "%%", "%F", "%Y-%m-%d", "%T", "%H:%M:%S", "%X", "%H:%M:%S", "%R", "%H:%M", "%D", "%m/%d/%y",
	"%x", "%m/%d/%y", "%r", "%I:%M:%S %p", "%c", "%a %b %e %H:%M:%S %Y", "%h", "%b", "%n", "\n", "%t", "\t")

// layouts are the conversions that package time has.
var layouts = map[byte]string{
	'Y': "2006", 'y': "06", 'm': "01", 'd': "02", 'e': "_2", 'j': "002", 'H': "15", 'I': "03", 'M': "04", 'S': "05",
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'p': "PM", 'P': "pm", 'z': "-0700", 'Z': "GMT", '%': "%",
}

func formatTime(a []Value) Value {
	t, ok := timeOf(a[0])
	f := shorthands.Replace(stringOr(a, 1, "%FT%TZ"))
	if !ok || f == "" {
		return null
	}
	var out []byte
	for ; f != ""; f = f[1:] {
		if checkSize(len(out)); f[0] == '%' && len(f) > 1 {
			f = f[1:]
			out = appendConversion(out, t, f[0])
		} else {
			out = append(out, f[0])
		}
	}
	return Str(string(out))
}

func appendConversion(out []byte, t time.Time, c byte) []byte {
	if layout, ok := layouts[c]; ok {
		return t.AppendFormat(out, layout)
	}
	isoYear, isoWeek := t.ISOWeek()
	sinceSunday, sinceMonday := int(t.Weekday()), int(t.Weekday()+6)%7
	switch c {
	case 's':
		return fmt.Append(out, secondsOf(t))
	case 'w':
		return fmt.Append(out, sinceSunday)
	case 'u':
		return fmt.Append(out, sinceMonday+1)
	case 'G':
		return fmt.Append(out, isoYear)
	case 'V':
		return fmt.Appendf(out, "%02d", isoWeek)
	case 'U':
		return fmt.Appendf(out, "%02d", (t.YearDay()+6-sinceSunday)/7)
	case 'W':
		return fmt.Appendf(out, "%02d", (t.YearDay()+6-sinceMonday)/7)
	case 'C':
		return fmt.Appendf(out, "%02d", t.Year()/100)
	case 'k':
		return fmt.Appendf(out, "%2d", t.Hour())
	case 'l':
		return fmt.Appendf(out, "%2d", (t.Hour()+11)%12+1)
	}
	return append(out, '%', c)
}

// numericParts are the conversions that parsetime reads as numbers.
var numericParts = map[byte]struct{ digits, least, most int }{
	'Y': {4, 0, 9999}, 'y': {2, 0, 99}, 'm': {2, 1, 12}, 'd': {2, 1, 31}, 'e': {2, 1, 31}, 'j': {3, 1, 366},
	'H': {2, 0, 23}, 'I': {2, 1, 12}, 'M': {2, 0, 59}, 'S': {2, 0, 61}, 's': {16, 0, math.MaxInt},
}

// parseTime ignores what follows the format. Parts that the format lacks are those of a zero struct tm.
func parseTime(a []Value) Value {
	s, part, ok := a[0].Str, map[byte]int{'Y': 1900, 'm': 1}, true
	for f := shorthands.Replace(a[1].Str); f != "" && ok; f = f[1:] {
		switch {
		case f[0] <= ' ':
			s = strings.TrimLeft(s, " \t\n")
		case f[0] == '%' && len(f) > 1:
			f = f[1:]
			part[f[0]], s, ok = readConversion(s, f[0])
		default:
			s, ok = strings.CutPrefix(s, f[:1])
		}
	}
	if !ok {
		return null
	}
	if seconds, ok := part['s']; ok {
		return Num(float64(seconds))
	}
	if y, ok := part['y']; ok {
		part['Y'] = 1969 + (y+31)%100
	}
	if h, ok := part['I']; ok {
		part['H'] = h%12 + 12*part['p']
	}
	month, day := max(part['m'], part['b']+1, part['B']+1), max(part['d'], part['e'])
	if j, ok := part['j']; ok {
		month, day = 1, j
	}
	return Num(float64(secondsOf(time.Date(part['Y'], time.Month(month), day, part['H'], part['M'], part['S'], 0, time.UTC))))
}

// readConversion reads a number, or a name and returns its position.
func readConversion(s string, c byte) (value int, rest string, ok bool) {
	if p, ok := numericParts[c]; ok {
		s = strings.TrimLeft(s, " ")
		n := 0
		for n < min(p.digits, len(s)) && '0' <= s[n] && s[n] <= '9' {
			n++
		}
		value, err := strconv.Atoi(s[:n])
		return value, s[n:], err == nil && p.least <= value && value <= p.most
	}
	names := ""
	switch c {
	case 'b', 'B':
		names = "January February March April May June July August September October November December"
	case 'a', 'A':
		names = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday"
	case 'p':
		names = "AM PM"
	case '%':
		names = "%"
	}
	for i, name := range strings.Fields(names) {
		for _, n := range [...]int{len(name), min(len(name), 3)} {
			if len(s) >= n && strings.EqualFold(s[:n], name[:n]) {
				return i, s[n:], true
			}
		}
	}
	return 0, s, false
}
