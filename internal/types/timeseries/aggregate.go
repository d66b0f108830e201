package timeseries

import (
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// aggregator is a function of the samples in a bucket. The numbers are those of Redis's files.
//
// Replies must equal those of Redis in every digit, which fixes the order of the operations in this file.
// A conversion to float64 around a product keeps the compiler from fusing it with an addition.
type aggregator uint8

const (
	aggMin aggregator = iota + 1
	aggMax
	aggSum
	aggAvg
	aggCount
	aggFirst
	aggLast
	aggRange
	aggStdP
	aggStdS
	aggVarP
	aggVarS
	aggTWA
	aggCountNaN
	aggCountAll
)

var aggregatorNames = [...]string{"", "min", "max", "sum", "avg", "count", "first", "last", "range", "std.p", "std.s", "var.p", "var.s", "twa", "countnan", "countall"}

// named returns the position of a word among names, whose first is empty, or 0.
func named[T ~uint8](names []string, word []byte) T {
	return T(1 + slices.IndexFunc(names[1:], func(name string) bool { return command.Word(word, name) }))
}

// takes reports whether a value counts for an aggregator.
func (g aggregator) takes(value float64) bool {
	return g == aggCountAll || math.IsNaN(value) == (g == aggCountNaN)
}

func (g aggregator) counts() bool { return g == aggCount || g == aggCountNaN || g == aggCountAll }

// resumable reports whether an aggregate is all that it takes to add more samples to its bucket.
func (g aggregator) resumable() bool {
	return g == aggMin || g == aggMax || g == aggSum || g == aggFirst || g == aggLast || g.counts()
}

// accumulator is the state of an aggregator within one bucket.
type accumulator struct {
	// x is a sum, a count, an area, the maximum, or the first or last value. y is the minimum or a sum of squares.
	x, y float64
	n    uint64
	line line // for aggTWA

	kind  aggregator
	valid bool // it has taken a value
	mean  bool // the sum of aggAvg has overflowed, so x is the mean
}

// line is the state of a time-weighted average, which joins the samples by straight lines. Times are
// unsigned, as in Redis, whose results show that where a filter hides samples.
type line struct {
	previous           sample
	entry, exit        uint64 // the ends of the bucket, in the order of reading
	first, last        uint64 // of the part that the line covers
	continued, reverse bool   // continued: the line comes from a sample before the bucket
}

// reset begins a bucket from lo to hi. aggLast keeps its value, which fills empty buckets.
func (a *accumulator) reset(lo, hi uint64, reverse bool) {
	last := a.x
	*a = accumulator{kind: a.kind}
	switch a.kind {
	case aggMin, aggMax, aggRange:
		a.x, a.y = -math.MaxFloat64, math.MaxFloat64
	case aggLast:
		a.x = last
	case aggTWA:
		if a.line = (line{entry: lo, exit: hi}); reverse {
			a.line = line{entry: hi, exit: lo, reverse: true}
		}
	}
}

// resume sets the state of a resumable aggregator from its result.
func (a *accumulator) resume(result float64) {
	if a.x, a.valid = result, true; a.kind == aggMin || a.kind == aggMax {
		a.y = result
	}
}

// add adds a sample, if the aggregator takes it.
func (a *accumulator) add(s sample) {
	v := s.value
	if !a.kind.takes(v) {
		return
	}
	switch a.kind {
	case aggMin, aggMax, aggRange:
		if v > a.x || !a.valid {
			a.x = v
		}
		if v < a.y || !a.valid {
			a.y = v
		}
	case aggSum:
		a.x += v
	case aggAvg:
		a.n++
		if n := float64(a.n); a.mean {
			a.x += v/n - a.x/n
		} else if math.IsInf(a.x+v, 0) && !math.IsInf(a.x, 0) && !math.IsInf(v, 0) {
			a.x, a.mean = a.x/n+v/n, true
		} else {
			a.x += v
		}
	case aggCount, aggCountNaN, aggCountAll:
		a.x++
	case aggFirst, aggLast:
		if a.kind == aggLast || !a.valid {
			a.x = v
		}
	case aggTWA:
		a.extend(s)
	default:
		a.n, a.x, a.y = a.n+1, a.x+v, a.y+float64(v*v)
	}
	a.valid = true
}

// enter gives a time-weighted average the last sample before its bucket.
func (a *accumulator) enter(s sample) {
	if a.kind == aggTWA {
		a.line.previous, a.line.continued = s, true
	}
}

func (a *accumulator) extend(s sample) {
	l := &a.line
	early, late := l.segment(s)
	switch {
	case a.n > 0:
		a.x += area(uint64(early.time), early.value, uint64(late.time), late.value)
	case l.continued:
		a.x, l.first = a.x+l.cut(s, l.entry, !l.reverse), l.entry
	default:
		l.first = uint64(s.time)
	}
	l.previous, l.last, a.n = s, uint64(s.time), a.n+1
}

// leave gives a time-weighted average the first sample after its bucket.
func (a *accumulator) leave(s sample) {
	if l := &a.line; a.kind == aggTWA && a.valid && !math.IsNaN(s.value) {
		a.x, l.last = a.x+l.cut(s, l.exit, l.reverse), l.exit
	}
}

// segment returns the previous sample and s in the order of time.
func (l *line) segment(s sample) (early, late sample) {
	if l.reverse {
		return s, l.previous
	}
	return l.previous, s
}

// cut returns the area under the segment to s that lies before or after a time.
func (l *line) cut(s sample, at uint64, after bool) float64 {
	early, late := l.segment(s)
	v := interpolate(early, late, at)
	if after {
		return area(at, v, uint64(late.time), late.value)
	}
	return area(uint64(early.time), early.value, at, v)
}

func interpolate(early, late sample, at uint64) float64 {
	return early.value + float64(at-uint64(early.time))*(late.value-early.value)/float64(uint64(late.time-early.time))
}

func area(from uint64, a float64, to uint64, b float64) float64 {
	return float64((a + b) * float64(to-from) / 2)
}

// result returns the aggregate of a valid accumulator.
func (a *accumulator) result() float64 { return a.portable(a.compute()) }

// portable gives a NaN from arithmetic the bits that it has on amd64. On arm64 it has the other sign.
func (a *accumulator) portable(v float64) float64 {
	if math.IsNaN(v) && a.kind != aggFirst && a.kind != aggLast {
		return math.Float64frombits(0xfff8 << 48)
	}
	return v
}

func (a *accumulator) compute() float64 {
	n := float64(a.n)
	switch a.kind {
	case aggMin:
		return a.y
	case aggRange:
		return a.x - a.y
	case aggAvg:
		if !a.mean {
			return a.x / n
		}
	case aggTWA:
		if l := &a.line; l.first != l.last {
			return a.x / math.Abs(float64(int64(l.last-l.first)))
		}
		return a.line.previous.value
	case aggStdP, aggStdS, aggVarP, aggVarS:
		mean := a.x / n
		v := (a.y - 2*a.x*a.x/n + float64(mean*mean*n)) / n
		if corrected := a.kind == aggStdS || a.kind == aggVarS; corrected && a.n == 1 {
			v = 0
		} else if corrected {
			v = v * n / (n - 1)
		}
		if a.kind == aggStdP || a.kind == aggStdS {
			return math.Sqrt(v)
		}
		return v
	}
	return a.x
}

// empty returns the aggregate of a bucket without values.
func (a *accumulator) empty() float64 {
	switch {
	case a.kind == aggLast:
		return a.x
	case a.kind == aggSum || a.kind.counts():
		return 0
	}
	return math.NaN()
}

// emptyTWA returns the time-weighted average from lo to hi, where there are no samples. With samples on one
// side only, the nearest one counts for half the distance to its own neighbour.
func emptyTWA(lo, hi uint64, before, after *neighbours) float64 {
	early, late := before.samples[0], after.samples[0]
	switch {
	case before.n > 0 && after.n > 0:
		return (interpolate(early, late, lo) + interpolate(early, late, hi)) / 2
	case after.n > 1 && hi+uint64(after.samples[1].time-late.time)/2 > uint64(late.time):
		return late.value
	case before.n > 1 && uint64(early.time)+uint64(early.time-before.samples[1].time)/2 > lo:
		return early.value
	}
	return math.NaN()
}

// grid divides time into buckets of one length, one of which starts at align.
type grid struct{ length, align int64 }

// start returns where the bucket with a time starts, which may be before 0.
func (g grid) start(time int64) int64 {
	offset := (time - g.align) % g.length
	if offset < 0 {
		offset += g.length
	}
	return time - offset
}

// end returns the end of the bucket with a start, which may be beyond the latest time.
func (g grid) end(start int64) uint64 { return uint64(start) + uint64(g.length) }

// lastOf returns the latest time in the bucket with a start.
func (g grid) lastOf(start int64) int64 { return int64(min(g.end(start)-1, math.MaxInt64)) }
