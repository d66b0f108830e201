// Package zpack is the encoding of small sorted sets.
//
// A small sorted set is a listpack of member, score, member, score ... in ascending order
// of score, then of the member's bytes. Scores without a fraction are integers, others
// are text.
package zpack

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
)

// AppendScore appends a score's text as a listpack holds it, which reads back as the same
// value: an integer without exponent if it fits int64, else the shortest text. Infinities
// are inf and -inf, and -0 is 0.
func AppendScore(dst []byte, f float64) []byte {
	if v, ok := scoreAsInt(f); ok {
		return strconv.AppendInt(dst, v, 10)
	}
	if math.IsInf(f, 0) {
		if f < 0 {
			dst = append(dst, '-')
		}
		return append(dst, "inf"...)
	}
	return strconv.AppendFloat(dst, f, 'g', -1, 64)
}

func scoreAsInt(f float64) (int64, bool) {
	if f > -1<<62 && f < 1<<62 && f == math.Trunc(f) {
		return int64(f), true // -0 becomes 0
	}
	return 0, false
}

// lpEncodeScore encodes a score; buf gives room for its text.
func lpEncodeScore(f float64, buf *[32]byte) ds.LPEncoded {
	if v, ok := scoreAsInt(f); ok {
		return ds.LPEncodeInt(v)
	}
	return ds.LPEncode(AppendScore(buf[:0], f))
}

// CompareElem compares an element's text with b as bytes.Compare does.
func CompareElem(e ds.Elem, b []byte) int {
	if e.IsInt {
		var buf [20]byte
		return bytes.Compare(strconv.AppendInt(buf[:0], e.Int, 10), b)
	}
	return bytes.Compare(e.Str, b)
}

// Score returns the score at off, the position of a score in a small sorted
// set.
func Score(p ds.LP, off int) float64 {
	if v, ok := p.Int(off); ok {
		return float64(v)
	}
	f, ok := p.Get(off).Float()
	if !ok {
		panic(fmt.Sprintf("zpack: sorted set listpack: score %q at %d", p.AppendElem(nil, off), off))
	}
	return f
}

// Find returns a member's position, rank and score in a small sorted set, with off -1 if
// it is not there. O(n).
func Find(p ds.LP, member []byte) (off, rank int, score float64) {
	off = p.Find(p.First(), member, 1)
	if off < 0 {
		return -1, 0, 0
	}
	for at := ds.LPHeader; at != off; rank++ {
		at = p.After(p.After(at))
	}
	return off, rank, Score(p, p.After(off))
}

// Set gives member a score, which must not be NaN, and keeps the order. changed
// reports whether member was there with another score.
func Set(b ds.Buf, member []byte, score float64) (added, changed bool) {
	p := ds.LP(b.Bytes())
	off := p.Find(p.First(), member, 1)
	if off < 0 {
		Insert(b, member, score)
		return true, false
	}
	scoreOff := p.After(off)
	old := Score(p, scoreOff)
	if old == score {
		return false, false
	}
	if fits(p, off, member, score) {
		var buf [32]byte
		e := lpEncodeScore(score, &buf)
		ds.LPReplaceEncoded(b, scoreOff, &e)
		return false, true
	}
	ds.LPDelete(b, off, 2)
	if score < old {
		off = ds.LPHeader
	}
	insertFrom(b, off, member, score) // entries before off have lower scores
	return false, true
}

// fits reports whether the member at off would keep its place with score.
func fits(p ds.LP, off int, member []byte, score float64) bool {
	if prevScore := p.Prev(off); prevScore >= 0 {
		f := Score(p, prevScore)
		if f > score || f == score && CompareElem(p.Get(p.Prev(prevScore)), member) > 0 {
			return false
		}
	}
	if next := p.Next(p.After(off)); next >= 0 {
		f := Score(p, p.After(next))
		if f < score || f == score && CompareElem(p.Get(next), member) < 0 {
			return false
		}
	}
	return true
}

// Insert inserts a member that must not be there yet.
func Insert(b ds.Buf, member []byte, score float64) { insertFrom(b, ds.LPHeader, member, score) }

// insertFrom is Insert for a member whose place is known to be at off or after it.
func insertFrom(b ds.Buf, off int, member []byte, score float64) {
	p := ds.LP(b.Bytes())
	end := p.End()
	if last := p.Last(); last >= 0 && Score(p, last) < score {
		off = end // appending in order is common
	}
	for off < end {
		scoreOff := p.After(off)
		f := Score(p, scoreOff)
		if f > score || f == score && CompareElem(p.Get(off), member) > 0 {
			break
		}
		off = p.After(scoreOff)
	}
	var buf [32]byte
	m, s := ds.LPEncode(member), lpEncodeScore(score, &buf)
	ds.LPInsertPair(b, off, &m, &s)
}

// Validate is ValidateLPPairs, and also checks that every second element is a score.
// With order it also checks that the pairs ascend, as the writers of this package leave
// them.
func Validate(b []byte, order bool) error {
	if err := ds.ValidateLPPairs(b); err != nil {
		return err
	}
	p, prev, prevScore := ds.LP(b), -1, math.Inf(-1)
	var buf []byte
	for off := p.First(); off >= 0; {
		scoreOff := p.After(off)
		f, ok := p.Get(scoreOff).Float()
		if !ok {
			return fmt.Errorf("zpack: sorted set listpack: bad score at %d", scoreOff)
		}
		if order && prev >= 0 {
			buf = p.AppendElem(buf[:0], off)
			if f < prevScore || f == prevScore && CompareElem(p.Get(prev), buf) >= 0 {
				return errors.New("zpack: sorted set listpack: out of order")
			}
		}
		prev, prevScore, off = off, f, p.Next(scoreOff)
	}
	return nil
}
