package timeseries

import (
	"math"
	"slices"
)

// query is what TS.RANGE and its relatives ask of one series.
type query struct {
	from, to        int64
	count           int64 // the most rows
	reverse, latest bool
	times           []int64 // FILTER_BY_TS, sorted; nil for all
	byValue         bool
	least, most     float64

	aggregators []aggregator // none: the samples themselves
	grid
	empty bool  // buckets without samples have rows too
	shift int64 // from a bucket's start to the time of its row

	emptyLeft int64 // how many more empty buckets the command may report, over all its series
}

// maxEmptyValues bounds the values of empty buckets, of which a small series can cause any number.
const maxEmptyValues = 10_000_000

const errTooManyBuckets = "ERR TSDB: the range has too many empty buckets; narrow it, or use longer buckets or COUNT"

// limitEmpty allows as many empty buckets as fit into a reply of some bytes.
func (q *query) limitEmpty(bytes int64) {
	const valueBytes = 52 // the longest row with one value
	q.emptyLeft = min(bytes/valueBytes, maxEmptyValues) / int64(q.width())
}

// width returns the number of values in a row.
func (q *query) width() int { return max(len(q.aggregators), 1) }

// run passes the rows to emit, until that returns false. pending is the open bucket for LATEST, or nil.
// run returns false if there are too many empty buckets.
func (q *query) run(s *series, pending *sample, emit func(time int64, values []float64) bool) bool {
	r := reading{query: q, s: s, emit: emit, left: q.count, row: make([]float64, q.width())}
	if len(q.aggregators) == 0 {
		q.samples(s, pending, func(x sample) bool {
			r.row[0] = x.value
			return r.put(x.time)
		})
		return true
	}
	for _, kind := range q.aggregators {
		r.sums = append(r.sums, accumulator{kind: kind, x: math.NaN()})
	}
	r.weighted = slices.Contains(q.aggregators, aggTWA)
	q.samples(s, pending, r.add)
	r.finish()
	return q.emptyLeft >= 0
}

// samples visits the samples in the range that pass the filters.
func (q *query) samples(s *series, pending *sample, visit func(sample) bool) {
	more := true
	filter := func(x sample) bool {
		if _, listed := slices.BinarySearch(q.times, x.time); (listed || q.times == nil) && (!q.byValue || x.value >= q.least && x.value <= q.most) {
			more = visit(x)
		}
		return more
	}
	if last, any := s.last(); pending != nil && (pending.time < q.from || pending.time > q.to || any && pending.time <= last.time) {
		pending = nil
	}
	if pending != nil && q.reverse && !filter(*pending) {
		return
	}
	if q.times == nil {
		s.scan(q.from, q.to, q.reverse, filter)
	}
	for _, span := range q.listedSpans(s) {
		if more {
			s.scan(max(span[0], q.from), min(span[1], q.to), q.reverse, filter)
		}
	}
	if more && pending != nil && !q.reverse {
		filter(*pending)
	}
}

// listedSpans returns the first and the last time of FILTER_BY_TS for each chunk, in the order of reading.
func (q *query) listedSpans(s *series) (spans [][2]int64) {
	previous := -1
	for _, time := range q.times {
		if i, _ := s.span(time, time); i == previous {
			spans[len(spans)-1][1] = time
		} else {
			spans, previous = append(spans, [2]int64{time, time}), i
		}
	}
	if q.reverse {
		slices.Reverse(spans)
	}
	return spans
}

// reading is the run of a query on one series.
type reading struct {
	*query
	s    *series
	emit func(time int64, values []float64) bool
	left int64 // rows
	row  []float64

	sums     []accumulator
	weighted bool // one of them is a time-weighted average
	begun    bool
	bucket   int64 // the start of the bucket that sums are about

	gap      [2]neighbours // the last result of around
	gapKnown bool
}

// put emits r.row, and reports whether more rows are wanted.
func (r *reading) put(time int64) bool {
	if r.left > 0 {
		if r.left--; !r.emit(time, r.row) {
			r.left = 0
		}
	}
	return r.left > 0
}

func (r *reading) rowTime(bucket int64) int64 {
	return int64(min(uint64(max(bucket, 0))+uint64(r.shift), math.MaxInt64))
}

// bounds returns the part of a bucket that lies in the range.
func (r *reading) bounds(bucket int64) (lo, hi uint64) {
	return uint64(max(bucket, r.from)), min(r.end(bucket), uint64(r.to))
}

// edges returns the first and the last bucket of the range, in the order of reading.
func (r *reading) edges() (first, last int64) {
	if r.reverse {
		return r.start(r.to), r.start(r.from)
	}
	return r.start(r.from), r.start(r.to)
}

// between returns how many buckets later than a the bucket b is read, or 0.
func (r *reading) between(a, b int64) uint64 {
	if r.reverse {
		a, b = b, a
	}
	if b <= a {
		return 0
	}
	return uint64(b-a) / uint64(r.length)
}

