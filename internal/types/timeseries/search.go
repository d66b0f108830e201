package timeseries

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// search is a command that finds series by their labels. Each node that has some of them computes their rows.
// The node with the client checks the client's rights, groups the series and replies.
//
// The Data of a command.Found is the labels as one field (appendField), and then the rows: a time and
// the values of each, 8 bytes apiece, little endian.
type search struct {
	filter
	query
	keysOnly, newestOnly bool // TS.QUERYINDEX and TS.MGET

	labelsOnly bool  // TS.QUERYLABELS
	valuesOf   words // the label whose values it asks for; none for the names

	excludeEmpty bool
	withLabels   bool
	selected     words

	groupBy []byte // nil: no groups
	reducer aggregator
}

// searchParser reads the arguments of a search, after the command's name.
type searchParser func(w words, s *search) (errText string)

func parseQueryIndex(w words, s *search) (errText string) {
	s.keysOnly = true
	s.filter, errText = parseFilter(w)
	return errText
}

func parseQueryLabels(w words, s *search) (errText string) {
	switch s.labelsOnly, s.withLabels = true, true; {
	case command.Word(w[0], "labels"):
		w = w[1:]
	case !command.Word(w[0], "values"):
		return "ERR TSDB: unknown subtype, must be one of LABELS|VALUES"
	case len(w) < 2:
		return errArity
	default:
		s.valuesOf, w = w[1:2], w[2:]
	}
	if len(w) > 0 && !command.Word(w[0], "filter") {
		return "ERR TSDB: unknown argument, expected FILTER"
	} else if len(w) > 0 {
		s.filter, errText = parseFilter(w[1:])
	}
	return errText
}

func parseMGet(w words, s *search) (errText string) {
	terms, ok := w.after("filter")
	if s.newestOnly, s.latest = true, w.has("latest"); !ok {
		return errArity
	}
	if errText = s.parseShown(w); errText == "" {
		s.filter, errText = parseFilter(terms)
	}
	return errText
}

func parseMRange(reverse bool) searchParser {
	return func(w words, s *search) (errText string) {
		if i := w.index("excludeempty"); i >= 2 && !command.Word(w[i-1], "groupby") && !command.Word(w[i-1], "selected_labels") {
			s.excludeEmpty, w = true, slices.Concat(w[:i], w[i+1:])
		}
		if errText = s.query.parse(w, reverse); errText != "" {
			return errText
		}
		first, end := w.index("filter")+1, w.index("groupby")
		if first == 0 {
			return "ERR TSDB: missing FILTER argument"
		}
		if errText = s.parseShown(w); errText != "" {
			return errText
		}
		if end < 0 {
			end = len(w)
		}
		switch {
		case end < first:
			return "ERR TSDB: GROUPBY should always come after filter"
		case end == first:
			return "ERR TSDB: missing labels for filter argument"
		}
		if s.filter, errText = parseFilter(w[first:end]); errText != "" || end == len(w) {
			return errText
		}
		return s.parseGroups(w[end+1:])
	}
}

func (s *search) parseGroups(w words) (errText string) {
	if len(w) != 3 || !command.Word(w[1], "reduce") {
		return errArity
	}
	switch s.groupBy, s.reducer = w[0], named[aggregator](aggregatorNames[:], w[2]); s.reducer {
	case 0, aggFirst, aggLast, aggTWA:
		return "ERR TSDB: Invalid reducer type"
	}
	if s.excludeEmpty {
		return "ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY"
	}
	if s.width() > 1 {
		return "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified"
	}
	return ""
}

// afterSelected are the keywords that end the names of SELECTED_LABELS.
var afterSelected = []string{"", "withlabels", "aggregation", "limit", "groupby", "reduce", "filter", "filter_by_value", "filter_by_ts", "count"}

func (s *search) parseShown(w words) (errText string) {
	const most = 50
	rest, selects := w.after("selected_labels")
	if s.withLabels = w.has("withlabels"); !selects {
		return ""
	}
	if end := slices.IndexFunc(rest, func(word []byte) bool { return named[uint8](afterSelected, word) != 0 }); end >= 0 {
		rest = rest[:end]
	}
	switch s.selected = rest; {
	case s.withLabels:
		return "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together"
	case len(rest) > most:
		return "ERR TSDB: reached max size for SELECT_LABELS"
	case len(rest) == 0:
		return "ERR TSDB: SELECT_LABELS should have at least 1 parameter"
	}
	return ""
}

