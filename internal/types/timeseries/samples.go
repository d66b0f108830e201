package timeseries

import (
	"math"
	"slices"
	"sort"

	"github.com/skeindb/skein/internal/types/module"
)

// policy says what happens to a second sample for the same time. The numbers are those of Redis's files.
type policy uint8

const (
	unset policy = iota // only in old files; the setting ts-duplicate-policy applies
	block
	keepLast
	keepFirst
	keepMin
	keepMax
	keepSum
)

var policyNames = [...]string{block: "block", keepLast: "last", keepFirst: "first", keepMin: "min", keepMax: "max", keepSum: "sum"}

// resolve returns the value to keep, or false if the new one is refused.
func (p policy) resolve(old, value float64) (float64, bool) {
	oldNaN, newNaN := math.IsNaN(old), math.IsNaN(value)
	switch {
	case p == block, p >= keepMin && oldNaN != newNaN:
		return 0, false
	case newNaN:
		return old, true
	case oldNaN:
	case p == keepFirst, p == keepMin && old < value, p == keepMax && old > value:
		return old, true
	case p == keepSum:
		return old + value, true
	}
	return value, true
}

func (s *series) chunks() []chunk { return s.All(s.a) }

// last returns the newest sample. Without one it returns zeros.
func (s *series) last() (sample, bool) {
	if s.Len() == 0 {
		return sample{}, false
	}
	return s.chunks()[s.Len()-1].sample(), true
}

// horizon returns the time before which samples are out of the retention period. They are hidden at once,
// and freed with their chunk.
func (s *series) horizon() int64 {
	if last, _ := s.last(); s.retention > 0 && last.time > s.retention {
		return last.time - s.retention
	}
	return 0
}

func (s *series) decoder(c *chunk) decoder {
	return decoder{stream: s.a.At(c.ref, c.bytes()), first: c.first, plain: s.plain}
}

// span returns the positions of the first chunk that may have samples from one time to another, and of the
// chunk after the last.
func (s *series) span(from, to int64) (first, end int) {
	all := s.chunks()
	first = sort.Search(len(all), func(i int) bool { return all[i].time >= from })
	return first, first + sort.Search(len(all)-first, func(i int) bool { return all[first+i].first.time > to })
}

// scan visits the samples from one time to another that are within the retention period, until visit returns false.
func (s *series) scan(from, to int64, reverse bool, visit func(sample) bool) {
	from = max(from, s.horizon())
	first, end := s.span(from, to)
	var buffer []sample
	for n := range end - first {
		c := &s.chunks()[first+n]
		if reverse {
			c = &s.chunks()[end-1-n]
		}
		for d := s.decoder(c); d.count < c.count; {
			if x := d.next(); x.time > to {
				break
			} else if x.time < from {
				continue
			} else if reverse {
				buffer = append(buffer, x)
			} else if !visit(x) {
				return
			}
		}
		for _, x := range slices.Backward(buffer) {
			if !visit(x) {
				return
			}
		}
		buffer = buffer[:0]
	}
}

// neighbours are the two samples with a number that are nearest to a time on one side, the nearest first.
type neighbours struct {
	samples [2]sample
	n       int
}

// before returns the neighbours before a time, and from those at or after it.
func (s *series) before(time int64) (near neighbours) {
	oldest := s.horizon()
	first, end := s.span(oldest, time-1)
	for i := end - 1; i >= first && near.n < 2; i-- {
		var own neighbours
		for c, d := &s.chunks()[i], s.decoder(&s.chunks()[i]); d.count < c.count; {
			if x := d.next(); x.time >= time {
				break
			} else if x.time >= oldest && !math.IsNaN(x.value) {
				own = neighbours{[2]sample{x, own.samples[0]}, min(own.n+1, 2)}
			}
		}
		near.n += copy(near.samples[near.n:], own.samples[:own.n])
	}
	return near
}

func (s *series) from(time int64) (near neighbours) {
	s.scan(time, math.MaxInt64, false, func(x sample) bool {
		if !math.IsNaN(x.value) {
			near.samples[near.n], near.n = x, near.n+1
		}
		return near.n < 2
	})
	return near
}

// after returns the neighbours after a time.
func (s *series) after(time int64) neighbours {
	if time == math.MaxInt64 {
		return neighbours{}
	}
	return s.from(time + 1)
}

