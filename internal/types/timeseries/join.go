package timeseries

import (
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// column is the part of one series in the reply of TS.NRANGE, which joins several by time.
type column struct {
	query
	rows rows
}

func joinRanges(reverse bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		n, ok := command.ParseInt(c.Arg(1))
		if (!ok || n < 1) && refuse(c, "ERR TSDB: numkeys must be a positive integer") || n > int64(len(c.Argv)-4) && refuse(c, errArity) {
			return
		}
		columns, errText := parseColumns(c.Argv[2+n:], int(n), reverse)
		if !refuse(c, errText) && readColumns(c, columns) {
			replyJoined(c, columns)
		}
	}
}

// parseColumns reads the options of TS.RANGE, in which AGGREGATION has an argument with aggregators for each of n keys.
func parseColumns(w words, n int, reverse bool) (columns []column, errText string) {
	var aggregators words
	first := w.index("aggregation") + 1
	if first > 0 {
		count := slices.IndexFunc(w[first:], func(word []byte) bool { _, ok := command.ParseInt(word); return ok })
		if count != n {
			return nil, "ERR TSDB: the number of AGGREGATION arguments must be equal to numkeys"
		}
		aggregators, w = w[first:first+n], slices.Concat(w[:first+1], w[first+n:])
	}
	var shared column
	errText = shared.parse(w, reverse)
	columns = slices.Repeat([]column{shared}, n)
	for i := 0; i < len(aggregators) && errText == ""; i++ {
		columns[i].aggregators, _, errText = parseAggregation(words{aggregators[i], w[first+1]})
	}
	return columns, errText
}

// The reply has a value for each time and each key, so it can be far larger than the series.
const errJoinTooBig = "ERR TSDB: the reply would be too large; narrow the range, or use fewer keys or COUNT"

// readColumns sets the rows of each column. If it returns false, it has replied with an error.
func readColumns(c *command.Ctx, columns []column) (ok bool) {
	left, o := c.MaxExpansion(), c.Obj(0)
	columns[0].limitEmpty(left)
	for i := range columns {
		col := &columns[i]
		var openBucket *sample
		if ok = find(c, 2+i, o); ok && col.latest {
			openBucket, ok = latest(c, o)
		}
		if !ok {
			return false
		}
		s := open(o)
		col.emptyLeft = columns[max(i-1, 0)].emptyLeft
		ok = col.run(&s, openBucket, func(time int64, values []float64) bool {
			col.rows, left = appendRow(col.rows, time, values...), left-int64(8+8*len(values))
			return left >= 0
		})
		if !ok && refuse(c, errTooManyBuckets) || left < 0 && refuse(c, errJoinTooBig) {
			return false
		}
	}
	return true
}

func replyJoined(c *command.Ctx, columns []column) {
	start, n, end := c.Defer(), 0, int64(c.Len())+c.MaxExpansion()
	var values []float64
	for q := &columns[0].query; int64(n) < q.count && !c.Overrun(); n++ {
		time := int64(-1)
		for i := range columns {
			if r := columns[i].rows; len(r) > 0 && (time < 0 || r.time() < time != q.reverse) {
				time = r.time()
			}
		}
		if time < 0 {
			break
		} else if int64(c.Len()) > end {
			c.Rewind(start)
			c.Error(errJoinTooBig)
			return
		}
		values = values[:0]
		for i := range columns {
			values = columns[i].take(values, time)
		}
		c.Array(2)
		c.Int(time)
		c.Array(len(values))
		replyValues(c, values)
	}
	c.EndArray(start, n)
}

// take removes the next row if it has a time, and appends its values. Otherwise it appends NaNs.
func (col *column) take(values []float64, time int64) []float64 {
	has := len(col.rows) > 0 && col.rows.time() == time
	for i := range col.width() {
		if values = append(values, math.NaN()); has {
			values[len(values)-1] = col.rows.value(i)
		}
	}
	if has {
		col.rows = col.rows[8+8*col.width():]
	}
	return values
}
