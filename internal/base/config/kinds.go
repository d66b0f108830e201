package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Flag restricts how a directive may be used.
type Flag uint16

const (
	Immutable  Flag = 1 << iota // can be set only at start: CONFIG SET refuses
	Protected                   // CONFIG SET refuses unless enable-protected-configs allows
	Hidden                      // CONFIG GET shows it only for its full name
	Sensitive                   // a secret: kept out of logs, MONITOR and SLOWLOG
	NoEffect                    // accepted and kept so that files load, but changes nothing in Skein
	NotLoading                  // CONFIG SET refuses while a data set is being loaded
	PerNode                     // it belongs to one node, so CONFIG SET at the proxy port changes only one
	Uniform                     // applications notice if nodes differ in it: skein status compares it
	Deployment                  // it depends on the machines, the layout or the security of one cluster
	WarnIfSet                   // with NoEffect: its user would miss the effect, so a value other than the default is logged
)

// Shared reports whether CONFIG SET at the proxy port changes the directive on all nodes.
func (d *Directive) Shared() bool { return d.Flags&(PerNode|Immutable|Protected) == 0 }

// Portable reports whether backup, restore and import take the directive's shared value to another cluster.
func (d *Directive) Portable() bool {
	return d.Has(Uniform) || d.Shared() && d.Flags&(Deployment|Sensitive|Hidden) == 0
}

// Directive is one entry of the table.
type Directive struct {
	Name    string
	Aliases []string // older spellings, accepted everywhere
	Flags   Flag
	Section string // the heading under which the manual lists it
	// Description is one sentence for the manual. With NoEffect it says why the directive changes nothing.
	Description string
	kind        kind
}

// Values describes the values that the directive accepts, for the manual.
func (d *Directive) Values() string { return *d.kind.values() }

// Value returns the present value as CONFIG GET prints it.
func (d *Directive) Value() string { return d.kind.format(d.kind.load()) }

// Has reports whether the directive has all of flags.
func (d *Directive) Has(flags Flag) bool { return d.Flags&flags == flags }

// kind is the storage and grammar of a directive's value: a setting[T] with T hidden, so
// that the table can hold all of them.
type kind interface {
	reset()                           // sets the default
	parse(args []string) (any, error) // the new value; args may be empty only if words is true
	load() any
	store(any)
	setDefault(any)
	format(any) string // as CONFIG GET prints it
	initial() string
	values() *string // what Directive.Values returns
	words() bool     // whether it takes several words
	lines(name string, v any) []line
}

// line is a line that CONFIG REWRITE may write. It replaces a line of the file with the
// same directive. If the file has none, it is added only if force is set.
type line struct {
	text  string
	force bool
}

// setting combines the storage of a value with its grammar.
type setting[T any] struct {
	cell interface {
		Get() T
		set(T)
	}
	def     T
	accepts string // for the manual
	read    func(args []string) (T, error)
	show    func(T) string
	many    bool                          // takes several words
	write   func(v T) string              // for CONFIG REWRITE, if it differs from show
	rewrite func(name string, v T) []line // if it is not exactly one line
}

func (s *setting[T]) reset()              { s.cell.set(s.def) }
func (s *setting[T]) load() any           { return s.cell.Get() }
func (s *setting[T]) store(v any)         { s.cell.set(v.(T)) }
func (s *setting[T]) setDefault(v any)    { s.def = v.(T) }
func (s *setting[T]) format(v any) string { return s.show(v.(T)) }
func (s *setting[T]) initial() string     { return s.show(s.def) }
func (s *setting[T]) values() *string     { return &s.accepts }
func (s *setting[T]) words() bool         { return s.many }
func (s *setting[T]) parse(args []string) (any, error) {
	return s.read(args)
}
func (s *setting[T]) lines(name string, v any) []line {
	x := v.(T)
	if s.rewrite != nil {
		return s.rewrite(name, x)
	}
	shown := s.show(x)
	out := shown
	if s.write != nil {
		out = s.write(x)
	}
	return []line{{name + " " + out, shown != s.show(s.def)}}
}

// accepting sets the description of the values that k accepts.
func accepting(values string, k kind) kind {
	*k.values() = values
	return k
}

// between describes a range. Upper limits that only come from a number type are left out.
func between(lo, hi int64, format func(int64) string) string {
	switch {
	case lo < -maxInt:
		return "any integer"
	case hi >= maxInt:
		return format(lo) + " or more"
	}
	return format(lo) + " to " + format(hi)
}

