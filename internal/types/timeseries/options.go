package timeseries

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/command"
)

// words are the optional arguments of a command. Redis looks for each keyword among all of them and ignores
// the words that it does not know. Clients rely on that: some send options after LABELS.
//
// The functions in this file return the text of an error reply, or "".
type words [][]byte

// errArity stands for the reply to a wrong number of arguments.
const errArity = "arity"

// index returns the position of a keyword, or -1.
func (w words) index(keyword string) int {
	return slices.IndexFunc(w, func(arg []byte) bool { return command.Word(arg, keyword) })
}

func (w words) has(keyword string) bool { return w.index(keyword) >= 0 }

// after returns the words that follow a keyword.
func (w words) after(keyword string) (rest words, found bool) {
	i := w.index(keyword)
	return w[i+1:], i >= 0
}

// at returns word i, or nothing.
func (w words) at(i int) []byte {
	if i < len(w) {
		return w[i]
	}
	return nil
}

func parseTime(b []byte) (int64, bool) {
	n, ok := command.ParseInt(b)
	return n, ok && n >= 0
}

// parseShort reads a decimal number of up to 15 characters without an exponent. Its digits and its power of ten
// are exact as floats, so their quotient is rounded correctly.
func parseShort(b []byte) (float64, bool) {
	if len(b) > 15 {
		return 0, false
	}
	digits, scale := int64(0), 1.0
	if len(b) > 0 && b[0] == '-' {
		b, scale = b[1:], -1
	}
	fraction := false
	for i, c := range b {
		switch {
		case c-'0' <= 9:
			if digits = digits*10 + int64(c-'0'); fraction {
				scale *= 10
			}
		case c == '.' && !fraction && i > 0 && i < len(b)-1:
			fraction = true
		default:
			return 0, false
		}
	}
	return float64(digits) / scale, len(b) > 0
}

// parseValue reads the value of a sample: a finite decimal number as in JSON, or NaN.
func parseValue(b []byte) (float64, bool) {
	if f, ok := parseShort(b); ok {
		return f, true
	}
	digits := func(i int) int {
		start := i
		for i < len(b) && b[i]-'0' <= 9 {
			i++
		}
		if i == start {
			return len(b) + 1
		}
		return i
	}
	i := 0
	if len(b) > 0 && b[0] == '-' {
		i++
	}
	if i = digits(i); i < len(b) && b[i] == '.' {
		i = digits(i + 1)
	}
	if i < len(b) && b[i]|0x20 == 'e' {
		if i++; i < len(b) && (b[i] == '+' || b[i] == '-') {
			i++
		}
		i = digits(i)
	}
	if i != len(b) {
		const quietNaN = 0x7ff8000000000000 // the one that Redis stores
		return math.Float64frombits(quietNaN), command.Word(b, "nan") || command.Word(b, "-nan") || command.Word(b, "+nan")
	}
	f, err := strconv.ParseFloat(string(b), 64)
	return f, err == nil
}

func defaults(c *command.Ctx) settings {
	m := &c.Limits().Modules
	return settings{retention: m.SeriesRetention, ignoreTime: m.SeriesIgnoreTime, ignoreValue: m.SeriesIgnoreValue,
		chunkBytes: uint32(m.SeriesChunkBytes), duplicates: policy(slices.Index(policyNames[:], m.SeriesDuplicates)), plain: m.SeriesUncompressed}
}

