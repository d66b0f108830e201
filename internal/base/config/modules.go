package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Before Redis 8, modules took their settings as arguments of loadmodule. These are the directives that
// the arguments stand for.
var moduleArguments = map[string]string{
	"error_rate": "bf-error-rate", "initial_size": "bf-initial-size", "cf_max_expansions": "cf-max-expansions",
	"compaction_policy": "ts-compaction-policy", "retention_policy": "ts-retention-policy", "chunk_size_bytes": "ts-chunk-size-bytes",
	"duplicate_policy": "ts-duplicate-policy", "encoding": "ts-encoding", "chunk_type": "ts-encoding", "num_threads": "ts-num-threads",
	"ignore_max_time_diff": "ts-ignore-max-time-diff", "ignore_max_val_diff": "ts-ignore-max-val-diff",
	"timeout": "search-timeout", "on_timeout": "search-on-timeout", "default_dialect": "search-default-dialect", "minprefix": "search-min-prefix",
	"maxexpansions": "search-max-prefix-expansions", "maxprefixexpansions": "search-max-prefix-expansions", "workers": "search-workers",
	"maxsearchresults": "search-max-search-results", "maxaggregateresults": "search-max-aggregate-results", "cursor_max_idle": "search-cursor-max-idle",
}

// SearchOptions returns the directives of search by the names that FT.CONFIG has for them.
func (c *Config) SearchOptions() map[string]*Directive {
	options := map[string]*Directive{}
	for argument, name := range moduleArguments {
		if strings.HasPrefix(name, "search-") {
			options[strings.ToUpper(argument)] = c.byName[name]
		}
	}
	return options
}

// moduleDirective returns the directive that an argument of loadmodule sets, or nil.
func (c *Config) moduleDirective(argument string) *Directive {
	name := strings.ToLower(argument)
	if d := c.byName[name]; d != nil && d.Section == "Built-in modules" {
		return d
	}
	return c.byName[moduleArguments[name]]
}

// moduleArguments applies the names and values that follow the path in a loadmodule line.
func (r *reader) moduleArguments(args []string) error {
	for pair := range slices.Chunk(args, 2) {
		if d := r.c.moduleDirective(pair[0]); d != nil {
			if err := r.c.assign(d, pair[1:]); err != nil {
				return fmt.Errorf("%s: %w", pair[0], err)
			}
			r.note(d, d.Value())
			r.c.included[d] = true // CONFIG REWRITE must override it, as it does an included file
		}
	}
	return nil
}

// IgnoredModuleArguments returns the names among the arguments of a loadmodule line that set no directive.
func (c *Config) IgnoredModuleArguments(args []string) (names []string) {
	for pair := range slices.Chunk(args, 2) {
		if c.moduleDirective(pair[0]) == nil {
			names = append(names, pair[0])
		}
	}
	return names
}

// fraction is a floating-point number.
func fraction(v *Value[float64], def float64, accepts string, valid func(float64) bool, show func(float64) string) kind {
	return &setting[float64]{cell: v, def: def, accepts: accepts, show: show, read: one(func(s string) (float64, error) {
		f, err := strconv.ParseFloat(s, 64)
		if err != nil || !valid(f) {
			return 0, errors.New("argument must be a number, " + accepts)
		}
		return f, nil
	})}
}

func isRate(f float64) bool      { return f > 0 && f < 1 }
func notNegative(f float64) bool { return f >= 0 && f <= math.MaxFloat64 }
func shortest(f float64) string  { return strconv.FormatFloat(f, 'g', -1, 64) }

// sixDecimals formats as Redis does, unless that would lose digits.
func sixDecimals(f float64) string {
	s := strconv.FormatFloat(f, 'f', 6, 64)
	if back, _ := strconv.ParseFloat(s, 64); back != f {
		return shortest(f)
	}
	return s
}

func multipleOf(n int64, of kind) kind {
	k := of.(*setting[int64])
	read := k.read
	k.accepts += ", a multiple of " + formatInt(n)
	k.read = func(args []string) (int64, error) {
		v, err := read(args)
		if err == nil && v%n != 0 {
			err = fmt.Errorf("argument must be a multiple of %d", n)
		}
		return v, err
	}
	return k
}

// word is one of some names, kept in lower case. The first is the default.
func word(t *Text, names ...string) kind {
	return &setting[string]{cell: t, def: names[0], accepts: strings.Join(names, ", "), show: strings.ToLower, read: one(func(s string) (string, error) {
		if s = strings.ToLower(s); !slices.Contains(names, s) {
			return "", wantOneOf(names)
		}
		return s, nil
	})}
}

// Compaction is a rule of ts-compaction-policy, with times in milliseconds. Suffix is what the name of its
// target has after that of its source.
type Compaction struct {
	Aggregator, Suffix       string
	Bucket, Retention, Align int64
}

// Aggregators are the names that a Compaction can have.
var Aggregators = strings.Fields("min max sum avg count first last range std.p std.s var.p var.s twa countnan countall")

var timeUnits = []struct {
	letter string
	ms     int64
}{{"d", 86_400_000}, {"h", 3_600_000}, {"M", 60_000}, {"s", 1000}, {"m", 1}}

const compactionSyntax = "aggregator:bucket:retention[:alignment], separated by semicolons; times end in m (milliseconds), s, M (minutes), h or d"

func compactions(v *Value[[]Compaction]) kind {
	show := func(rules []Compaction) string {
		var texts []string
		for _, r := range rules {
			text := r.Aggregator + ":" + formatTime(r.Bucket) + ":" + formatTime(r.Retention)
			if r.Align != 0 {
				text += ":" + formatTime(r.Align)
			}
			texts = append(texts, text)
		}
		return strings.Join(texts, ";")
	}
	return &setting[[]Compaction]{cell: v, accepts: compactionSyntax, show: show, read: one(parseCompactions),
		write: func(rules []Compaction) string { return Quote(show(rules)) }}
}

func parseCompactions(s string) (rules []Compaction, err error) {
	for text := range strings.FieldsFuncSeq(s, func(r rune) bool { return r == ';' }) {
		f := append(strings.Split(text, ":"), "0m")
		if len(f) != 4 && len(f) != 5 {
			return nil, errors.New("argument must be " + compactionSyntax)
		}
		r := Compaction{Aggregator: strings.ToLower(f[0]), Bucket: parseTime(f[1]), Retention: parseTime(f[2]), Align: parseTime(f[3])}
		if !slices.Contains(Aggregators, r.Aggregator) || r.Bucket <= 0 || r.Retention < 0 || r.Align < 0 {
			return nil, errors.New("argument must be " + compactionSyntax)
		}
		if r.Suffix = "_" + strings.ToUpper(r.Aggregator) + "_" + formatInt(r.Bucket); r.Align != 0 {
			r.Suffix += "_" + formatInt(r.Align)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// parseTime returns milliseconds, or -1.
func parseTime(s string) int64 {
	if s == "0" {
		return 0
	}
	for _, u := range timeUnits {
		if digits, ok := strings.CutSuffix(s, u.letter); ok {
			if n, ok := parseInt(digits); ok && n >= 0 && n <= math.MaxInt64/u.ms {
				return n * u.ms
			}
		}
	}
	return -1
}

func formatTime(ms int64) string {
	for _, u := range timeUnits {
		if ms > 0 && ms%u.ms == 0 {
			return formatInt(ms/u.ms) + u.letter
		}
	}
	return "0m"
}