// one adapts the grammar of a single word to a list of words.
func one[T any](f func(string) (T, error)) func([]string) (T, error) {
	return func(args []string) (T, error) { return f(args[0]) }
}

func boolean(b *Bool, def bool) kind {
	return &setting[bool]{cell: b, def: def, accepts: "yes, no", read: one(parseBool), show: func(v bool) string {
		if v {
			return "yes"
		}
		return "no"
	}}
}

// alsoYes lets a switch take more words that mean yes.
func alsoYes(of kind, words ...string) kind {
	k := of.(*setting[bool])
	k.accepts += "; " + strings.Join(words, ", ") + " mean yes"
	k.read = one(func(s string) (bool, error) {
		if slices.Contains(words, strings.ToLower(s)) {
			return true, nil
		}
		return parseBool(s)
	})
	return k
}

// only is a word that can only have one value: the others would need what Skein does not
// have.
func only(t *Text, value, why string) kind {
	return accepting(cmp.Or(value, "empty"), text(t, value, func(s string) error {
		if !strings.EqualFold(s, value) {
			return errors.New(why)
		}
		return nil
	}))
}

var errNotBool = errors.New("argument must be 'yes' or 'no'")

func parseBool(s string) (bool, error) {
	switch {
	case strings.EqualFold(s, "yes"):
		return true, nil
	case strings.EqualFold(s, "no"):
		return false, nil
	}
	return false, errNotBool
}

// The upper limits of Redis's number types.
const (
	maxInt  = math.MaxInt32
	maxUint = math.MaxUint32
	maxLong = math.MaxInt64
)

func integer(i *Int, def, lo, hi int64) kind {
	return &setting[int64]{cell: i, def: def, accepts: between(lo, hi, formatInt), show: formatInt, read: one(func(s string) (int64, error) {
		n, ok := parseInt(s)
		if !ok {
			return 0, errors.New("argument couldn't be parsed into an integer")
		}
		return n, inRange(n, lo, hi)
	})}
}

// clamped silently changes an integer or a size to the nearest value in [min, max].
func clamped(of kind, min, max int64) kind {
	k := of.(*setting[int64])
	read := k.read
	if k.accepts = between(min, max, formatInt); k.write != nil {
		k.accepts = "size, " + between(min, max, k.write)
	}
	k.read = func(args []string) (int64, error) {
		n, err := read(args)
		return clamp(n, min, max), err
	}
	return k
}

// orElse also allows one value outside an integer's range.
func orElse(of kind, value int64) kind {
	k := of.(*setting[int64])
	read := k.read
	k.accepts += ", or " + formatInt(value)
	k.read = func(args []string) (int64, error) {
		if len(args) == 1 && args[0] == formatInt(value) {
			return value, nil
		}
		return read(args)
	}
	return k
}

func clamp(n, lo, hi int64) int64 { return max(lo, min(n, hi)) }

func octal(i *Int, def, hi int64) kind {
	show := func(v int64) string { return strconv.FormatInt(v, 8) }
	return &setting[int64]{cell: i, def: def, accepts: "octal, " + between(0, hi, show), show: show, read: one(func(s string) (int64, error) {
		n, err := strconv.ParseInt(s, 8, 64)
		if err != nil {
			return 0, errors.New("argument couldn't be parsed as an octal number")
		}
		if n < 0 || n > hi {
			return 0, fmt.Errorf("argument must be between 0 and %o inclusive", hi)
		}
		return n, nil
	})}
}

// memory is a size in bytes; units are allowed.
func memory(i *Int, def, lo, hi int64) kind {
	return &setting[int64]{cell: i, def: def, accepts: "size, " + between(lo, hi, FormatMemory), show: formatInt, write: FormatMemory, read: one(func(s string) (int64, error) {
		if n, ok := parseInt(s); ok && n < 0 && lo < 0 {
			return n, inRange(n, lo, hi)
		}
		n, ok := parseUnits(s)
		if !ok {
			return 0, errors.New("argument must be a memory value")
		}
		if n > math.MaxInt64 {
			return 0, inRange(-1, max(lo, 0), hi)
		}
		return int64(n), inRange(int64(n), lo, hi)
	})}
}