// parseOptions reads the options of TS.CREATE into set, and leaves alone those that are not given. The labels are
// nil if they are not given.
func parseOptions(w words, set *settings) (l labels, errText string) {
	if rest, ok := w.after("labels"); ok {
		for l = (labels{}); len(rest) >= 2; rest = rest[2:] {
			if len(rest[0]) == 0 || len(rest[1]) == 0 || bytes.ContainsAny(rest[1], "(),") || len(l)+len(rest[0])+len(rest[1]) > maxMetadata/2 {
				return nil, "ERR TSDB: Couldn't parse LABELS"
			}
			l = l.with(rest[0], rest[1])
		}
	}
	if rest, ok := w.after("retention"); ok {
		if set.retention, ok = command.ParseInt(rest.at(0)); !ok {
			return nil, "ERR TSDB: Couldn't parse RETENTION"
		} else if set.retention < 0 {
			return nil, "TSDB: Couldn't parse RETENTION"
		}
	}
	if rest, ok := w.after("chunk_size"); ok {
		n, ok := command.ParseInt(rest.at(0))
		if !ok {
			return nil, "ERR TSDB: Couldn't parse CHUNK_SIZE"
		} else if set.chunkBytes = uint32(n); n < minChunkBytes || n > maxChunkBytes || n%8 != 0 {
			return nil, "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
		}
	}
	if rest, ok := w.after("encoding"); !ok {
		set.plain = set.plain || w.has("uncompressed") // the spelling of version 1.2
	} else if len(rest) == 0 {
		return nil, errArity
	} else if set.plain = command.Word(rest[0], "uncompressed"); !set.plain && !command.Word(rest[0], "compressed") {
		return nil, "ERR TSDB: unknown ENCODING parameter"
	}
	if errText = parsePolicy(w, "duplicate_policy", &set.duplicates); errText != "" {
		return nil, errText
	}
	if rest, ok := w.after("ignore"); ok {
		var isTime, isValue bool
		set.ignoreTime, isTime = command.ParseInt(rest.at(0))
		if set.ignoreValue, isValue = command.ParseFloat(rest.at(1)); !isTime || !isValue {
			return nil, "ERR TSDB: Couldn't parse IGNORE"
		} else if set.ignoreTime < 0 || set.ignoreValue < 0 {
			return nil, "ERR TSDB: IGNORE arguments cannot be negative"
		}
	}
	return l, ""
}

func parsePolicy(w words, keyword string, p *policy) (errText string) {
	if rest, ok := w.after(keyword); ok {
		if len(rest) == 0 {
			return "ERR TSDB: Couldn't parse DUPLICATE_POLICY"
		} else if *p = named[policy](policyNames[:], rest[0]); *p == unset {
			return "ERR TSDB: Unknown DUPLICATE_POLICY"
		}
	}
	return ""
}

// parseSpan reads the two ends of a range.
func parseSpan(w words) (from, to int64, errText string) {
	from, isFrom := parseTime(w[0])
	to, isTo := parseTime(w[1])
	switch {
	case string(w[0]) == "-":
		from = 0
	case !isFrom:
		return 0, 0, "ERR TSDB: wrong fromTimestamp"
	}
	switch {
	case string(w[1]) == "+":
		to = math.MaxInt64
	case !isTo:
		return 0, 0, "ERR TSDB: wrong toTimestamp"
	}
	return from, to, ""
}

// parseAggregation reads what follows AGGREGATION: aggregators that are separated by commas, and a bucket's length.
func parseAggregation(w words) (all []aggregator, length int64, errText string) {
	const most = 16
	length, ok := command.ParseInt(w.at(1))
	if !ok {
		return nil, 0, "ERR TSDB: Couldn't parse AGGREGATION"
	}
	for name := range bytes.SplitSeq(w[0], []byte(",")) {
		switch kind := named[aggregator](aggregatorNames[:], name); {
		case len(name) == 0:
			return nil, 0, "ERR TSDB: Empty aggregation type in list"
		case len(all) == most:
			return nil, 0, "ERR TSDB: Too many aggregation types"
		case kind == 0:
			return nil, 0, "ERR TSDB: Unknown aggregation type"
		default:
			all = append(all, kind)
		}
	}
	if length <= 0 {
		return nil, 0, "ERR TSDB: bucketDuration must be greater than zero"
	}
	return all, length, ""
}