func (r *reading) next(bucket int64) int64 {
	if r.reverse {
		return bucket - r.length
	}
	return bucket + r.length
}

// beyond returns the neighbours of a time on the side that is read later, or earlier. They need not pass the filters.
func (r *reading) beyond(time int64, later bool) neighbours {
	if later != r.reverse {
		return r.s.after(time)
	}
	return r.s.before(time)
}

// around returns the neighbours before a time, and those from it on. They are the same throughout a run of
// NaN samples, which is therefore not scanned again for each of its buckets.
func (r *reading) around(time int64) (before, after neighbours) {
	before, after = r.gap[0], r.gap[1]
	if !r.gapKnown || before.n > 0 && time <= before.samples[0].time || after.n > 0 && time > after.samples[0].time {
		r.gap, r.gapKnown = [2]neighbours{r.s.before(time), r.s.from(time)}, true
	}
	return r.gap[0], r.gap[1]
}

func (r *reading) add(x sample) bool {
	if !r.begun {
		r.begin(x)
	} else if x.time < r.bucket || uint64(x.time) >= r.end(r.bucket) {
		for i := range r.sums {
			r.sums[i].leave(x)
		}
		bucket := r.start(x.time)
		r.close()
		r.fill(r.next(r.bucket), r.between(r.bucket, bucket)-1)
		r.open(bucket)
	}
	for i := range r.sums {
		r.sums[i].add(x)
	}
	return r.left > 0
}

// begin opens the bucket of the first sample. Only a time-weighted average also has empty buckets before the
// first sample in the range and after the last.
func (r *reading) begin(x sample) {
	bucket := r.start(x.time)
	if first, _ := r.edges(); r.weighted {
		r.fill(first, r.between(first, bucket))
	}
	if r.open(bucket); !r.weighted {
		return
	}
	if near := r.beyond(x.time, false); near.n > 0 {
		for i := range r.sums {
			r.sums[i].enter(near.samples[0])
		}
	}
}

func (r *reading) open(bucket int64) {
	r.begun, r.bucket = true, bucket
	lo, hi := r.bounds(bucket)
	for i := range r.sums {
		a := &r.sums[i]
		previous, valid := a.line.previous, a.valid
		if a.reset(lo, hi, r.reverse); valid {
			a.enter(previous)
		}
	}
}

// close emits the row of the present bucket.
func (r *reading) close() {
	if !r.empty && !slices.ContainsFunc(r.sums, func(a accumulator) bool { return a.valid }) {
		return
	}
	for i := range r.sums {
		switch a := &r.sums[i]; {
		case a.valid:
			r.row[i] = a.result()
		case a.kind == aggTWA:
			lo, hi := r.bounds(r.bucket)
			before, _ := r.around(int64(lo))
			_, after := r.around(int64(hi))
			r.row[i] = emptyTWA(lo, hi, &before, &after)
		default:
			r.row[i] = a.empty()
		}
	}
	r.put(r.rowTime(r.bucket))
}

// fill emits n empty buckets, if the query asks for them. With a time-weighted average it does so only if
// the series has samples on both sides of the first.
func (r *reading) fill(bucket int64, n uint64) {
	if n = min(n, uint64(r.left)); !r.empty || n == 0 {
		return
	}
	var before, after neighbours
	if r.weighted {
		lo, _ := r.bounds(bucket)
		if before, after = r.around(int64(lo)); before.n == 0 || after.n == 0 {
			return
		}
	}
	if r.emptyLeft -= int64(min(n, maxEmptyValues+1)); r.emptyLeft < 0 {
		r.left = 0
	}
	for ; n > 0 && r.left > 0; n, bucket = n-1, r.next(bucket) {
		for i := range r.sums {
			if r.row[i] = r.sums[i].empty(); r.sums[i].kind == aggTWA {
				lo, hi := r.bounds(bucket)
				r.row[i] = emptyTWA(lo, hi, &before, &after)
			}
		}
		r.put(r.rowTime(bucket))
	}
}

func (r *reading) finish() {
	first, last := r.edges()
	if !r.begun {
		if r.weighted && r.from <= r.to {
			r.fill(first, min(r.between(first, last), math.MaxInt64)+1)
		}
		return
	}
	for i := range r.sums {
		if a := &r.sums[i]; a.kind == aggTWA && a.valid && r.left > 0 {
			if near := r.beyond(a.line.previous.time, true); near.n > 0 {
				a.leave(near.samples[0])
			}
		}
	}
	if r.close(); r.weighted {
		// Redis goes on from the time of the row, which with BUCKETTIMESTAMP end is in the next bucket.
		bucket := r.start(r.rowTime(r.bucket))
		r.fill(r.next(bucket), r.between(bucket, last))
	}
}