// memoryOrPercent is a size, or a percentage, which is stored as a negative number.
func memoryOrPercent(i *Int, def, hi int64) kind {
	format := func(unit func(int64) string) func(int64) string {
		return func(v int64) string {
			if v < 0 {
				return formatInt(-v) + "%"
			}
			return unit(v)
		}
	}
	return &setting[int64]{cell: i, def: def, accepts: "size, or percentage of maxmemory", show: format(formatInt), write: format(FormatMemory), read: one(func(s string) (int64, error) {
		if p, isPercent := strings.CutSuffix(s, "%"); isPercent {
			n, ok := parseInt(p)
			if !ok || n < 0 {
				return 0, errors.New("argument must be a memory or percent value")
			}
			if n > 100 {
				return 0, errors.New("percentage argument must be less or equal to 100")
			}
			return -n, nil
		}
		n, ok := parseUnits(s)
		if !ok {
			return 0, errors.New("argument must be a memory or percent value")
		}
		if n > math.MaxInt64 {
			return 0, inRange(-1, 0, hi)
		}
		return int64(n), inRange(int64(n), 0, hi)
	})}
}

func choice[T ~int](e *Enum[T], def T, names ...string) kind {
	return &setting[T]{cell: e, def: def, accepts: strings.Join(names, ", "), show: func(v T) string { return names[v] }, read: one(func(s string) (T, error) {
		for i, name := range names {
			if strings.EqualFold(name, s) {
				return T(i), nil
			}
		}
		return 0, wantOneOf(names)
	})}
}

func wantOneOf(names []string) error {
	return errors.New("argument(s) must be one of the following: " + strings.Join(names, ", "))
}

// text is one word, quoted in files. checks are called with the new value.
func text(t *Text, def string, checks ...func(string) error) kind {
	return &setting[string]{cell: t, def: def, accepts: "text", show: func(v string) string { return v }, write: Quote, read: one(func(s string) (string, error) {
		for _, check := range checks {
			if err := check(s); err != nil {
				return "", err
			}
		}
		return s, nil
	})}
}

// fileName returns a check that refuses a path. what is "filename" or "dirname".
func fileName(directive, what string) func(string) error {
	return func(s string) error {
		if strings.Contains(s, "/") || s == "." || s == ".." {
			return fmt.Errorf("%s can't be a path, just a %s", directive, what)
		}
		return nil
	}
}

func notEmpty(directive string) func(string) error {
	return func(s string) error {
		if s == "" {
			return fmt.Errorf("%s can't be empty", directive)
		}
		return nil
	}
}

func inRange(n, lo, hi int64) error {
	if n < lo || n > hi {
		return fmt.Errorf("argument must be between %d and %d inclusive", lo, hi)
	}
	return nil
}

func formatInt(v int64) string { return strconv.FormatInt(v, 10) }

// parseInt accepts only the spelling in which a number is printed: no plus sign, no
// leading zero, no space.
func parseInt(s string) (int64, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil && formatInt(n) == s
}

// The units of sizes, from large to small. FormatMemory uses the first one for each
// factor.
var units = []struct {
	name   string
	factor uint64
}{
	{"gb", 1 << 30}, {"mb", 1 << 20}, {"kb", 1 << 10},
	{"g", 1e9}, {"m", 1e6}, {"k", 1e3}, {"b", 1}, {"", 1},
}

// ParseMemory returns a size such as 100mb (1024-based) or 100m (1000-based) in bytes.
func ParseMemory(s string) (int64, bool) {
	n, ok := parseUnits(s)
	return int64(n), ok && n <= math.MaxInt64
}

func parseUnits(s string) (uint64, bool) {
	digits := 0
	for digits < len(s) && '0' <= s[digits] && s[digits] <= '9' {
		digits++
	}
	n := uint64(0)
	if digits > 0 {
		var err error
		if n, err = strconv.ParseUint(s[:digits], 10, 64); err != nil {
			return 0, false
		}
	}
	for _, u := range units {
		if strings.EqualFold(s[digits:], u.name) {
			if n > math.MaxUint64/u.factor {
				return 0, false
			}
			return n * u.factor, true
		}
	}
	return 0, false
}

// FormatMemory formats a size with the largest unit in which it is exact.
func FormatMemory(n int64) string {
	for _, u := range units[:3] {
		if n > 0 && uint64(n)%u.factor == 0 {
			return formatInt(n/int64(u.factor)) + u.name
		}
	}
	return formatInt(n)
}
