package ft

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/indexing"
	"github.com/skeindb/skein/internal/search/merge"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// replyResults writes the frame that FT.SEARCH and FT.AGGREGATE share around n results. result writes the parts of one,
// each after a call of label.
func replyResults(c *command.Ctx, total, n, parts int, result func(i int)) {
	if !c.RESP3() {
		c.Array(1 + n*parts)
		c.Int(int64(total))
		for i := 0; i < n && !c.Overrun(); i++ {
			result(i)
		}
		return
	}
	c.Map(5)
	c.Simple("attributes")
	c.Array(0)
	c.Simple("format")
	c.Simple("STRING")
	c.Simple("results")
	c.Array(n)
	for i := 0; i < n && !c.Overrun(); i++ {
		c.Map(parts + 1)
		result(i)
		c.Simple("values")
		c.Array(0)
	}
	c.Simple("total_results")
	c.Int(int64(total))
	c.Simple("warning")
	c.Array(0)
}

// label names a part of a result, which only RESP3 does.
func label(c *command.Ctx, name string) {
	if c.RESP3() {
		c.Simple(name)
	}
}

func (call *searchCall) replyDocuments(c *command.Ctx, answers []merge.Answer, deadline time.Time) error {
	a := &answers[0]
	skip := min(call.offset, len(a.Hits))
	if err := call.markRows(a.Rows[skip:], indexing.Room(c), deadline); err != nil {
		return err
	}
	parts := 1 + command.BoolInt(call.withScores) + command.BoolInt(call.withPayloads) + command.BoolInt(call.withSortKeys) + command.BoolInt(!call.noContent)
	var fields []aggregate.Pair
	replyResults(c, a.Total, len(a.Hits)-skip, int(parts), func(i int) {
		hit, row := &a.Hits[skip+i], &a.Rows[skip+i]
		label(c, "id")
		c.BulkString(hit.Key)
		if call.withScores {
			label(c, "score")
			c.Double(hit.Score)
		}
		if call.withPayloads {
			if label(c, "payload"); call.Def.PayloadField == "" {
				c.Null()
			} else {
				replyValue(c, row.Values[0])
			}
		}
		if call.withSortKeys {
			label(c, "sortkey")
			replyValue(c, call.sortKey(hit.Sort, row))
		}
		if !call.noContent {
			label(c, "extra_attributes")
			fields = call.appendFields(fields[:0], hit, row)
			replyPairs(c, fields)
		}
	})
	return nil
}

// markRows highlights and summarizes the rows in place. That comes before the reply begins, because it can fail.
func (call *searchCall) markRows(rows []document.Row, room int64, deadline time.Time) (err error) {
	if !call.highlight.on && !call.summarize.on {
		return nil
	}
	defer query.Catch(&err)
	m := &call.markup
	m.Work = (&index.Timer{Deadline: deadline}).Work
	perMatch := int64(len(m.Open) + len(m.Close) + len(m.Separator))
	for _, row := range rows {
		if row.Bytes()/2*perMatch > room { // every other byte may be a match
			return indexing.ErrTooLarge
		}
		for _, col := range call.columns {
			if col.distance < 0 {
				row.Values[col.value] = call.mark(col.field, row.Values[col.value])
			}
		}
		for pair := range slices.Chunk(row.All, 2) {
			pair[1] = call.mark(call.textField(pair[0]), expr.Str(pair[1])).Str
		}
		room -= row.Bytes()
	}
	return nil
}

func (call *searchCall) sortKey(v index.SortValue, row *document.Row) expr.Value {
	switch f := call.Def.Field(call.request.Order.By); {
	case !v.Present:
		return expr.Value{}
	case v.IsText:
		return expr.Str("$" + v.Text)
	case call.Projection.All && !call.Def.JSON && f >= 0 && !call.Def.Fields[f].Sortable && len(row.Values) > 0:
		// Redis shows the hash's text in this case. It is the last of the columns.
		return expr.Str("$" + row.Values[len(row.Values)-1].Str)
	}
	return expr.Str("#" + strconv.FormatFloat(v.Number, 'g', 17, 64))
}

func (call *searchCall) appendFields(fields []aggregate.Pair, hit *index.Hit, row *document.Row) []aggregate.Pair {
	for _, col := range call.columns {
		var v expr.Value
		if col.distance < 0 {
			v = row.Values[col.value]
		} else if d := hit.Distances[col.distance]; !math.IsNaN(d) {
			v = expr.Num(d)
		}
		if v.Kind != expr.Missing {
			fields = append(fields, aggregate.Pair{Name: col.name, Value: v})
		}
	}
	for all := row.All; len(all) > 0; all = all[2:] {
		name, v := all[0], expr.Str(all[1])
		if call.hasColumn(name) || name != "" && name == call.Def.PayloadField {
			continue
		}
		fields = append(fields, aggregate.Pair{Name: name, Value: v})
	}
	return fields
}

// mark highlights and summarizes the value of a field, if the client has asked for that.
func (call *searchCall) mark(field int, v expr.Value) expr.Value {
	if field < 0 || v.Kind != expr.String || call.Def.Fields[field].Type != schema.Text {
		return v
	}
	m, f := call.markup, &call.Def.Fields[field]
	if m.Summarize = call.summarize.has(f); !call.highlight.has(f) {
		if m.Open, m.Close = "", ""; !m.Summarize {
			return v
		}
	}
	return expr.Str(call.request.Query.Mark(field, v.Str, m))
}

func replyRows(c *command.Ctx, total int, rows [][]aggregate.Pair) {
	replyResults(c, total, len(rows), 1, func(i int) {
		label(c, "extra_attributes")
		replyPairs(c, rows[i])
	})
}

func replyPairs(c *command.Ctx, pairs []aggregate.Pair) {
	c.Map(len(pairs))
	for _, p := range pairs {
		c.BulkString(p.Name)
		replyValue(c, p.Value)
	}
}

func replyValue(c *command.Ctx, v expr.Value) {
	switch v.Kind {
	case expr.Missing, expr.Null:
		c.Null()
	case expr.List:
		c.Array(len(v.List))
		for _, element := range v.List {
			replyValue(c, element)
		}
	default:
		c.BulkString(v.String())
	}
}

// replyName writes a simple string, as Redis does for names, unless that cannot hold it.
func replyName(c *command.Ctx, name string) {
	if strings.ContainsAny(name, "\r\n") {
		c.BulkString(name)
	} else {
		c.Simple(name)
	}
}

func replyLines(c *command.Ctx, text string) { replyAny(c, strings.Split(text, "\n")) }

func replySet(c *command.Ctx, members []string, reply func(*command.Ctx, string)) {
	c.Set(len(members))
	for _, m := range members {
		reply(c, m)
	}
}

// Types for replyAny.
type (
	object []any // names and values in turn
	bulk   string
)

func bulks(texts []string) (list []any) {
	for _, text := range texts {
		list = append(list, bulk(text))
	}
	return list
}

// replyAny writes a nested reply where speed does not matter.
func replyAny(c *command.Ctx, v any) {
	var elements []any
	switch v := v.(type) {
	case string:
		replyName(c, v)
	case bulk:
		c.BulkString(string(v))
	case int:
		c.Int(int64(v))
	case float64:
		c.Double(v)
	case []string:
		c.Array(len(v))
		for _, name := range v {
			replyName(c, name)
		}
	case object:
		c.Map(len(v) / 2)
		elements = v
	default:
		elements = v.([]any)
		c.Array(len(elements))
	}
	for _, element := range elements {
		replyAny(c, element)
	}
}