// parse reads a range and its options.
func (q *query) parse(w words, reverse bool) (errText string) {
	*q = query{count: math.MaxInt64, reverse: reverse, latest: w.has("latest")}
	if q.from, q.to, errText = parseSpan(w); errText != "" {
		return errText
	}
	for _, part := range [...]func(*query, words) string{(*query).parseCount, (*query).parseBuckets, (*query).parseAlign, (*query).parseFilters} {
		if errText = part(q, w); errText != "" {
			break
		}
	}
	return errText
}

func (q *query) parseCount(w words) (errText string) {
	for i := 1; i < len(w); i++ {
		if !command.Word(w[i], "count") || command.Word(w[i-1], "aggregation") || command.Word(w[i-1], "reduce") {
			continue
		}
		n, ok := command.ParseInt(w.at(i + 1))
		switch q.count = n; {
		case i+1 == len(w):
			return "ERR TSDB: COUNT argument is missing"
		case !ok:
			return "ERR TSDB: Couldn't parse COUNT"
		case n < 1:
			return "ERR TSDB: Invalid COUNT value"
		}
		break
	}
	return ""
}

func (q *query) parseBuckets(w words) (errText string) {
	at := w.index("aggregation")
	if at < 0 {
		return ""
	}
	if q.aggregators, q.length, errText = parseAggregation(w[at+1:]); errText != "" {
		return errText
	}
	i := w.index("empty")
	if q.empty = i >= 0; q.empty && i != at+3 && i != at+5 {
		return "ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag"
	}
	switch i = w.index("buckettimestamp"); {
	case i < 0:
	case i != at+3 && i != at+4:
		return "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag"
	case i+1 == len(w):
		return errArity
	case isEnd(w[i+1]):
		q.shift = q.length
	case string(w[i+1]) == "~" || command.Word(w[i+1], "mid"):
		q.shift = q.length / 2
	case !isStart(w[i+1]):
		return "ERR TSDB: unknown BUCKETTIMESTAMP parameter"
	}
	return ""
}

func isStart(b []byte) bool { return string(b) == "-" || command.Word(b, "start") }
func isEnd(b []byte) bool   { return string(b) == "+" || command.Word(b, "end") }

func (q *query) parseAlign(w words) (errText string) {
	rest, ok := w.after("align")
	if !ok {
		return ""
	}
	start, end := isStart(rest.at(0)), isEnd(rest.at(0))
	switch q.align, ok = parseTime(rest.at(0)); {
	case len(rest) == 0:
		return errArity
	case !ok && !start && !end:
		return "ERR TSDB: unknown ALIGN parameter"
	case q.aggregators == nil:
		return "ERR TSDB: ALIGN parameter can only be used with AGGREGATION"
	case start && string(w[0]) == "-":
		return "ERR TSDB: start alignment can only be used with explicit start timestamp"
	case end && string(w[1]) == "+":
		return "ERR TSDB: end alignment can only be used with explicit end timestamp"
	case start:
		q.align = q.from
	case end:
		q.align = q.to
	}
	return ""
}

func (q *query) parseFilters(w words) (errText string) {
	if rest, ok := w.after("filter_by_value"); ok {
		if q.byValue = true; len(rest) < 2 {
			return "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing"
		} else if q.least, ok = command.ParseFloat(rest[0]); !ok {
			return "ERR TSDB: Couldn't parse MIN"
		} else if q.most, ok = command.ParseFloat(rest[1]); !ok {
			return "ERR TSDB: Couldn't parse MAX"
		}
	}
	if rest, ok := w.after("filter_by_ts"); ok {
		const most = 128 // Redis ignores the others
		for _, word := range rest[:min(len(rest), most)] {
			time, ok := parseTime(word)
			if !ok {
				break
			}
			q.times = append(q.times, time)
		}
		if slices.Sort(q.times); q.times == nil {
			return "ERR TSDB: FILTER_BY_TS one or more arguments are missing"
		}
	}
	return ""
}