// search is the Spec.Search of a command.
func (parse searchParser) search(here *command.Search) (errText string) {
	var s search
	if errText = parse(here.Argv[1:], &s); errText != "" {
		return errText
	}
	s.limitEmpty(here.MaxExpansion())
	matches, errText := here.Select(command.Selector{Tags: s.tags(), Matches: s.matches, Links: s.latest})
	if errText != "" {
		return errText
	}
	slices.SortFunc(matches, func(a, b store.Obj) int { return bytes.Compare(a.Key(), b.Key()) })
	matches = slices.CompactFunc(matches, func(a, b store.Obj) bool { return bytes.Equal(a.Key(), b.Key()) })
	if s.groupBy != nil { // groups are reduced from whole ranges, oldest first
		s.reverse, s.count = false, math.MaxInt64
	}
	var source store.Obj
	for i := range matches {
		o := &matches[i]
		if who := here.Ctx().Client; who != nil && !s.keysOnly && !who.Sees(o.Key()) {
			if s.labelsOnly {
				continue
			}
			who.MayRead(o.Key()) // records the refusal
			return errUnreadable
		}
		found := command.Found{Key: bytes.Clone(o.Key())}
		if one := open(o); !s.keysOnly {
			var openBucket *sample
			if s.latest && one.hasSource {
				if errText = here.CheckLinks(o); errText != "" {
					return errText
				}
				openBucket = pending(here.FindLink, found.Key, &one, &source)
			}
			if found.Data = s.encode(&one, openBucket); found.Data == nil {
				return errTooManyBuckets
			}
		}
		here.Found = append(here.Found, found)
	}
	return ""
}

const errUnreadable = "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter"

// encode returns the Data of a series, or nil if it has too many empty buckets.
func (s *search) encode(one *series, openBucket *sample) []byte {
	var shown labels
	if s.withLabels || s.selected != nil || s.groupBy != nil {
		shown = one.labels()
	}
	data := appendField(nil, shown)
	put := func(time int64, values []float64) bool {
		data = appendRow(data, time, values...)
		return true
	}
	switch last, any := one.last(); {
	case s.labelsOnly:
	case !s.newestOnly:
		if !s.query.run(one, openBucket, put) {
			return nil
		}
	case openBucket != nil:
		return appendRow(data, openBucket.time, openBucket.value)
	case any:
		return appendRow(data, last.time, last.value)
	}
	return data
}

func appendRow(dst []byte, time int64, values ...float64) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(time))
	for _, v := range values {
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
	}
	return dst
}

// result is a series or a group in a reply.
type result struct {
	name   []byte
	labels labels
	rows   rows
}

// rows is rows in the form of Data.
type rows []byte

func (r rows) time() int64 { return int64(binary.LittleEndian.Uint64(r)) }
func (r rows) value(i int) float64 {
	return math.Float64frombits(binary.LittleEndian.Uint64(r[8+8*i:]))
}

// run is the handler of a command.
func (parse searchParser) run(c *command.Ctx) {
	var s search
	if refuse(c, parse(c.Argv[1:], &s)) {
		return
	}
	found, ok := c.SearchAll()
	if ok && s.keysOnly { // like KEYS, it needs no right to the keys
		c.Set(len(found))
		for _, f := range found {
			c.Bulk(f.Key)
		}
	} else if ok && s.labelsOnly {
		s.replyDistinct(c, found)
	} else if ok {
		s.reply(c, found)
	}
}

// replyDistinct is the reply of TS.QUERYLABELS. It leaves out the series that the user may not read.
func (s *search) replyDistinct(c *command.Ctx, found []command.Found) {
	distinct := map[string]bool{}
	for _, f := range found {
		if c.Client != nil && !c.Client.Sees(f.Key) {
			continue
		}
		l, _, _ := cutField(f.Data)
		for name, value := range labels(l).all {
			if s.valuesOf == nil {
				distinct[string(name)] = true
			} else if bytes.Equal(name, s.valuesOf[0]) {
				distinct[string(value)] = true
			}
		}
	}
	c.Set(len(distinct))
	for _, text := range slices.Sorted(maps.Keys(distinct)) {
		c.BulkString(text)
	}
}

