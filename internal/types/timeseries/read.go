package timeseries

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// latest returns the open bucket of the rule that writes to the series that o is on, or nil.
// If ok is false, it has replied with an error.
func latest(c *command.Ctx, o *store.Obj) (x *sample, ok bool) {
	s := open(o)
	if s.hasSource && !reach(c, o) {
		return nil, false
	}
	return pending(c.FindKey, o.Key(), &s, c.Obj(1)), true
}

func get(c *command.Ctx) {
	o := c.Obj(0)
	if len(c.Argv) > 3 && refuse(c, errArity) || !find(c, 1, o) {
		return
	}
	s := open(o)
	x, any := s.last()
	if len(c.Argv) == 3 {
		if !command.Word(c.Arg(2), "latest") && refuse(c, "ERR TSDB: wrong 3rd argument") {
			return
		}
		if open, ok := latest(c, o); !ok {
			return
		} else if open != nil {
			x, any = *open, true
		}
	}
	if any {
		replyRow(c, x.time, []float64{x.value})
	} else {
		c.Array(0)
	}
}

func readRange(c *command.Ctx) {
	var q query
	var openBucket *sample
	o, ok := c.Obj(0), true
	if !find(c, 1, o) || refuse(c, q.parse(c.Argv[2:], c.Spec.Name == "ts.revrange")) {
		return
	}
	if q.latest {
		if openBucket, ok = latest(c, o); !ok {
			return
		}
	}
	q.limitEmpty(c.MaxExpansion())
	s, start, n := open(o), c.Defer(), 0
	if q.run(&s, openBucket, func(time int64, values []float64) bool {
		replyRow(c, time, values)
		n++
		return !c.Overrun()
	}) {
		c.EndArray(start, n)
	} else {
		c.Rewind(start)
		c.Error(errTooManyBuckets)
	}
}

func replyRow(c *command.Ctx, time int64, values []float64) {
	c.Array(1 + len(values))
	c.Int(time)
	replyValues(c, values)
}

func replyValues(c *command.Ctx, values []float64) {
	for _, v := range values {
		if c.RESP3() {
			c.Double(v)
		} else if c.Fits(0) {
			c.Buf = append(appendValue(append(c.Buf, '+'), v), '\r', '\n')
		}
	}
}

// appendValue appends a value as RESP2 has it: the shortest digits, with an exponent unless the value is from 1 to
// below 1e16, such as 20.1, 5E-1 and 1E16.
func appendValue(dst []byte, v float64) []byte {
	switch size := math.Abs(v); {
	case math.IsInf(v, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(v, -1):
		return append(dst, "-Infinity"...)
	case size == 0 || math.IsNaN(v) || size >= 1 && size < 1e16:
		return strconv.AppendFloat(dst, v, 'f', -1, 64)
	}
	dst = strconv.AppendFloat(dst, v, 'E', -1, 64)
	at := bytes.LastIndexByte(dst, 'E') + 1
	exponent, _ := strconv.Atoi(string(dst[at:]))
	return strconv.AppendInt(dst[:at], int64(exponent), 10)
}

// replyPairs begins n named entries, which are a map in RESP3.
func replyPairs(c *command.Ctx, n int) {
	if c.RESP3() {
		c.Map(n)
	} else {
		c.Array(n)
	}
}

// replyEntry begins such an entry. The caller adds its n values.
func replyEntry(c *command.Ctx, name []byte, n int) {
	if !c.RESP3() {
		c.Array(1 + n)
	}
	if c.Bulk(name); c.RESP3() && n > 1 {
		c.Array(n)
	}
}

func replyLabels(c *command.Ctx, l labels) {
	replyPairs(c, l.count())
	for name, value := range l.all {
		replyEntry(c, name, 1)
		c.Bulk(value)
	}
}

func info(c *command.Ctx) {
	o := c.Obj(0)
	if len(c.Argv) > 3 && refuse(c, errArity) || !find(c, 1, o) || !reach(c, o) {
		return
	}
	s, m, debug := open(o), working(c, c.Arg(1), o, c.Obj(1)), words(c.Argv[2:]).has("debug")
	field := func(name string, n int64) {
		c.Simple(name)
		c.Int(n)
	}
	total, first := s.visible()
	last, _ := s.last()
	c.Map(14 + 2*int(flag(debug)))
	field("totalSamples", total)
	field("memoryUsage", int64(o.MemUsed()))
	field("firstTimestamp", first)
	field("lastTimestamp", last.time)
	field("retentionTime", s.retention)
	field("chunkCount", int64(max(s.Len(), 1)))
	field("chunkSize", int64(s.chunkBytes))
	c.Simple("chunkType")
	c.Simple(s.encoding())
	if c.Simple("duplicatePolicy"); s.duplicates == unset {
		c.Null()
	} else {
		c.Simple(policyNames[s.duplicates])
	}
	c.Simple("labels")
	replyLabels(c, m.labels)
	if c.Simple("sourceKey"); m.source == nil {
		c.Null()
	} else {
		c.Bulk(m.source)
	}
	c.Simple("rules")
	replyPairs(c, len(m.rules))
	for _, r := range m.rules {
		replyEntry(c, r.target, 3)
		c.Int(r.length)
		c.Simple(strings.ToUpper(aggregatorNames[r.sum.kind]))
		c.Int(r.align)
	}
	field("ignoreMaxTimeDiff", s.ignoreTime)
	c.Simple("ignoreMaxValDiff")
	if c.Double(s.ignoreValue); !debug {
		return
	}
	c.Simple("keySelfName")
	c.Bulk(c.Arg(1))
	c.Simple("Chunks")
	all := s.chunks()
	if len(all) == 0 {
		all = []chunk{{first: sample{time: -1}, cursor: cursor{time: -1}}}
	}
	c.Array(len(all))
	for _, k := range all {
		// Clients expect the size to which a chunk is filled, although Skein allocates it step by step.
		size, perSample := max(k.bytes(), int(s.chunkBytes)), float32(0)
		if k.count > 0 {
			perSample = float32(size) / float32(k.count)
		}
		c.Map(5)
		field("startTimestamp", k.first.time)
		field("endTimestamp", k.time)
		field("samples", int64(k.count))
		field("size", int64(size))
		c.Simple("bytesPerSample")
		c.Double(float64(perSample))
	}
}

// visible returns the number of samples in the retention period, and the time of the first.
func (s *series) visible() (n, first int64) {
	i, _ := s.span(s.horizon(), math.MaxInt64)
	if i == s.Len() {
		return 0, 0
	}
	d := s.decoder(&s.chunks()[i])
	for oldest := s.horizon(); d.next().time < oldest; {
		n--
	}
	for _, c := range s.chunks()[i:] {
		n += int64(c.count)
	}
	return n, d.time
}