// append adds a sample that is newer than all others. The last chunk's block grows up to the size of a chunk.
func (s *series) append(x sample) {
	if n := s.Len(); n > 0 {
		var k code
		c := &s.chunks()[n-1]
		next := c.cursor
		if next.advance(x, s.plain, &k); next.bytes() <= int(s.chunkBytes) {
			need, from := next.bytes(), int(c.bits/64*8)
			if need > c.bytes() && (c.ref == 0 || need > s.a.Size(c.ref)) {
				ref := s.Alloc(s.a, min(max(need+need/2, 32), int(s.chunkBytes)))
				copy(s.a.At(ref, need), s.a.At(c.ref, c.bytes()))
				s.Release(s.a, s.rd, c.ref)
				c.ref = ref
			}
			s.rd.Changing(s.a, c.ref, from, need-from)
			k.write(s.a.At(c.ref, need), c.bits)
			s.previous, c.cursor = c.cursor, next
			return
		}
	}
	e := encoder{plain: s.plain}
	e.add(x)
	e.ref = s.Store(s.a, e.stream)
	s.Append(s.a, e.chunk)
	s.previous = cursor{}
	if expired, _ := s.span(s.horizon(), math.MaxInt64); expired > 0 {
		s.Splice(s.a, s.rd, 0, expired)
	}
}

// replaceLast changes the value of the newest sample.
func (s *series) replaceLast(value float64) {
	c := &s.chunks()[s.Len()-1]
	x := sample{c.time, value}
	if c.count == 1 {
		e := encoder{plain: s.plain}
		e.add(x)
		s.replace(s.Len()-1, &e)
		return
	}
	if s.previous.count == 0 {
		d := s.decoder(c)
		for d.count < c.count-1 {
			d.next()
		}
		s.previous = d.cursor
	}
	if c.cursor = s.previous; c.bits%64 != 0 { // clear the old sample's bits, in case the new one goes into the next chunk
		s.rd.Changing(s.a, c.ref, c.bytes()-8, 8)
		new(code).write(s.a.At(c.ref, c.bytes()), c.bits)
	}
	s.append(x)
}

// put adds a sample at any time, and reports whether the policy has allowed that.
func (s *series) put(x sample, p policy) bool {
	last, any := s.last()
	switch {
	case !any || x.time > last.time:
		s.append(x)
		return true
	case x.time == last.time:
		value, ok := p.resolve(last.value, x.value)
		if ok {
			s.replaceLast(value)
		}
		return ok
	}
	i, _ := s.span(x.time, x.time)
	c, e, placed := &s.chunks()[i], encoder{plain: s.plain}, false
	for d := s.decoder(c); d.count < c.count; {
		old := d.next()
		if old.time == x.time {
			if old.value, placed = p.resolve(old.value, x.value); !placed {
				return false
			}
		} else if old.time > x.time && !placed {
			e.add(x)
			placed = true
		}
		e.add(old)
	}
	s.replace(i, &e)
	return true
}

// remove deletes the samples from one time to another, and returns their number.
func (s *series) remove(from, to int64) (n int64) {
	if from > to {
		return 0
	}
	first, end := s.span(from, to)
	for end > first {
		whole := end
		for ; whole > first && s.chunks()[whole-1].first.time >= from && s.chunks()[whole-1].time <= to; whole-- {
			n += int64(s.chunks()[whole-1].count)
		}
		if whole < end {
			s.Splice(s.a, s.rd, whole, end-whole)
			s.previous, end = cursor{}, whole
			continue
		}
		end--
		c, e := &s.chunks()[end], encoder{plain: s.plain}
		for d := s.decoder(c); d.count < c.count; {
			if x := d.next(); x.time < from || x.time > to {
				e.add(x)
			}
		}
		n += int64(c.count - e.count)
		s.replace(end, &e)
	}
	return n
}

// replace puts the samples of e in the place of chunk i.
func (s *series) replace(i int, e *encoder) {
	limit := max(int(s.chunkBytes), s.chunks()[i].bytes())
	s.Splice(s.a, s.rd, i, 1, s.split(nil, e, limit)...)
	s.previous = cursor{}
}

// split stores the samples of e, in halves if they take more than limit bytes, and appends the chunks to all.
func (s *series) split(all []chunk, e *encoder, limit int) []chunk {
	if len(e.stream) <= limit {
		e.ref = s.Store(s.a, e.stream)
		return append(all, e.chunk)
	}
	d := e.decoder()
	for _, end := range [...]uint32{e.count / 2, e.count} {
		half := encoder{plain: e.plain}
		for d.count < end {
			half.add(d.next())
		}
		all = s.split(all, &half, limit)
	}
	return all
}

// growth bounds what one change of the samples allocates.
func (s *series) growth() int64 {
	return int64(4*min(s.Bytes(), max(int(s.chunkBytes), maxChunkBytes)) + 2*(s.Len()+4)*module.SizeOf[chunk]() + 256)
}