func (s *search) reply(c *command.Ctx, found []command.Found) {
	all := make([]result, len(found))
	for i, f := range found {
		l, data, ok := cutField(f.Data)
		switch all[i] = (result{f.Key, l, data}); {
		case c.Client != nil && !c.Client.MayRead(f.Key):
			c.Error(errUnreadable)
			return
		case !ok || len(data)%(8+8*s.width()) != 0:
			c.Error("ERR TSDB: another node has sent a damaged time series")
			return
		}
	}
	if s.groupBy != nil {
		s.replyGroups(c, all)
		return
	}
	if s.excludeEmpty {
		all = slices.DeleteFunc(all, func(r result) bool { return len(r.rows) == 0 })
	}
	replyPairs(c, len(all))
	for _, r := range all {
		described := c.RESP3() && !s.newestOnly
		replyEntry(c, r.name, 2+int(flag(described)))
		if s.replyShown(c, r.labels); described {
			c.Map(1)
			c.BulkString("aggregators")
			c.Array(len(s.aggregators))
			for _, kind := range s.aggregators {
				c.BulkString(aggregatorNames[kind])
			}
		}
		if s.newestOnly && len(r.rows) > 0 {
			replyRow(c, r.rows.time(), []float64{r.rows.value(0)})
		} else {
			s.replyRows(c, r.rows, false)
		}
	}
}

// replyShown replies with the labels that the command has asked for.
func (s *search) replyShown(c *command.Ctx, l labels) {
	if s.withLabels {
		replyLabels(c, l)
		return
	}
	replyPairs(c, len(s.selected))
selected:
	for _, wanted := range s.selected {
		for name, value := range l.all {
			if bytes.EqualFold(name, wanted) {
				replyEntry(c, name, 1)
				c.Bulk(value)
				continue selected
			}
		}
		replyEntry(c, wanted, 1)
		c.Null()
	}
}

func (s *search) replyRows(c *command.Ctx, all rows, backward bool) {
	values := make([]float64, s.width())
	size := 8 + 8*len(values)
	n := int(min(int64(len(all)/size), s.count))
	c.Array(n)
	for i := 0; i < n && !c.Overrun(); i++ {
		row := all[i*size:]
		if backward {
			row = all[len(all)-(i+1)*size:]
		}
		for k := range values {
			values[k] = row.value(k)
		}
		replyRow(c, row.time(), values)
	}
}

func (s *search) replyGroups(c *command.Ctx, all []result) {
	groups := map[string][]result{}
	for _, r := range all {
		for name, value := range r.labels.all {
			if bytes.Equal(name, s.groupBy) {
				groups[string(value)] = append(groups[string(value)], r)
				break
			}
		}
	}
	replyPairs(c, len(groups))
	for _, value := range slices.Sorted(maps.Keys(groups)) {
		var sources [][]byte
		for _, r := range groups[value] {
			sources = append(sources, r.name)
		}
		l, reducer := labels{}.with(s.groupBy, []byte(value)), []byte(aggregatorNames[s.reducer])
		if !c.RESP3() || !s.withLabels {
			l = l.with([]byte("__reducer__"), reducer).with([]byte("__source__"), bytes.Join(sources, []byte(",")))
		}
		replyEntry(c, slices.Concat(s.groupBy, []byte("="), []byte(value)), 2+2*int(flag(c.RESP3())))
		if s.replyShown(c, l); c.RESP3() {
			replyList(c, "reducers", reducer)
			replyList(c, "sources", sources...)
		}
		s.replyRows(c, reduce(groups[value], s.reducer), s.reverse)
	}
}

func replyList(c *command.Ctx, name string, items ...[]byte) {
	c.Map(1)
	c.BulkString(name)
	c.Array(len(items))
	for _, item := range items {
		c.Bulk(item)
	}
}
